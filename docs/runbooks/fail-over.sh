#!/usr/bin/env bash
# Rehearses fail-over.md: loses the primary, promotes its mirror, and fails back, with TLS and users.
. "$(dirname "$0")/lib.sh"

# mirror FROM [FLAG]: starts the page's mirror from PRIMARY or STANDBY in the background.
mirror() {
  local code
  code=$(block "=\$$1 tsetcd make-mirror")
  eval "exec env $code ${2-}" >"$work/mirror.log" 2>&1 &
  pid[mirror]=$!
}
mirror_refuses() {
  if wait "${pid[mirror]}"; then fail 'the mirror exited with status 0'; fi
  unset 'pid[mirror]'
  grep "${1-was promoted}" "$work/mirror.log"
}
has() { [ "$(at "$1" tsetcd get "$2" --print-value-only)" = "$3" ]; }
# site NAME: starts a cluster of one member with TLS.
site() {
  start "$1" --initial-cluster "$(cluster "$1")" --bcrypt-cost 4 \
    --cert-file "$work/pki-$1/server.crt" --key-file "$work/pki-$1/server.key"
  retry "$1 to serve" at "$1" tsetcd get app/site
}

step 'start two clusters, each with its own CA and a user for the mirror'
place a b
CA=$work/ca.crt PASSWORD_FILE=$work/password
echo secret >"$PASSWORD_FILE"
typed 'DEST=('
for name in a b; do
  client[$name]=https://${client[$name]#*://} peer[$name]=http://${peer[$name]#*://}
  tsetcd cert init --dir "$work/pki-$name"
  tsetcd cert issue server --host 127.0.0.1 --dir "$work/pki-$name"
  cat "$work/pki-$name/ca.crt" >>"$CA"
  site "$name"
  at "$name" tsetcd user add root:root-secret
  at "$name" tsetcd user add mirror:secret
  at "$name" tsetcd role add mirror
  for prefix in app/ tsetcd-mirror/; do at "$name" tsetcd role grant-permission mirror --prefix readwrite "$prefix"; done
  at "$name" tsetcd user grant-role mirror mirror
  at "$name" tsetcd auth enable
done

step 'mirror one cluster to the other'
PRIMARY=${client[a]} STANDBY=${client[b]} PREFIX=app/ BACKUPS=$work
at a tsetcd put app/site primary
mirror PRIMARY
retry 'the copy' has b app/site primary

step 'lose the primary, and fail over'
stop a KILL
typed 'promote "$STANDBY"'
at b tsetcd put app/site standby

step 'the primary returns, and cannot overwrite the standby'
site a
at a tsetcd put app/stray write
mirror_refuses
has b app/site standby || fail 'the standby was overwritten'

step 'fail back'
typed 'tsetcd export'
mirror STANDBY
mirror_refuses app/stray
has a app/stray write || fail 'the primary has lost a write without --force'
mirror STANDBY --force
retry 'the comparison' grep 'in sync' "$work/mirror.log"
typed 'tsetcd wait'
typed 'promote "$PRIMARY"'
mirror_refuses
has a app/site standby || fail 'the primary lacks a write of the standby'
has a app/stray '' || fail 'the primary has kept a write in spite of --force'

step 'mirror in the usual direction again'
mirror PRIMARY
at a tsetcd put app/site primary
retry 'the copy' has b app/site primary
echo 'failed over and back'
