#!/usr/bin/env bash
# Rehearses enable-tls.md: turns on TLS for clients and peers, and writes while each member is down.
. "$(dirname "$0")/lib.sh"

use_host_names
writes=0
# restart TEXT: restarts the current member with the flags of that block. The program may be a real etcd.
restart() {
  local line
  line=$(block "$1")
  stop "$NAME"
  writes=$((writes + 1))
  retry "a write without $NAME" etcdctl put "written/$writes" yes
  eval "start $NAME \$FLAGS ${line#*FLAGS}"
  tsetcd endpoint health --wait 3m >/dev/null
}

step 'three members without TLS'
place a b c
start_all a b c
ENDPOINTS=$ETCDCTL_ENDPOINTS HOST=$advertised_host
cd "$work"

step 'add the certificates'
typed 'cert init'
for name in a b c; do
  mean $name "$(bootstrap_flags a b c)"
  typed 'cert issue'
  typed 'TLS="'
  restart '"$LISTEN,'
done

step 'switch the clients, and then the peers'
typed 'export'
for name in a b c; do
  mean $name "$(bootstrap_flags a b c)"
  typed 'TLS="'
  ID=$(id_of $name)
  typed 'member update'
  restart --listen-peer-urls
done
[[ $(etcdctl member list) != *http://* ]] || fail 'a member still has a URL without TLS'
for n in $(seq $writes); do want "written/$n" yes; done
echo 'encrypted'
