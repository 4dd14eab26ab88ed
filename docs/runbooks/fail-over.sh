#!/usr/bin/env bash
# Rehearses fail-over.md: loses the primary, promotes its mirror, and fails back.
. "$(dirname "$0")/lib.sh"

# mirror FROM: starts the page's mirror from PRIMARY or STANDBY in the background.
mirror() {
  local code
  code=$(block "=\$$1 tsetcd make-mirror")
  eval "exec env $code" >"$work/mirror.log" 2>&1 &
  pid[mirror]=$!
}
mirror_refuses() {
  if wait "${pid[mirror]}"; then fail 'the mirror exited with status 0'; fi
  unset 'pid[mirror]'
  grep 'was promoted' "$work/mirror.log"
}
has() { [ "$(at "$1" etcdctl get "$2" --print-value-only)" = "$3" ]; }

step 'mirror one cluster to another'
place a b
start_all a
start_all b
PRIMARY=${client[a]} STANDBY=${client[b]} PREFIX=app/ BACKUPS=$work
at a etcdctl put app/site primary
mirror PRIMARY
retry 'the copy' has b app/site primary

step 'lose the primary, and fail over'
stop a KILL
typed 'promote "$STANDBY"'
at b etcdctl put app/site standby

step 'the primary returns, and cannot overwrite the standby'
start_all a
at a etcdctl put app/stray write
mirror_refuses
has b app/site standby || fail 'the standby was overwritten'

step 'fail back'
typed 'snapshot save'
mirror STANDBY
retry 'the comparison' grep 'in sync' "$work/mirror.log"
typed 'tsetcd wait'
typed 'promote "$PRIMARY"'
mirror_refuses
want app/site standby
want app/stray ''

step 'mirror in the usual direction again'
mirror PRIMARY
at a etcdctl put app/site primary
retry 'the copy' has b app/site primary
echo 'failed over and back'
