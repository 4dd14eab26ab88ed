#!/usr/bin/env bash
# Restarts the back ends of a service, LIMIT (default: 1) at a time, and stops at a bad release. Run it on each back end:
#
#     LIMIT=2 rolling-restart.sh shop ./restart-and-wait.sh
#
# The command must exit with 0 only once the back end is healthy again. After a failure, every later caller refuses. To
# resume, repair the back ends that `tsetcd get restarts/shop/ --prefix` names, and delete that prefix.
#
# ETCDCTL_ENDPOINTS or a context selects the cluster.
set -euo pipefail

fail() {
  echo "$*" >&2
  exit 1
}

(($# > 1)) || fail "usage: $0 SERVICE COMMAND [ARGUMENT...]"
limit=${LIMIT:-1} lock=locks/restart/$1 state=restarts/$1

[[ ${ETCD_LOCK_KEY-} == "$lock"/* ]] || exec tsetcd lock "$lock" --limit "$limit" -- "$BASH" "$0" "$@"
shift

refuse() { fail "Not restarted: $1. To resume, run: tsetcd del $state/ --prefix"; }

failed=$(tsetcd get "$state/stop" --print-value-only)
[[ -z $failed ]] || refuse "the restart of $failed has failed"

# A machine that dies, or loses the lock, frees its slot without writing the stop key. This key then keeps the count.
down=$state/down/lease-${ETCD_LOCK_KEY##*/}
tsetcd put "$down" "$HOSTNAME" >/dev/null
count=$(tsetcd get "$state/down/" --prefix --keys-only | grep -c .)
if ((count > limit)); then
  tsetcd del "$down" >/dev/null
  refuse "an earlier restart has not finished"
fi

if ! "$@"; then
  tsetcd put "$state/stop" "$HOSTNAME" >/dev/null
  fail "The restart has failed, so the other back ends will not be restarted."
fi
tsetcd del "$down" >/dev/null
