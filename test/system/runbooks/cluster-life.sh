#!/usr/bin/env bash
# Sets up and operates the production checklist's cluster, using the runbooks' commands and those that tsetcd prints.
# The argument selects a scenario: short, operations or upgrade.
# shellcheck disable=SC2016,SC2034,SC2154
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../../../docs/runbooks/lib.sh"
story=$1 release=new
[ "$story" != upgrade ] || release=old
. "$here/machines.sh"
cd "$home"

declare -A machine=([a]=1 [b]=2 [c]=3 [d]=4 [e]=5 [f]=6)
declare -A host=([a]=10.0.0.1 [b]=10.0.0.2 [c]=db3.test [d]=10.0.0.4 [e]=db5.test [f]=10.0.0.6)
HOST_A=${host[a]} HOST_B=${host[b]} HOST_C=${host[c]} HOST_D=${host[d]} HOST_E=${host[e]}
BACKUPS=/var/backups/tsetcd PREFIX=app/ checks=0 cluster_id=()

open_page() { page=$here/../../../docs/runbooks/$1.md; }
follow() { open_page "$1" && step "$1, after $SECONDS s"; }
mean() { NAME=$1 HOST=${host[$1]} PEER=https://${host[$1]}:2380 DIR=/var/lib/tsetcd/$1.etcd; }
numbers() { for name in "$@"; do echo "${machine[$name]}"; done; }
power_on() { mapfile -t list < <(numbers "$@") && boot "${list[@]}"; }
power_off() { mapfile -t list < <(numbers "$@") && cut_power "${list[@]}"; }

# The administrator runs every command. `typed TEXT` runs a runbook's block, and `remote NAME TEXT` runs it over ssh.
typed() { code=$(block "$1") && echo "  \$ $code" && admin "$code"; }
remote() { mean "$1" && code=$(block "$2") && admin "ssh $HOST $(printf %q "DIR=$DIR ${3:-}; $code")"; }
tsetcd() { admin "tsetcd ${*@Q}"; }
backup() { admin "sudo tsetcd backup ${*@Q} --from $BACKUPS --identity-file prod/admin/identity.txt ${cluster_id[*]}"; }
# run_printed FILE [PREFIX]: runs the commands that tsetcd has printed. `check` runs doctor.
run_printed() { admin "$(grep -E '^  [a-z]+ ' "$1" | grep -v 'tsetcd doctor' | sed "s/^/${2:-}/")"; }
install_member() { mean "$1" && (open_page production && typed '"prod/$NAME"'); }
install_backup_job() { (open_page production && typed "$(blocks | tail -n 1)"); }
protect() { for name in "$@"; do (open_page production && remote "$name" nft "MEMBERS=$allowed CLIENTS=10.0.0.100 PROMETHEUS=10.0.0.100"); done; }
has_text() { grep -qF -e "$2" "$1" || fail "'$2' is missing from: $(cat "$1")"; }
service_has() { [ "$(on "${machine[$1]}" systemctl show tsetcd --value -p "$2")" = "$3" ]; }
has_logged() { on "${machine[$1]}" journalctl -b -u tsetcd -o cat | grep -F -e "$2" >/dev/null; }

# The findings of doctor that a busy test machine can cause. Some of them remain for an hour.
slowness='^(slow-|late-|leader-changes)'
# Runs doctor, and ignores its findings about slowness.
diagnose() {
  tsetcd doctor -w json --command-timeout "${1:-3s}" >"$work/doctor.log" || true
  jq -r --arg slowness "$slowness" '["\(.members) members, \(.spare) may fail"] + ([.findings[].id | select(test($slowness) | not)] | unique) | join("; ")' "$work/doctor.log"
}
# The firewall makes doctor wait for its whole timeout, so try a short one first.
doctor_says() {
  local said
  [[ $(diagnose 1s) =~ ^$1$ ]] || { said=$(diagnose) && echo "$said" && [[ $said =~ ^$1$ ]]; }
}
# Runs the monitor's checks. The first one is doctor, which may warn of slowness, but of nothing else.
monitor_passes() {
  local code is_only_slow='.verdict == "warning" and all(.findings[]; .id | test($slowness))'
  code=$(block --max-age) || return
  admin "$(head -n 1 <<<"$code") -w json" >"$work/doctor.log" ||
    [ "$(jq --arg slowness "$slowness" "$is_only_slow" "$work/doctor.log")" = true ] ||
    { jq -c '[.verdict, .findings[].what]' "$work/doctor.log"; return 1; }
  admin "$(tail -n +2 <<<"$code")"
}
as_app() { tsetcd --context prod --cert prod/admin/pki/app.crt --key prod/admin/pki/app.key "$@"; }
# probe_peer CERTIFICATE: connects from a member's address, which the firewall admits.
probe_peer() {
  ip netns exec "m${machine[a]}" curl --noproxy '*' -fsSm 30 --cacert prod/admin/peer-pki/ca.crt --cert "$1.crt" --key "$1.key" \
    --connect-to "::10.0.0.${machine[$NAME]}:" "$PEER/members" >/dev/null 2>&1
}
is_backed_up() { [ "$(backup show app/check/ | grep -cx "$checks")" = "${#members[@]}" ]; }

# Checks that the cluster is secure, writable through every member, and backed up.
check() {
  checks=$((checks + 1))
  for name in "${members[@]}"; do
    mean "$name"
    retry "a write through $name" as_app put "app/check/$name" $checks --endpoints "https://$HOST:2379"
    probe_peer prod/a/peer-pki/member || fail "$name refuses a peer"
    if probe_peer prod/admin/pki/app; then fail "the peer port of $name accepts a user"; fi
    retry "$name to be ready" service_has "$name" ActiveState active
  done
  [[ $(as_app put other 1 2>&1) == *'permission denied'* ]] || fail 'app may write outside its prefix'
  retry 'doctor to find nothing' doctor_says "${#members[@]} members, $((${#members[@]} / 2)) may fail"
  retry 'the backup of these writes' is_backed_up
}

check_load() {
  [ -s "$work/written" ] || fail 'the load wrote nothing'
  [ -z "$(tsetcd get load/ --prefix --keys-only | sort | comm -13 - <(sort "$work/written"))" ] || fail 'acknowledged writes are lost'
}

create_cluster() {
  follow production
  members=(a b c) allowed=10.0.0.1,10.0.0.2,10.0.0.3
  power_on a b c
  protect a b c
  typed 'cluster init' >"$work/printed"
  diff <(block 'scp -r' | while read -r line; do eval "echo '' '' $line"; done) <(grep '^  [a-z]' "$work/printed")
  [ "$(grep -c '^  [a-z]' "$work/printed")" -le 9 ] || fail 'more than ten commands'
  run_printed "$work/printed"
  typed 'user add'
  check
  typed '--restore'
  ENDPOINTS=https://$HOST_A:2379,https://$HOST_B:2379,https://$HOST_C:2379
  typed 'context add'
  retry "the monitor's checks" monitor_passes
  on 1 systemd-analyze verify /etc/systemd/system/tsetcd.service 2>&1 | (! grep tsetcd)
  on 100 systemd-analyze verify /etc/systemd/system/tsetcd-backup.service 2>&1 | (! grep tsetcd)
  if admin "scp -r prod/a $HOST_B: && ssh $HOST_B sudo sh a/install.sh"; then fail 'a was installed over b'; fi
  load
}

# With the default KillMode, systemd signals every process of a unit. A second SIGTERM would end the script's cleanup.
stop_locked_command() {
  step "a locked command's cleanup, after $SECONDS s"
  printf '%s\n' "trap 'sleep 1 && touch cleaned' EXIT" 'touch started' 'sleep 200' >job.sh
  on 100 systemd-run -q --unit locked --uid ops --working-directory /home/ops tsetcd --context prod lock app/job -- bash job.sh
  retry 'the locked command' test -e started
  on 100 systemctl stop locked
  [ -e cleaned ] || fail 'the cleanup was cut short'
  [ -z "$(tsetcd --context prod get app/job/ --prefix)" ] || fail 'the lock was not released'
}

# The job exits with 0 after its cleanup, which must not count as this period's run.
stop_periodic_job() {
  step "an interrupted periodic job, after $SECONDS s"
  local lock=(lock app/report --once-per 20h --)
  # systemd may also signal a process that starts while it lists the unit's. A second signal to the script ends it.
  local cleanup='trap - TERM; until sleep 1; do :; done; touch report.cleaned; exit 0'
  printf '%s\n' "trap '$cleanup' TERM" 'touch report.started' 'sleep 200' >report.sh
  on 100 systemd-run -q --unit report --uid ops --working-directory /home/ops tsetcd --context prod "${lock[@]}" bash report.sh
  retry 'the periodic job' test -e report.started
  on 100 systemctl stop report
  [ -e report.cleaned ] || fail 'the cleanup was cut short'
  on 100 systemctl reset-failed report
  admin "scp prod/admin/pki/{ca.crt,app.crt,app.key} $HOST_A:"
  local as_app=(--endpoints "https://$HOST_A:2379" --cacert ca.crt --cert app.crt --key app.key)
  [ "$(admin "ssh $HOST_A tsetcd ${as_app[*]} ${lock[*]} echo ran")" = ran ] ||
    fail 'another machine skipped the job'
  [ -z "$(tsetcd --context prod "${lock[@]}" echo ran)" ] || fail 'the job ran twice'
  tsetcd --context prod del app/report.last-run >/dev/null
}

# install_bad_setting LINE CAUSE: install.sh fails twice, and its advice brings the member back.
install_bad_setting() {
  step "a bad setting, after $SECONDS s"
  cp prod/a/etcd.conf.yml "$work/settings"
  echo "$1" >>prod/a/etcd.conf.yml
  for _ in 1 2; do
    if install_member a >"$work/install.log" 2>&1; then fail "install.sh accepts $1"; fi
    has_text "$work/install.log" "$2"
  done
  admin "ssh $HOST '$(sed -n 's/^To get the previous settings back: //p' "$work/install.log" | grep .)'"
  service_has a ActiveState active || fail 'the previous settings are not back'
  cat "$work/settings" >prod/a/etcd.conf.yml
}

boot_without_volumes() {
  step "a power cut, and a boot without the volumes, after $SECONDS s"
  power_off "${members[@]}"
  for n in $(numbers "${members[@]}"); do mv "$work/$n/var/lib/tsetcd" "$work/$n/volume"; done
  power_on "${members[@]}"
  has_failed() { [ "$(on "${machine[$1]}" systemctl show tsetcd --value -p NRestarts)" -gt 0 ]; }
  for name in "${members[@]}"; do retry "$name to refuse to start" has_failed "$name"; done
  if compgen -G "$work/*/var/lib/tsetcd/*/member/wal"; then fail 'a member has bootstrapped a cluster'; fi
  if admin 'sudo tsetcd doctor --context prod --command-timeout 1s' >/dev/null 2>&1; then fail 'the monitor sees no outage'; fi
  power_off "${members[@]}"
  for n in $(numbers "${members[@]}"); do rm -r "$work/$n/var/lib/tsetcd" && mv "$work/$n/volume" "$work/$n/var/lib/tsetcd"; done
  power_on "${members[@]}"
  check
  check_load
}

# rescue LOST…: rescues the cluster from member a. The lost machines return, and later reboot while a is down.
rescue() {
  follow quorum-loss
  stop load
  retry 'a to have all writes' as_app put app/last write --endpoints "https://$HOST_A:2379"
  power_off "$@"
  has_no_leader() { [[ $(tsetcd endpoint status --endpoints "https://$HOST_A:2379" --context prod) == *'no leader'* ]]; }
  retry 'a to lose its leader' has_no_leader
  install_member a || fail 'install.sh waits for a quorum that was already lost'
  for text in 'systemctl stop' --dry-run --yes 'systemctl start'; do remote a "$text"; done
  retry 'the rescued member' tsetcd put rescued yes --endpoints "https://$HOST_A:2379" --context prod
  has_stopped() { has_logged "$1" 'permanently removed' && service_has "$1" SubState failed && service_has "$1" ExecMainStatus 0; }
  for state in running stopped; do
    power_on "$@"
    for name in "$@"; do retry "$name to stay out while a is $state" has_stopped "$name"; done
    [ $state = stopped ] || { power_off "$@" && remote a 'systemctl stop'; }
  done
  remote a 'systemctl start'
  for name in "$@"; do remote "$name" 'sudo mv' && rm -r "prod/$name"; done
}

# Completes `rescue b c`: the lost machines join again.
regrow() {
  typed 'cluster init' >"$work/printed"
  has_text "$work/printed" "$(block --add-members)"
  run_printed "$work/printed"
  install_backup_job
  check
}

grow() {
  follow grow
  allowed=10.0.0.0/28
  power_on d e
  protect "${members[@]}" d e
  typed 'cluster init' >"$work/printed"
  # Install member d before it is added, and again afterwards. With only one voter, d is still a learner then.
  install_member d >"$work/install.log" 2>&1 || fail "$(cat "$work/install.log")"
  has_text "$work/install.log" 'waiting to be added'
  tsetcd member add d --learner --peer-urls "$PEER"
  retry 'd to join' service_has d ActiveState active
  run_printed "$work/printed"
  install_backup_job
  members+=(d e)
  check
}

# restore [lost]: restores the time before a wrong write. With `lost`, only prod/admin and the backups survive.
restore() {
  follow restore-to-a-time
  tsetcd put app/state right
  # The backup may timestamp a change slightly late, so read the clock only once the change is backed up.
  is_stored() { backup show app/state | grep -x right; }
  retry 'the change to be stored' is_stored
  TIME=$(date -u +%FT%T.%3NZ)
  tsetcd put app/state wrong
  shows_right() { typed 'backup show' | grep -x right; }
  retry 'the backup to reach that time' shows_right
  typed 'stop tsetcd-backup'
  for name in "${members[@]}"; do mean "$name" && typed '.before'; done
  if [ $# = 1 ]; then
    power_off "${members[@]}"
    find prod -mindepth 1 -maxdepth 1 ! -name admin -exec rm -r {} +
    members=(a b c) machine=([a]=7 [b]=8 [c]=9) host=([a]=10.0.0.7 [b]=db8.test [c]=10.0.0.9)
    HOST_A=${host[a]} HOST_B=${host[b]} HOST_C=${host[c]} allowed=10.0.0.0/28
    power_on a b c
    protect a b c
    typed 'cluster init'
  fi
  CLUSTER=
  for name in "${members[@]}"; do mean "$name" && CLUSTER+=${CLUSTER:+,}$NAME=$PEER; done
  typed 'backup restore' 2>"$work/restore.log"
  run_printed "$work/restore.log" sudo
  typed chown
  for name in "${members[@]}"; do mean "$name" && typed scp; done
  typed hashkv
  rm -r restored
  install_backup_job
  want app/state right
  cluster_id=(--cluster-id "$(tsetcd member list -w fields | awk '/ClusterID/ { print $3 }' | xargs printf %x)")
  check
  check_load
}

replace() {
  follow replace-a-dead-member
  OLD=$1
  power_off "$OLD"
  rm -r "$work/${machine[$OLD]}/var/lib/tsetcd"
  mean "$2"
  power_on "$2"
  protect "$2"
  [ "$1" != "$2" ] || admin "ssh $HOST sudo systemctl stop tsetcd"
  for text in 'cluster init' '--for 0s' scp setup.sh; do typed "$text"; done
  install_backup_job
  check
}

rotate_certificates() {
  follow rotate-certificates
  MACHINES=()
  for name in "${members[@]}"; do MACHINES+=("$name=${host[$name]}"); done
  functions=$(block 'distribute()')
  faketime -f -363d "$work/opt/new/bin/tsetcd" cert renew prod/b/peer-pki/member.crt --dir prod/admin/peer-pki
  admin distribute
  retry 'doctor to see the expiry through the firewall' doctor_says '5 members, 2 may fail; certificate-ends'
  typed 'prod/*/pki'
  check
  cp -a prod before
  for CA in peer-pki pki; do
    for text in 'cert init' '"$CA"/*.crt' 'rm -r'; do
      typed "$text"
      retry 'a write during the switch' as_app put app/ca "$CA"
      probe_peer prod/a/peer-pki/member
    done
    check
  done
  if probe_peer before/a/peer-pki/member; then fail 'the old peer CA is still trusted'; fi
  if tsetcd get x --cert before/admin/pki/root.crt --key before/admin/pki/root.key --command-timeout 1s; then fail 'the old client CA is still trusted'; fi
}

upgrade() {
  follow upgrade
  typed 'endpoint status'
  install_release 100 new
  typed --update-scripts
  for name in "${members[@]}"; do
    mean "$name"
    install_release "${machine[$name]}" new
    typed scp
    # Check that this member is back and no other has restarted, so that two were never down together.
    typed 'endpoint health'
    for other in "${members[@]}"; do service_has "$other" NRestarts 0 || fail "$other has failed during the upgrade"; done
  done
  install_backup_job
  check
  step "an upgrade by a restart, after $SECONDS s"
  typed systemctl
}

create_unusual_cluster() {
  step "a second cluster with IPv6, other ports and a backup host, after $SECONDS s"
  power_off "${members[@]}"
  boot 10 11 12
  tsetcd cluster init no=fd00::10 '1e3=[fd00::11]:3379' z=10.0.0.12:4001:7001 --dir 'other one' \
    --backup-host fd00::10 --backup-to '/var/other backups' >"$work/printed"
  run_printed "$work/printed"
  context='other-one'
  retry 'doctor to find nothing' doctor_says '3 members, 1 may fail'
  retry 'the first backup' admin "curl -fs 'http://[fd00::10]:2382/readyz'"
}

unwritable_log=('log-outputs: ["/var/log/tsetcd.log"]' 'read-only file system')
create_cluster
case $story in
  short)
    stop_locked_command
    stop_periodic_job
    install_bad_setting "${unwritable_log[@]}"
    boot_without_volumes
    rescue b c
    regrow
    restore lost
    ;;
  operations)
    install_bad_setting 'listen-client-urls: https://127.0.0.1:2379' 'its clients cannot use it'
    echo 'log-levle: warn' >>prod/a/etcd.conf.yml
    install_member a >"$work/install.log" 2>&1
    has_text "$work/install.log" log-levle
    has_text "$work/install.log" 'is healthy'
    grow
    members=(a b d e f)
    replace c f
    replace b b
    targets=$(grep -o '"[^"]*"' prod/admin/prometheus.yml | tr -d '"')
    [ "$(wc -l <<<"$targets")" = 6 ] || fail "Prometheus scrapes $targets"
    for target in $targets; do admin "curl -fsSo /dev/null http://$target/metrics"; done
    rotate_certificates
    stop load
    restore
    # Mark this runbook block as covered, since another scenario runs it.
    block 'cluster init' >/dev/null
    create_unusual_cluster
    ;;
  upgrade)
    upgrade
    install_bad_setting "${unwritable_log[@]}"
    boot_without_volumes
    rescue b c
    regrow
    check_load
    ;;
esac
step "done, after $SECONDS s"
