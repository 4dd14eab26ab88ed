# Init container: fills an empty volume from a backup. The arguments are flags of `tsetcd backup restore`.
set -eu
[ ! -d "$DATA_DIR/member/wal" ] || exit 0
# Restore beside the data directory, so that the member never starts on an interrupted restore.
rm -rf "$DATA_DIR.restoring"
tsetcd backup restore "$@" --data-dir="$DATA_DIR.restoring" --name="$POD_NAME" \
  --initial-advertise-peer-urls="$PEER_URL" --initial-cluster="$POD_NAME=$PEER_URL" --initial-cluster-token="$CLUSTER_TOKEN"
mv -T "$DATA_DIR.restoring" "$DATA_DIR"
