#!/usr/bin/env bash
# Rehearses fail-over.md: loses the primary, promotes its mirror, and fails back, with TLS and users.
# Then it fails over as planned, while a worker has taken a job, and fails back with a mirror of all keys.
. "$(dirname "$0")/lib.sh"

# mirror FROM [FLAG]: starts the page's mirror from PRIMARY or STANDBY in the background.
mirror() {
  local code
  code=$(block "=\$$1 tsetcd make-mirror")
  # Otherwise the caller could still find the previous mirror's log.
  : >"$work/mirror.log"
  eval "exec env $code ${2-}" >"$work/mirror.log" 2>&1 &
  pid[mirror]=$!
}
mirror_refuses() {
  if wait "${pid[mirror]}"; then fail 'the mirror exited with status 0'; fi
  unset 'pid[mirror]'
  grep "${1-was promoted}" "$work/mirror.log"
}
has() { [ "$(at "$1" tsetcd get "$2" --print-value-only)" = "$3" ]; }
# worker SITE CODE: runs the code with $QUEUE or app/jobs as `jobs`, and exits without releasing anything.
worker() {
  (cd "$(dirname "$page")/../.." && URL=${client[$1]} CA=$CA node --input-type=module -e "
    import { connect, Queue, Session } from 'tsetcd';
    const client = connect({ endpoints: process.env.URL, tls: { caFile: process.env.CA }, username: 'mirror', password: 'secret' });
    const [jobs, session] = [new Queue(client, '${QUEUE-app/jobs}'), await Session.create(client, { ttlSeconds: 600 })];
    const take = () => jobs.take(session, { signal: AbortSignal.timeout(60_000) });
    $2
    process.exit();")
}
as_root() (
  unset ETCDCTL_PASSWORD_FILE
  ETCDCTL_USER=root:root-secret at "$@"
)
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

step 'the last step promotes neither without the last key, nor an incomplete copy'
stop mirror
record=$(at a tsetcd get tsetcd-mirror/copy/app/ --print-value-only)
for LAST in app/missing app/site; do
  if typed 'promote "$PRIMARY"'; then fail 'an incomplete copy was promoted'; fi
  has a app/site standby || fail 'the last step has continued after a failed check'
  at a tsetcd put tsetcd-mirror/copy/app/ "${record/\"isPartial\":false/\"isPartial\":true}"
done

step 'complete the fail-back'
mirror STANDBY
typed 'fail-back-'
retry 'the promotion' typed 'promote "$PRIMARY"'
mirror_refuses
has a app/site standby || fail 'the primary lacks a write of the standby'
has a app/stray '' || fail 'the primary has kept a write in spite of --force'

step 'mirror in the usual direction again'
mirror PRIMARY
at a tsetcd put app/site primary
retry 'the copy' has b app/site primary

step "a mirror of a queue's own prefix needs the permission for its taken items, and copies them"
stop mirror
for name in a b; do as_root "$name" tsetcd role grant-permission mirror --prefix readwrite mails/; done
as_root a tsetcd role grant-permission mirror --prefix readwrite __mails/
QUEUE=mails worker a "await jobs.enqueue('taken'); await take();"
PREFIX=mails/ mirror PRIMARY
mirror_refuses __mails/taken/
as_root b tsetcd role grant-permission mirror --prefix readwrite __mails/taken/
PREFIX=mails/ mirror PRIMARY
retry 'the comparison' grep 'in sync' "$work/mirror.log"
at b tsetcd get __mails/taken/ --prefix --print-value-only | grep -x taken || fail 'the standby lacks the taken item'

step 'a worker takes a job, which the mirror of app/ covers'
for name in a b; do as_root "$name" tsetcd role grant-permission mirror --prefix readwrite ''; done
stop mirror
mirror PRIMARY
retry 'the comparison' grep 'in sync' "$work/mirror.log"
worker a "await jobs.enqueue('one'); await jobs.enqueue('two'); await take();"
has_taken_job() { at b tsetcd get app/__jobs/taken/ --prefix --print-value-only | grep -x one; }
retry 'the copy of the taken job' has_taken_job
stop mirror
typed "PREFIX='*'"
mirror PRIMARY --force
retry 'the comparison' grep 'in sync' "$work/mirror.log"
worker a 'await take();'

step 'fail over as planned: both jobs return to the queue'
typed 'fail-over-'
retry 'the promotion' typed 'wait "$LAST" --for 5s'
mirror_refuses
[ "$(worker b 'console.log([(await take()).text, (await take()).text].sort().join())')" = one,two ] || fail 'a job was lost'

# fail_back VALUE [FLAG]: fails back with a key outside app/, and mirrors in the usual direction again.
fail_back() {
  at b tsetcd put other/site "$1"
  typed 'tsetcd export'
  mirror STANDBY "${2-}"
  retry 'the comparison' grep 'in sync\|has stopped' "$work/mirror.log"
  grep 'in sync' "$work/mirror.log" || fail 'the mirror has refused'
  typed 'fail-back-'
  retry 'the promotion' typed 'promote "$PRIMARY"'
  mirror_refuses
  has a other/site "$1" || fail 'the primary lacks a key outside app/'
  at a tsetcd put other/site primary
  mirror PRIMARY
  retry 'the copy' has b other/site primary
}

step 'fail back with all keys, over the copy of app/ from the first fail-back'
fail_back second --force

step 'fail over and back with all keys, without --force'
typed 'fail-over-'
retry 'the promotion' typed 'wait "$LAST" --for 5s'
mirror_refuses
fail_back third
echo 'failed over and back three times'
