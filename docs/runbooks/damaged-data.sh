#!/usr/bin/env bash
# Rehearses damaged-data.md: one byte of a member that is alone changes on its disk; everything but that row is saved.
. "$(dirname "$0")/lib.sh"

step 'a member alone, with data'
place a
start_all a
for i in $(seq 20); do etcdctl put "config/$i" "value number $i." >/dev/null; done

step 'a disk that changes a byte'
stop a KILL
segment=$(grep -lUa 'value number 7\.' "$work"/a/member/snap/db.store/*.seg | head -n 1)
offset=$(grep -obUa 'value number 7\.' "$segment" | head -n 1 | cut -d: -f1)
printf 'X' | dd of="$segment" bs=1 seek="$offset" conv=notrunc status=none

step 'tools name the place and the way out'
if said=$(etcdutl snapshot status "$work/a" 2>&1); then fail 'the damage was not noticed'; fi
echo "$said"
[[ $said == *"offset "*"--skip-corrupt"* ]] || fail 'no word of the place or the way out'

step 'save everything else into a new directory, with the raft log'
mean a
typed 'migrate-to-etcd' 2>&1 | tee "$work/left-out"
[ "$(grep -c '^left out: ' "$work/left-out")" = 1 ] || fail 'not one row was left out'
typed 'mv '

step 'start it, and write again what is missing'
start a
healthy a
[ "$(etcdctl get config/ --prefix --keys-only | grep -c config/)" = 19 ] || fail 'not all others are there'
etcdctl put config/7 'value number 7.'
want config/7 'value number 7.'
want config/20 'value number 20.'
typed 'alarm disarm'

step 'the same data as a new member, to which others may be added'
stop a KILL
typed 'snapshot restore'
mv "$DIR" "$DIR.restored" && mv "$DIR.new" "$DIR"
start a
healthy a
want config/20 'value number 20.'
echo 'saved'
