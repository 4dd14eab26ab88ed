#!/usr/bin/env bash
# Rehearses reset-root-password.md: sets a new root password without using the old one.
. "$(dirname "$0")/lib.sh"

use_host_names

step 'a member with authentication'
place a
start_all a
etcdctl user add root:forgotten
etcdctl auth enable

step 'restart it with a temporary CA'
cd "$work"
typed 'cert init'
stop a
mean a
PORT=$(free_port) LISTEN=$(listen_url "$ONE")
# Restart the same program, which may be a real etcd.
line=$(block 'server $FLAGS')
eval "start a ${line#*FLAGS}"

step 'set a new password'
set_password() { eval "$(block 'user passwd') --interactive=false" <<<'new'; }
retry 'the password to be changed' set_password

step 'restart it as before'
stop a
rm -r reset
start a
retry 'a login with the new password' etcdctl --user root:new user list
echo 'reset'
