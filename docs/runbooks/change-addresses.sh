#!/usr/bin/env bash
# Rehearses change-addresses.md: moves three members to new addresses at once.
. "$(dirname "$0")/lib.sh"
# The page needs `--join`, which etcd lacks.
server=(tsetcd server)
use_host_names

step 'three members, one of which misses the last write'
place a b c
start_all a b c
stop a
retry 'the last write' at b etcdctl put last write
for name in b c; do stop $name KILL; done
former=$(endpoints a b c)

step 'choose the newest log'
place a b c
ENDPOINTS=$(endpoints a b c)
ETCDCTL_ENDPOINTS=$ENDPOINTS
for name in a b c; do
  mean $name
  typed --dry-run | sed -n "s/.*index \([0-9]*\) of term \([0-9]*\).*/\2 \1 $name/p" >>"$work/logs"
done
mapfile -t names < <(sort -k 1,1nr -k 2,2nr "$work/logs" | cut -d ' ' -f 3)

step "continue from ${names[0]}"
mean "${names[0]}" "$(bootstrap_flags a b c)"
ID=$(typed --yes | sed -n 's/.*member update \([0-9a-f]*\) .*/\1/p')
serve 'server $FLAGS'
healthy "$NAME"
env -u ETCDCTL_ENDPOINTS tsetcd context add former --endpoints "$former"
TSETCD_CONTEXT=former typed 'member update'
tsetcd context remove former

step 'join the others'
for name in "${names[@]:1}"; do
  mean "$name" "$(bootstrap_flags a b c)"
  typed 'mv "$DIR"'
  serve --join
done
for name in a b c; do
  healthy $name
  at $name want last write
done
typed 'endpoint health'
echo 'moved'
