# Runs before an upgrade or a rollback: removes the members whose pods are about to be deleted, while they still count
# towards the majority.
set -eu
if ! members=$(tsetcd member list); then
  [ "$IS_SCALE_DOWN" = false ] || { echo "cannot scale down: the cluster does not answer"; exit 1; }
  # The upgrade may be what repairs the cluster.
  echo "the cluster does not answer: no member is removed"
  exit 0
fi
# Lines of "ORDINAL ID", the highest ordinal first.
echo "$members" | sed -n "s|^\([0-9a-f]*\),.*://$STATEFULSET-\([0-9]*\)\.$PEER_DOMAIN:.*|\2 \1|p" | sort -rn |
  while read -r ordinal id; do
    [ "$ordinal" -ge "$REPLICAS" ] || continue
    # The cluster refuses for some seconds after a member has connected, or while it elects a leader.
    attempts=15
    until tsetcd member remove "$id" </dev/null; do
      if members=$(tsetcd member list); then case $members in *"$id,"*) ;; *) break ;; esac; fi
      attempts=$((attempts - 1))
      [ "$attempts" -gt 0 ] || exit 1
      sleep 2
    done
  done
