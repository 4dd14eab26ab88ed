#!/usr/bin/env bash
# Rehearses restore-to-a-time.md: keys are deleted by mistake, and three members are restored to the time before that.
. "$(dirname "$0")/lib.sh"
server=(tsetcd server)

step 'a cluster with a continuous backup'
place a b c
start_all a b c
BACKUPS=$work/backups PREFIX=config/
tsetcd backup run --to "$BACKUPS" --continuous >"$work/job.log" 2>&1 &
pid[job]=$!
retry 'the first backup' grep -q 'every change' "$work/job.log"
etcdctl put config/a right >/dev/null
stored() { tsetcd backup show config/a --from "$BACKUPS" | grep -q right; }
retry 'the change to be stored' stored
TIME=$(node -p 'new Date().toISOString()')

step 'delete keys by mistake'
etcdctl del --prefix config/ >/dev/null
etcdctl put later 1 >/dev/null
typed 'backup show' | grep -x right

step 'stop everything'
stop job
for name in a b c; do
  stop "$name"
  mean "$name"
  typed 'mv "$DIR"'
done

step 'restore the first member, then the others with the printed commands'
CLUSTER=$(cluster a b c) TOKEN=restored
mean a
typed 'backup restore' 2>"$work/restore.log"
[ "$(grep -c '^  tsetcd backup restore' "$work/restore.log")" = 2 ] || fail 'no commands for the other members'
eval "$(grep '^  tsetcd backup restore' "$work/restore.log")"

step 'start and check'
for name in a b c; do
  mean "$name"
  serve 'tsetcd server'
done
for name in a b c; do healthy "$name"; done
typed 'endpoint health'
for name in a b c; do
  [ "$(at "$name" etcdctl get config/a --print-value-only)" = right ] || fail "$name lacks the key"
  [ -z "$(at "$name" etcdctl get later)" ] || fail "$name has a later write"
done
etcdctl put config/b new >/dev/null
echo 'restored'
