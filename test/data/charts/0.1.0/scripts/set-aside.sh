# Init container: a volume that is left from an earlier scale-down holds a removed member, which cannot start again.
# Moves its data aside, so that the pod joins as a new member. This runs once per pod: a member that is removed while
# its pod runs is being scaled away, and must not come back when its container restarts.
set -eu
[ -d "$DATA_DIR/member/wal" ] || exit 0
members=$(tsetcd member list) || exit 0
case $members in *"$PEER_URL"*) exit 0 ;; esac
echo "$POD_NAME is no longer a member of the cluster: moving its data to $DATA_DIR.removed"
rm -rf "$DATA_DIR.removed"
mv "$DATA_DIR" "$DATA_DIR.removed"
