#!/usr/bin/env bash
# Rehearses stuck-lock.md: finds the holder of a lock, and releases the lock for its waiter.
. "$(dirname "$0")/lib.sh"

step 'hold a lock, and wait for it'
place a
start_all a
etcdctl lock jobs/nightly --ttl 600 >"$work/holder.log" 2>&1 &
retry 'the holder' grep jobs/nightly/ "$work/holder.log"
etcdctl lock jobs/nightly -- touch "$work/ran" &

step 'find the holder'
PREFIX=jobs/
typed 'tsetcd locks' | tee "$work/locks"
LEASE=$(grep -m 1 -oE '[0-9a-f]{16}' "$work/locks")
[ ! -e "$work/ran" ] || fail 'the waiter ran while the lock was held'

step 'revoke its lease'
typed 'lease revoke'
retry 'the waiter' test -e "$work/ran"
echo 'the waiter got the lock'
