#!/usr/bin/env bash
# Rehearses new-cluster.md: creates certificates, bootstraps three members, and writes a key.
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
ETCDCTL_ENDPOINTS=$(endpoints a b c)
for name in a b c; do
  mean "$name"
  serve 'etcd --name'
done

step 'check'
export ETCDCTL_CACERT=pki/ca.crt ETCDCTL_CERT=pki/root.crt ETCDCTL_KEY=pki/root.key
for name in a b c; do healthy "$name"; done
unset ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY
typed 'put greeting'
for name in a b c; do at "$name" want greeting hello; done
[ "$(etcdctl member list | grep -c ', started, ')" = 3 ] || fail 'not three members'
echo 'bootstrapped'
