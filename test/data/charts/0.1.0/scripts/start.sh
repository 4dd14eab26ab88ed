# Starts the member of this pod. The arguments are flags of `tsetcd server`.
#
#   volume   the cluster                             action
#   data     (not asked)                             start
#   empty    does not know this pod, or awaits it    join
#   empty    was bootstrapped before this pod ran    bootstrap
#   empty    has a member that served in this pod    remove that member, then join
#   empty    does not answer                         bootstrap if INITIAL_CLUSTER allows it; otherwise wait
set -eu
trap 'exit 143' TERM

decide() {
  [ ! -d "$DATA_DIR/member/wal" ] || { echo join; return; }
  if ! members=$(tsetcd member list); then
    if [ -n "$INITIAL_CLUSTER" ]; then echo bootstrap; else echo wait; fi
    return
  fi
  # Columns: ID, status, name, peer URLs, client URLs, learner.
  own=$(echo "$members" | grep -F "$PEER_URL" || true)
  case $own in
    '' | *', unstarted, '*) echo join ;;
    *"$PEER_URL, , "*) if [ -n "$INITIAL_CLUSTER" ]; then echo bootstrap; else echo "remove ${own%%,*}"; fi ;;
    *) echo "remove ${own%%,*}" ;;
  esac
}

while :; do
  action=$(decide)
  case $action in
    join)
      # Also with data: a learner that was interrupted still has to get its vote.
      exec tsetcd server "$@" --join="$ETCDCTL_ENDPOINTS" \
        ${ETCDCTL_USER:+--join-user="$ETCDCTL_USER" --join-password-file="$ETCDCTL_PASSWORD_FILE"}
      ;;
    bootstrap)
      exec tsetcd server "$@" --initial-cluster="$INITIAL_CLUSTER" --initial-cluster-token="$CLUSTER_TOKEN"
      ;;
    remove*)
      echo "the volume of $POD_NAME is empty: replacing member ${action#remove }"
      tsetcd member remove "${action#remove }" || sleep 2
      ;;
    wait)
      echo "the volume of $POD_NAME is empty, and no cluster answers at $ETCDCTL_ENDPOINTS: waiting for it." \
        "To start a new, empty cluster instead, set the chart's value bootstrap=true and delete the pods."
      sleep 5
      ;;
  esac
done
