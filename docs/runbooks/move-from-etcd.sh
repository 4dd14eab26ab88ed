#!/usr/bin/env bash
# Rehearses move-from-etcd.md: migrates three etcd members to tsetcd, one at a time, and one of them back to etcd.
# OLD is the directory with etcd's binaries; `tsetcd` must be in the PATH.
. "$(dirname "$0")/lib.sh"
: "${OLD:?the directory with the etcd binaries}"

step 'three etcd members, with users, leases and history'
place a b c
server=("$OLD/etcd")
start_all a b c
for i in $(seq 20); do etcdctl put config/x "value $i" >/dev/null; done
etcdctl user add root:secret >/dev/null
etcdctl user grant-role root root >/dev/null
lease=$(etcdctl lease grant 3600 | awk '{ print $2 }')
etcdctl put leased yes --lease "$lease" >/dev/null
revision=$(etcdctl get config/x -w json | grep -o '"revision":[0-9]*' | grep -o '[0-9]*$')
at a etcdctl snapshot save "$work/before.db"
same_hash() { [ "$(etcdctl endpoint hashkv -w json --rev "$revision" | grep -o '"hash":[0-9]*' | sort -u | wc -l)" -eq 1 ]; }

step 'one member at a time: stop, convert its data directory, start tsetcd with the same flags'
# Stands in for systemd: controls the current member.
systemctl() { stop "$NAME"; }
for name in c b a; do
  echo "$name"
  mean "$name"
  typed 'systemctl'
  serve 'tsetcd server' --initial-cluster "$(cluster a b c)" --initial-cluster-token rehearsal
  retry "$name to be healthy" typed 'endpoint health'
  etcdctl put "moved/$name" yes >/dev/null
  retry 'members to agree' same_hash
  typed 'endpoint hashkv'
done

step 'check'
etcdctl member list -w table
want config/x 'value 20'
want config/x 'value 1' --rev "$((revision - 20))"
etcdctl lease timetolive "$lease" --keys | grep leased >/dev/null || fail 'the lease is lost'
etcdctl user list | grep -x root >/dev/null || fail 'the user is lost'
for name in a b c; do at "$name" want "moved/$name" yes; done

step 'migrate one member back to etcd'
stop c
mean c
typed 'migrate-to-etcd'
mv "$work/c" "$work/c.before"
mv "$work/c.etcd" "$work/c"
server=("$OLD/etcd")
start c --initial-cluster "$(cluster a b c)" --initial-cluster-token rehearsal
healthy c
retry 'members to agree' same_hash
at c want moved/a yes --consistency s
echo 'moved'
