#!/usr/bin/env bash
# Rehearses replace-a-dead-member.md under load: two of three members lose their disks in turn. The first is replaced in one step, with interruptions,
# the second step by step.
. "$(dirname "$0")/lib.sh"

step 'a cluster with data'
place a b c d e
start_all a b c
load

step 'b dies with its disk'
stop b KILL
rm -rf "${work:?}/b"
ETCDCTL_ENDPOINTS=$(endpoints a c)
retry 'the rest to serve' etcdctl put while/down yes
typed 'endpoint health' || true

step 'replace it; the command is killed after it has removed b'
ID=$(id_of b)
mean d
serve 'cluster replace'
retry 'b to be removed' grep -q '^removed' "$work/d.log"
stop d KILL
serve 'cluster replace'
replacing=${pid[d]}
retry 'the start command to be printed' grep -q 'tsetcd server' "$work/d.log"

step 'start d; it is killed during its join'
serve 'tsetcd server'
retry 'd to start joining' grep -q 'joining a' "$work/d.log"
stop d KILL
serve 'tsetcd server'
wait "$replacing"
ETCDCTL_ENDPOINTS=$(endpoints a c d)
healthy d

step 'c dies, too: step by step'
stop c KILL
rm -rf "${work:?}/c"
ETCDCTL_ENDPOINTS=$(endpoints a d)
ID=$(id_of c)
typed 'member remove'
mean e
retry 'the cluster to accept e' typed 'member add'
CLUSTER=$(cluster a d e)
serve 'etcd --name'
ID=$(etcdctl member list | awk -F ', ' -v url="$PEER" '$4 == url { print $1 }')
retry 'e to be in sync' typed 'member promote'
healthy e

step 'check'
etcdctl member list -w table
[ "$(etcdctl member list | grep -c ', started, .*, false$')" = 3 ] || fail 'not three members'
at e want while/down yes --consistency s
loaded a d e
echo 'replaced'
