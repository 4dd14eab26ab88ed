#!/usr/bin/env bash
# Takes the production checklist's cluster through its life, with the runbooks' commands and those that tsetcd prints.
# The members begin with the build in OLD_RELEASE.
# shellcheck disable=SC2016,SC2034,SC2154,SC2029
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../../../docs/runbooks/lib.sh"
. "$here/machines.sh"
cd "$work"

declare -A host=([a]=10.0.0.1 [b]=10.0.0.2 [c]=db3.test [d]=10.0.0.4 [e]=db5.test [f]=10.0.0.6)
HOST_A=${host[a]} HOST_B=${host[b]} HOST_C=${host[c]} HOST_D=${host[d]} HOST_E=${host[e]}
BACKUPS=/var/backups/tsetcd PREFIX=app/ checks=0

follow() { page=/run/runbooks/$1.md && step "$1, after $SECONDS s"; }
mean() { NAME=$1 HOST=${host[$1]} PEER=https://${host[$1]}:2380 DIR=/var/lib/tsetcd/$1.etcd; }
# remote NAME TEXT: runs a block on a member's machine.
remote() { mean "$1" && ssh "$HOST" "DIR=$DIR; $(block "$2")"; }
# run_printed FILE: runs the commands that tsetcd has printed. `check` runs doctor.
run_printed() { eval "$(grep -E '^  [a-z]+ ' "$1" | grep -v 'tsetcd doctor')"; }
# On a busy test machine, doctor is right to report slowness.
diagnose() {
  tsetcd doctor -w json --command-timeout "${1:-3s}" >doctor.log || true
  jq -r '["\(.members) members, \(.spare) may fail"] + ([.findings[].id | select(test("^(slow-|late-|leader-changes)") | not)] | unique) | join("; ")' doctor.log
}
# The firewall makes doctor wait for its whole timeout, so try a short one first.
doctor_says() { [[ $(diagnose 1s) =~ ^$1$ || $(diagnose) =~ ^$1$ ]]; }
as_app() { tsetcd --context prod --cert prod/admin/pki/app.crt --key prod/admin/pki/app.key "$@"; }
# probe_peer CERTIFICATE: connects from a member's machine, which the firewall admits.
probe_peer() { ssh "$HOST_A" curl -fsSm 30 --cacert "$work/prod/admin/peer-pki/ca.crt" --cert "$work/$1.crt" --key "$work/$1.key" "$PEER/members" >/dev/null; }
is_backed_up() {
  [ "$(tsetcd backup show app/check/ --from $BACKUPS --identity-file prod/admin/identity.txt "${cluster_id[@]}" | grep -cx "$checks")" = "${#members[@]}" ]
}

check() {
  checks=$((checks + 1))
  for name in "${members[@]}"; do
    mean "$name"
    retry "a write through $name" as_app put "app/check/$name" $checks --endpoints "https://$HOST:2379"
    probe_peer prod/a/peer-pki/member || fail "$name refuses a peer"
    if probe_peer prod/admin/pki/app; then fail "the peer port of $name accepts a user"; fi
    [ "$(ssh "$HOST" 'stat -c %U "/proc/$(cat /var/lib/tsetcd.pid)"')" = tsetcd ] || fail "$name runs as another user"
  done
  retry 'doctor to find nothing' doctor_says "${#members[@]} members, $((${#members[@]} / 2)) may fail"
  retry 'the backup of these writes' is_backed_up
  page=/run/runbooks/production.md typed '--max-age'
}

follow production
for name in "${!host[@]}"; do
  ssh "${host[$name]}" "MEMBERS=10.0.0.0/28 CLIENTS=10.0.0.100 PROMETHEUS=10.0.0.100; $(block nft)"
done
typed 'cluster init' >printed
diff <(block 'scp -r' | while read -r line; do eval "echo '' '' $line"; done) <(grep '^  [a-z]' printed)
[ "$(grep -c '^  [a-z]' printed)" -le 9 ] || fail 'more than ten commands'
run_printed printed
members=(a b c)
check
[[ $(as_app put other 1 2>&1) == *'permission denied'* ]] || fail 'app may write outside its prefix'
typed 'user add'
typed '--restore'
ssh "$HOST_A" systemd-analyze verify /etc/systemd/system/tsetcd.service 2>&1 | (! grep tsetcd)
systemd-analyze verify /etc/systemd/system/tsetcd-backup.service 2>&1 | (! grep tsetcd)
if (scp -r prod/a "$HOST_B:" && ssh "$HOST_B" sh a/install.sh); then fail 'a was installed over b'; fi
load

follow grow
typed 'cluster init' >printed
run_printed printed
typed 'backup-job'
members=(a b c d e)
check

[ -n "${TSETCD_FULL:-}" ] || exit 0
follow replace-a-dead-member
replace() {
  OLD=$1
  ssh "${host[$OLD]}" 'systemctl kill tsetcd; rm -r /var/lib/tsetcd'
  retry "doctor to miss $OLD" doctor_says '5 members, 1 may fail; .*refused.*'
  mean "$2"
  for text in 'cluster init' '--for 0s' scp setup.sh; do typed "$text"; done
  check
}
members=(a b d e f)
replace c f
replace b b
targets=$(grep -o '"[^"]*"' prod/admin/prometheus.yml | tr -d '"')
[ "$(wc -l <<<"$targets")" = 6 ] || fail "Prometheus scrapes $targets"
for target in $targets; do curl -fsSo /dev/null "http://$target/metrics"; done

follow upgrade
typed 'endpoint status'
for name in "${members[@]}"; do
  mean "$name"
  ssh "$HOST" ln -sf /run/new/bin/tsetcd /usr/local/bin
  typed systemctl
  retry "$name to be healthy" typed 'endpoint health'
done
check

follow rotate-certificates
MACHINES=()
for name in "${members[@]}"; do MACHINES+=("$name=${host[$name]}"); done
typed 'distribute()'
faketime -f -363d tsetcd cert renew prod/b/peer-pki/member.crt --dir prod/admin/peer-pki
distribute
retry 'doctor to see the expiry through the firewall' doctor_says '5 members, 2 may fail; certificate-ends'
typed 'prod/*/pki'
check
cp -r prod before
for CA in peer-pki pki; do
  for text in 'cert init' '"$CA"/*.crt' 'rm -r'; do
    typed "$text"
    retry 'a write during the switch' as_app put app/ca "$CA"
    probe_peer prod/a/peer-pki/member
  done
  check
done
if probe_peer before/a/peer-pki/member; then fail 'the old peer CA is still trusted'; fi
if tsetcd get x --cert before/admin/pki/root.crt --command-timeout 1s; then fail 'the old client CA is still trusted'; fi

follow quorum-loss
stop load
for name in d e f; do ssh "${host[$name]}" systemctl kill tsetcd; done
retry 'doctor to see the outage' doctor_says '5 members, 0 may fail; .*(no-leader|quorum).*'
for name in a b; do remote "$name" 'systemctl stop'; done
for text in --dry-run --yes 'systemctl start'; do remote a "$text"; done
for name in d e; do remote "$name" 'sudo mv'; done
rm -r prod/{b,d,e,f}
retry 'the rescued member' tsetcd put rescued yes
follow grow
typed 'cluster init' >printed
run_printed printed
typed 'backup-job'
members=(a d e)
check

follow restore-to-a-time
tsetcd put app/state right
# The job may date a change slightly after its write, so take the time only once it is stored.
is_stored() { tsetcd backup show app/state --from $BACKUPS --identity-file prod/admin/identity.txt | grep -x right; }
retry 'the change to be stored' is_stored
TIME=$(node -p 'new Date().toISOString()')
tsetcd put app/state wrong
shows_right() { typed 'backup show' | grep -x right; }
retry 'the backup to reach that time' shows_right
typed 'stop tsetcd-backup'
CLUSTER=
for name in "${members[@]}"; do
  mean "$name"
  CLUSTER+=${CLUSTER:+,}$NAME=$PEER
  typed '.before'
done
typed 'backup restore' 2>restore.log
run_printed restore.log
for name in "${members[@]}"; do mean "$name" && typed scp; done
typed hashkv
typed 'backup-job'
want app/state right
cluster_id=(--cluster-id "$(tsetcd member list -w fields | awk '/ClusterID/ { print $3 }' | xargs printf %x)")
check
[ -s written ] || fail 'the load wrote nothing'
[ -z "$(tsetcd get load/ --prefix --keys-only | sort | comm -13 - <(sort written))" ] || fail 'acknowledged writes are lost'

step "a second cluster with IPv6 and other ports, after $SECONDS s"
systemctl kill tsetcd-backup
for name in "${members[@]}"; do ssh "${host[$name]}" systemctl kill tsetcd; done
for n in 7 8 9; do ssh "db$n.test" ln -sf /run/new/bin/tsetcd /usr/local/bin; done
tsetcd cluster init no=fd00::7 '1e3=[fd00::8]:3379' z=10.0.0.9:4001:7001 --dir 'other one' \
  --backup-host fd00::7 --backup-to '/var/other backups' >printed
run_printed printed
TSETCD_CONTEXT=other-one retry 'doctor to find nothing' doctor_says '3 members, 1 may fail'
retry 'the first backup' curl -fs 'http://[fd00::7]:2382/readyz'
