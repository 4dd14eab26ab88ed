#!/usr/bin/env bash
# Rehearses new-cluster.md: bootstraps three members, replaces two under load, and forces a new cluster.
. "$(dirname "$0")/lib.sh"

step 'certificates'
scheme=https
place a b c
cd "$work"
HOST_A=127.0.0.1 HOST_B=127.0.0.1 HOST_C=127.0.0.1
typed 'cert init'

step 'three members'
CLUSTER=$(cluster a b c)
TOKEN=first
ENDPOINTS=$(endpoints a b c)
ETCDCTL_ENDPOINTS=$ENDPOINTS
configure() { mean "$1" && typed 'FLAGS="'; }
for name in a b c; do
  configure "$name"
  serve '--initial-cluster-token'
done
export ETCDCTL_CACERT=pki/ca.crt ETCDCTL_CERT=pki/root.crt ETCDCTL_KEY=pki/root.key
for name in a b c; do healthy "$name"; done
unset ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY
typed 'auth enable'
tsetcd put greeting hello
load

# lose NAME: loses a member with its data, and adds it again as a learner.
lose() {
  configure "$1"
  ID=$(id_of "$1")
  stop "$1" KILL
  rm -r "$DIR"
  retry "the removal of $1" typed 'member remove'
  retry "the cluster to accept $1" typed 'member add'
}

step 'replace b with --join; it is killed during its join'
lose b
serve '--join'
retry 'b to start joining' grep -q 'joining a' b.log
stop b KILL
serve '--join'
healthy b

step 'replace c as an etcd member'
lose c
serve 'state existing'
ID=$(tsetcd member list | awk -F ', ' -v url="$PEER" '$4 == url { print $1 }')
retry 'c to be in sync' typed 'member promote'
loaded a b c

step 'force a new cluster from a'
typed 'endpoint status'
for name in a b c; do stop "$name" KILL; done
configure a
typed 'cp -a'
serve 'force-new-cluster'
healthy a
at a want greeting hello
