#!/usr/bin/env bash
# Rehearses production.md: follows the checklist, checks what each step promises, and expects no warning from doctor.
. "$(dirname "$0")/lib.sh"

step 'certificates'
scheme=https
place a b c
cd "$work"
HOST_A=127.0.0.1 HOST_B=127.0.0.1 HOST_C=127.0.0.1
typed 'cert init'

step 'three members, each with only its own keys'
CLUSTER=$(cluster a b c)
TOKEN=production
ETCDCTL_ENDPOINTS=$(endpoints a b c)
for name in a b c; do
  mean "$name"
  METRICS=http://127.0.0.1:$(free_port)
  for ca in pki peer-pki; do
    mkdir -p "etc-$name/$ca"
    cp -p "$ca/ca.crt" "$ca/$name".* "etc-$name/$ca"
  done
  cd "etc-$name"
  typed 'cat >etcd.conf.yml'
  # Here the members share one machine. With the default timing, doctor would report its load as late heartbeats.
  printf 'heartbeat-interval: 500\nelection-timeout: 2500\n' >>etcd.conf.yml
  serve '--config-file "$PWD'
  cd "$work"
done
as_app() { ETCDCTL_CACERT=pki/ca.crt ETCDCTL_CERT=pki/app.crt ETCDCTL_KEY=pki/app.key "$@"; }
retry 'the cluster to be healthy' as_app etcdctl endpoint health
probe_peer() { curl -fs --cacert peer-pki/ca.crt --cert "$1.crt" --key "$1.key" "$PEER/version"; }
probe_peer peer-pki/a
if probe_peer pki/app; then fail 'the peer port accepts a client certificate'; fi

step 'users'
typed 'auth enable'
[[ $(as_app tsetcd put other/key 1 2>&1) == *'permission denied'* ]] || fail 'app may write outside its prefix'

step 'backups'
BACKUPS=$work/backups BACKUP_METRICS=http://127.0.0.1:$(free_port)
typed 'age-keygen'
NAME=backup serve 'backup run'
retry 'the first backup' curl -fs "$BACKUP_METRICS/readyz"
typed '--restore'
tsetcd backup show app/ --from "$BACKUPS" --identity-file identity.txt | grep -x hello

step 'alerts'
typed 'curl'
curl -fs "$METRICS/metrics" | awk '$1 == "etcd_server_quota_backend_bytes" { n = $2 } END { exit n != 2 ^ 33 }'

step 'final check'
typed '--max-age'
# Repeated, because doctor also reports a moment of slow disk access.
has_no_warning() {
  typed 'tsetcd doctor' >doctor.log && [ "$(tail -n 1 doctor.log)" = 'healthy: 3 members, 1 may fail' ]
}
retry 'doctor to have no warning' has_no_warning
cat doctor.log
