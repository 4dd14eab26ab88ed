#!/usr/bin/env bash
# Rehearses grow.md: grows from one member to three with --join, killing one during its join, then to five step by step, while clients write.
. "$(dirname "$0")/lib.sh"

step 'one member'
place a b c d e
start_all a

step 'give the first member a reachable peer URL'
mean a
ID=$(id_of a)
typed 'member update'

step 'two members join at once; one is killed during its join'
load
for name in b c; do
  mean "$name"
  serve 'tsetcd server --name'
done
retry 'b to be a learner' grep -q 'has this member as a learner' "$work/b.log"
stop b KILL
mean b
serve 'tsetcd server --name'
voters() { [ "$(etcdctl member list | grep -c ', started, .*, false$')" = "$1" ]; }
retry 'three voters' voters 3
ETCDCTL_ENDPOINTS=$(endpoints a b c)
retry 'everyone to be healthy' typed 'endpoint health'

# add NAME MEMBER…: adds NAME to the cluster of these members.
add() {
  local name=$1
  shift
  step "add $name by hand"
  mean "$name"
  # Refused as "unhealthy cluster" until all members have been connected for five seconds.
  retry "the cluster to accept $name" typed 'member add'
  CLUSTER=$(cluster "$@" "$name")
  serve 'etcd --name'
  ID=$(etcdctl member list | awk -F ', ' -v url="$PEER" '$4 == url { print $1 }')
  retry "$name to be in sync" typed 'member promote'
  ETCDCTL_ENDPOINTS=$(endpoints "$@" "$name")
  healthy "$name"
}
add d a b c
add e a b c d

step 'check: five members, any two may fail, and no acknowledged write is lost'
etcdctl member list -w table
voters 5 || fail 'not five members'
stop a KILL
stop d KILL
ETCDCTL_ENDPOINTS=$(endpoints b c e)
retry 'the other three to serve' etcdctl put after/loss yes
loaded b c e
echo 'grown'
