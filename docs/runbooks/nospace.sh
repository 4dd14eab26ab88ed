#!/usr/bin/env bash
# Rehearses nospace.md: fills a member to its quota, and makes it writable again.
. "$(dirname "$0")/lib.sh"

step 'fill a member that has a small quota'
place a
common=(--quota-backend-bytes 16777216)
start_all a
head -c 700000 /dev/zero | tr '\0' x >"$work/value"
for _ in $(seq 60); do
  etcdctl put big <"$work/value" >/dev/null 2>"$work/refusal" || break
done
grep 'database space exceeded' "$work/refusal"

step 'show the alarm'
typed 'alarm list'
etcdctl alarm list | grep 'alarm:NOSPACE' >/dev/null || fail 'no alarm'

step 'compact, defragment, disarm'
mean a
typed 'tsetcd compaction'
PREFIX=nothing-of/this
typed 'tsetcd del'
typed 'tsetcd defrag'
typed 'alarm disarm'

step 'check'
want small value
[ -z "$(etcdctl alarm list)" ] || fail 'the alarm is still active'
etcdctl endpoint status -w table
echo 'writable again'
