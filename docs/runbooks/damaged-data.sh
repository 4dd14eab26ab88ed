#!/usr/bin/env bash
# Rehearses damaged-data.md: corrupts one byte on a single member's disk, and saves all other records.
. "$(dirname "$0")/lib.sh"

step 'a single member with data'
place a
start_all a
for i in $(seq 20); do etcdctl put "config/$i" "value number $i." >/dev/null; done

step 'corrupt one byte on disk'
stop a KILL
segment=$(grep -lUa 'value number 7\.' "$work"/a/member/snap/db.store/*.seg | head -n 1)
offset=$(grep -obUa 'value number 7\.' "$segment" | head -n 1 | cut -d: -f1)
printf 'X' | dd of="$segment" bs=1 seek="$offset" conv=notrunc status=none

step 'the tools report the offset and the remedy'
if said=$(etcdutl snapshot status "$work/a" 2>&1); then fail 'the corruption was not detected'; fi
echo "$said"
[[ $said == *"offset "*"--skip-corrupt"* ]] || fail 'the message lacks the offset or the remedy'

step 'save everything else into a new directory, with the raft log'
mean a
typed 'migrate-to-etcd' 2>&1 | tee "$work/left-out"
[ "$(grep -c '^left out: ' "$work/left-out")" = 1 ] || fail 'expected exactly one skipped record'
typed 'DIR.damaged'

step 'start the member, and write the lost key again'
start a
healthy a
[ "$(etcdctl get config/ --prefix | grep -c config/)" = 19 ] || fail 'other keys are missing'
etcdctl put config/7 'value number 7.'
want config/7 'value number 7.'
want config/20 'value number 20.'
typed 'alarm disarm'

step 'restore the data into a new member, which others can join'
stop a KILL
typed 'snapshot restore'
typed 'before-restore'
start a
healthy a
want config/20 'value number 20.'

step 'add a member'
place b
start b --join "${client[a]}"
has_data() { [ "$(at b etcdctl get config/20 --consistency s --print-value-only)" = 'value number 20.' ]; }
retry 'b to have the data' has_data
echo 'saved'
