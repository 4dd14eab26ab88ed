#!/bin/sh
# Installs this directory, a member or the backup job, on this machine, and restarts its service. Run it as root.
# With --certificates, it only replaces the certificates, which needs no restart.
set -eu
cd "$(dirname "$0")"
fail() { printf 'install.sh: %s\n' "$*" >&2; exit 1; }
# Renames the file into place, so that a running service never reads half of it.
put() { install -D -o tsetcd -g tsetcd -m 600 "$1" "$2.new"; mv "$2.new" "$2"; }

# Only the program reads the settings. `describe FILE` prints a member's, and `setting DESCRIPTION NAME` selects one.
describe() { "$program" server --config-file "$1" --check-config; }
setting() { printf '%s\n' "$1" | sed -n "s/^  $2 = \(.*\)  ([^ ]*; default .*/\1/p"; }
ask() { "$program" cluster init --dir=. --script-task "$@"; }
# variable FILE NAME: prints NAME=VALUE if the environment file sets it.
variable() { ask variable "$1" "$2"; }
forbid_bootstrap() { ask forbid-bootstrap "$1"; chown tsetcd:tsetcd "$1"; }

# These functions take a description.
data_dir() (
  dir=$(setting "$1" data-dir)
  case $dir in /*) echo "$dir" ;; *) echo "/var/lib/tsetcd/${dir:-$(setting "$1" name).etcd}" ;; esac
)
has_data() (
  dir=$(setting "$1" wal-dir)
  case $dir in /*) ;; '') dir=$(data_dir "$1")/member/wal ;; *) dir=/var/lib/tsetcd/$dir ;; esac
  [ -n "$1" ] && ls "$dir"/*.wal >/dev/null 2>&1
)
# endpoint DESCRIPTION URLS COMMAND [FLAG]: prints what these members report, or the error.
endpoint() {
  "$program" endpoint "$3" --endpoints "$2" --command-timeout 2s --cacert="$(setting "$1" trusted-ca-file)" \
    --cert="$(setting "$1" cert-file)" --key="$(setting "$1" key-file)" ${4:+"$4"} 2>&1 || true
}
# is_serving DESCRIPTION URLS: whether one of these members is healthy. Its report is left in $health.
is_serving() {
  health=$(endpoint "$1" "$2" health)
  case $health in *' is healthy'*) ;; *) return 1 ;; esac
}
# The Debian package starts an example member that listens only on this machine. It may be replaced if it has no keys.
is_unused_example() {
  [ "$(setting "$1" listen-client-urls)" = http://127.0.0.1:2379 ] || return 1
  has_data "$1" || return 0
  {
    "$program" snapshot status "$(data_dir "$1")/member/snap/db.store" --timeout 1s -w fields ||
      "$program" get '' --prefix --count-only --endpoints http://127.0.0.1:2379 -w fields
  } 2>/dev/null | grep -Eqx '"(Keys|Count)" : 0'
}

# Whether the installed settings are those of this directory's member or job.
is_same_owner() {
  if [ -n "$old" ] && [ -n "$new" ]; then
    for key in name initial-cluster-token; do [ "$(setting "$old" $key)" = "$(setting "$new" $key)" ] || return 1; done
  elif [ $unit = tsetcd.service ]; then
    cmp -s pki/member.key $target/pki/member.key
  elif ours=$(grep -aoE '# Cluster [[:graph:]]+' $settings) && theirs=$(grep -aoE '# Cluster [[:graph:]]+' $installed); then
    [ "$ours" = "$theirs" ]
  else
    # A job that was written from `admin` alone has no comment that names its cluster.
    cmp -s pki/backup.key $target/pki/backup.key || cmp -s pki/ca.crt $target/pki/ca.crt
  fi
}

# Whether the unit or one of its drop-ins lets the job write to this directory, or to a parent of it.
is_writable_in_unit() (
  paths=$(cat $unit /etc/systemd/system/$unit.d/*.conf 2>/dev/null | grep '^ *ReadWritePaths *=')
  dir=${1%/}
  case $paths in *"$dir"*) return 0 ;; esac
  while dir=${dir%/*} && [ -n "$dir" ]; do
    case $(printf '%s\n' "$paths" | tr '="\r\n' '    ') in *[\ +-]"$dir "* | *[\ +-]"$dir/ "*) return 0 ;; esac
  done
  return 1
)

check_backup_location() {
  location=$(variable $settings BACKUP_LOCATION) || exit 1
  location=${location#*=}
  case $location in
    s3://*) return ;;
    /*) ;;
    *) fail "set BACKUP_LOCATION in $settings to an absolute path or to s3://BUCKET/PREFIX" ;;
  esac
  case $(readlink -m "$location")/ in
    /tmp/* | /var/tmp/* | /home/* | /root/*) fail "systemd hides $location from the job: choose another in $settings and $unit" ;;
  esac
  is_writable_in_unit "$location" ||
    fail "BACKUP_LOCATION is $location: set ReadWritePaths and RequiresMountsFor in $unit to that directory"
  [ -d "$location" ] || install -d -o tsetcd -g tsetcd -m 700 "$location"
  runuser -u tsetcd -- test -w "$location" || fail "allow the user tsetcd to write to $location"
}

# Renames FILE.next to FILE, and keeps the previous one. A file that has failed does not replace the last working one.
replace() {
  if [ -f "$1" ] && cmp -s "$1.failed" "$1"; then
    changed="$changed $1"
  elif [ -f "$1" ] && ! cmp -s "$1.next" "$1"; then
    cp -p "$1" "$1.before"
    changed="$changed $1"
    echo "The previous settings are in $1.before."
  fi
  mv "$1.next" "$1"
}

# Prints the service's log since the restart, from the journal and from its log file.
read_log() {
  journalctl --sync 2>/dev/null || true
  journalctl -u $unit --since "@$started" --no-pager -o cat 2>/dev/null || true
  [ ! -f "$log_file" ] || runuser -u tsetcd -- tail -c "+$((log_bytes + 1))" "$log_file"
}

advise_on_missing_data() {
  if [ -n "$was_member" ] && [ -z "$had_data" ]; then
    echo "$(data_dir "$new") has no data. If its volume is missing, mount it. To install a new cluster here instead, move $installed away, and remove any line 'initial-cluster-state: existing' from $PWD/$settings." >&2
  fi
}

# Shows why the service is not working, and how to undo this installation.
fail_start() {
  read_log | grep -v '"level":"info"' | tail -n 12 >&2
  undo=''
  for file in $changed; do
    cp -p "$file" "$file.failed"
    undo="${undo}sudo cp -p $file.before $file && "
  done
  advise_on_missing_data
  if [ -n "$undo" ]; then
    echo "To get the previous settings back: ${undo}sudo systemctl daemon-reload && sudo systemctl restart $unit" >&2
  fi
  fail "$unit $1. Correct this before you install another machine. Its log: journalctl -u $unit"
}

# Only a member's first start may bootstrap. Otherwise a boot without the data volume would form a new, empty cluster.
finish() {
  status=$?
  # Stopping systemctl leaves the service alone.
  [ -z "$waiting" ] || kill "$waiting" 2>/dev/null || true
  if [ -n "$bootstraps" ] && has_data "$new"; then
    forbid_bootstrap $installed
  elif [ -n "$bootstraps" ] && [ $status != 0 ]; then
    systemctl stop $unit
    systemctl disable $unit
  fi
}

# Whether the service still waits for another unit, which may never finish starting.
is_queued() {
  [ "$(date +%s)" -ge $((started + 3)) ] && systemctl list-jobs --no-legend $unit | grep -q ' start  *waiting'
}

# Lets systemd do what `finish` cannot, since the member's first start is yet to come.
forbid_bootstrap_later() {
  mkdir -p "${first_start%/*}"
  cat >$first_start <<EOF
# Written by install.sh, whose next run removes it. Only this member's first start may bootstrap a cluster.
[Service]
ExecStartPost=-+$program cluster init --dir=$target --script-task forbid-bootstrap $installed
ExecStartPost=-+/bin/chown tsetcd:tsetcd $installed
EOF
  systemctl daemon-reload
}

# Whether the member answers where it listens, and only this machine may be unable to follow $urls there: its name
# resolves to 127.0.1.1 here, or it is behind NAT. $health is the error at $urls.
is_only_unreachable_here() (
  case $health in *certificate* | *TLS* | *etcdserver:*) return 1 ;; esac
  listening=$(setting "$new" listen-client-urls | tr , '\n' | grep -Ev '//(127\.|localhost:|\[::1\])')
  url=${urls%%,*}
  host=$(printf '%s\n' "${url%:*}" | sed 's,.*//,,' | tr -d '[]')
  for address in $(getent ahosts "$host" | cut -d ' ' -f 1); do
    case $address in
      127.* | ::1) listening=$(printf '%s\n' "$listening" | grep ":${url##*:}$") ;;
      # Clients dial the same address of this machine, and get the same error.
      *) case $(ip -o address 2>/dev/null) in *" $address/"*) return 1 ;; esac ;;
    esac
  done
  for url in $listening; do
    # The certificate need not name this address.
    is_unusable "$(endpoint "$new" "$url" health --insecure-skip-tls-verify)" || return 0
  done
  return 1
)

# is_unusable REPORT: whether the health check got an error that every client would get. Others say little, since it has
# only the member's own certificate, and trusts its clients' CA.
is_unusable() {
  case $1 in
    *'nothing is listening'* | *'no answer from'* | *'no route to'* | *'cannot be resolved'*) ;;
    *'has expired'* | *'is for another name'* | *'etcdserver: no leader'* | *'etcdserver: request timed out'*) ;;
    *) return 1 ;;
  esac
}

# Restarts the member. On a running cluster, waits until it is healthy. Otherwise it cannot be ready before a majority
# runs, so this waits only for an early failure.
start_member() {
  urls=$(setting "$new" advertise-client-urls)
  # A large store takes longer to open.
  megabytes=$(du -sm "$(data_dir "$new")" 2>/dev/null | cut -f 1)
  limit=$((40 + ${megabytes:-0} / 25))
  deadline=$((started + limit))
  systemctl restart $unit 2>/dev/null &
  waiting=$!
  while kill -0 $waiting 2>/dev/null; do
    now=$(date +%s)
    if [ -z "$is_running$was_active$is_alone" ]; then
      if [ -n "$bootstraps" ]; then has_data "$new" && return; else [ "$now" -lt $((started + 6)) ] || return 0; fi
    fi
    if [ -z "$had_data$was_member" ] && is_queued; then
      [ -z "$bootstraps" ] || forbid_bootstrap_later
      state=$queued
      return
    fi
    # systemd's timeouts limit the stop, and any commands that run before the member.
    if [ "$now" -ge $((started + 10)) ]; then
      case $(systemctl show -p SubState $unit) in *=stop* | *=final* | *=start-pre) deadline=$((now + limit)) ;; esac
    fi
    # Giving up would disable a first installation, so only the unit's own timeout limits that.
    if [ -z "$bootstraps" ] && [ "$now" -ge $deadline ]; then
      # A new member may need long to download the data.
      [ -z "$had_data" ] && has_data "$new" && return
      fail_start "is not ready after $((now - started)) seconds"
    fi
    sleep 0.2
  done
  waiting=''
  if ! wait $!; then
    if [ -n "$had_data" ] || ! read_log | grep -q rootRoleRequired; then fail_start 'failed to start'; fi
    echo 'Warning: the cluster does not list this member. It joins once setup.sh --add-members, member add or cluster replace has added it.' >&2
    state='waiting to be added'
    return
  fi
  [ -n "$is_running" ] && [ -n "$had_data" ] || return 0
  deadline=$(($(date +%s) + 15))
  until is_serving "$new" "$urls"; do
    # A learner rejects the health check. It is ready, so the leader has reached it.
    case $health in *'not supported for learner'*) state='running as a learner' && return ;; esac
    if [ "$health" = "$unreachable" ] || is_only_unreachable_here || ! is_unusable "$health"; then
      echo "Warning: this machine cannot reach or verify $urls. Run tsetcd endpoint health from a client before you continue." >&2
      state=running
      return
    fi
    [ "$(date +%s)" -lt $deadline ] || fail_start "is running, but its clients cannot use it: $health"
    sleep 1
  done
  state=healthy
}

case $* in '' | --certificates) ;; *) fail 'the only option is --certificates' ;; esac
[ "$(id -u)" = 0 ] || fail 'run this script as root'
# Some systems' sudo omits the directory of tsetcd and Node.
PATH=$PATH:/usr/local/bin
program=$(command -v tsetcd) || fail 'install tsetcd first'
case $(readlink -f "$program") in
  /home/* | /root/*) fail "a service cannot run $program from a home directory: install tsetcd under /usr/local" ;;
esac
for name in $(env | sed -n 's/^\(ETCD\(CTL\)\{0,1\}_[A-Z_]*\)=.*/\1/p') TSETCD_CONTEXT; do unset "$name"; done
if [ -f etcd.conf.yml ]; then
  unit=tsetcd.service settings=etcd.conf.yml target=/etc/tsetcd
else
  unit=tsetcd-backup.service settings=backup.env target=/etc/tsetcd/backup
fi
for file in $unit $settings; do [ -s "$file" ] || fail 'this directory is incomplete: copy it again'; done
installed=/etc/tsetcd/$settings first_start=/etc/systemd/system/$unit.d/first-start.conf
old='' new='' waiting='' changed='' state=starting queued='waiting for another unit to start: see systemctl list-jobs'
is_installed='' was_member='' had_data='' bootstraps='' was_active='' is_running='' is_alone='' health='' unreachable=never

if [ $unit = tsetcd.service ]; then
  new=$(describe $settings) || [ $# != 0 ] || fail "$settings is not valid; nothing was changed"
  printf '%s\n' "$new" | sed -n '/^Warnings:/,/^$/s/^  /Warning: /p' >&2
  old=$(describe $installed 2>/dev/null) || true
  if [ -f /etc/default/tsetcd ]; then
    arguments=$(variable /etc/default/tsetcd DAEMON_ARGS) || exit 1
    case $arguments in
      '' | *$installed*) ;;
      *) fail 'DAEMON_ARGS in /etc/default/tsetcd configures another member. If this is the right machine, move that file away' ;;
    esac
  fi
fi
if [ -f $installed ]; then
  if is_same_owner; then
    is_installed=yes
  elif ! is_unused_example "$old"; then
    fail "$installed belongs to another member or cluster, which may hold data, and a machine runs only one. If this is the right machine, stop $unit, move that file away, and run install.sh without options"
  fi
fi

id tsetcd >/dev/null 2>&1 || useradd --system --user-group --home-dir /var/lib/tsetcd --shell /usr/sbin/nologin tsetcd
for file in *pki/*.key *pki/*.crt; do put "$file" "$target/$file"; done
if [ $# != 0 ]; then
  # Never leave a service without settings for its next start.
  [ -f $installed ] || put $settings $installed
  if has_data "$new" && [ -z "$old$is_installed" ]; then forbid_bootstrap $installed; fi
  exit 0
fi

(cd / && runuser -u tsetcd -- "$program" version >/dev/null) ||
  fail "the user tsetcd cannot run $program: install tsetcd and Node under /usr/local, readable by all users"
if [ $unit = tsetcd.service ]; then
  if has_data "$new"; then had_data=yes; fi
  if [ -n "$is_installed" ]; then
    if has_data "$old"; then forbid_bootstrap $installed && old=$(describe $installed); fi
    if [ "$(setting "$old" initial-cluster-state)" = existing ] || [ -n "$(setting "$old" join)" ]; then was_member=yes; fi
    if [ -n "$had_data" ] || has_data "$old"; then systemctl is-active --quiet $unit && was_active=yes; fi
  fi
  others=$(setting "$new" join)
  if [ -n "$was_active" ] && is_serving "$old" "$(setting "$old" advertise-client-urls)"; then
    is_running=yes
  elif before=$health && [ -n "$others" ] && is_serving "$new" "$others"; then
    is_running=yes
    # Behind NAT, or with its name at 127.0.1.1, a machine may be unable to reach its own member. That excuses neither a
    # bad certificate nor a failed installation.
    case $before in '' | *certificate* | *TLS*) ;; *) [ -f $installed.failed ] || [ -f /etc/systemd/system/$unit.failed ] || unreachable=$before ;; esac
  elif [ -n "$was_active" ]; then
    # Without a quorum, the member may be unable to get ready until the other machines are installed.
    # That may also be so if this script cannot read its status.
    case $(endpoint "$old" "$(setting "$old" advertise-client-urls)" status) in
      *'etcdserver: no leader'*) was_active='' ;;
      *'Failed to get'* | *Error:*)
        was_active=''
        echo 'Warning: this machine cannot check its member. Run tsetcd endpoint health from a client before you continue.' >&2
        ;;
    esac
  fi
  # A cluster may have grown since its first start.
  [ -n "$had_data" ] || case $(setting "$new" initial-cluster) in '' | *,*) ;; *) is_alone=yes ;; esac
  put $settings $installed.next
  # A machine that has been a member never bootstraps again, even from an old copy of this directory.
  if [ -n "$had_data$was_member" ]; then forbid_bootstrap $installed.next; elif [ -z "$others" ]; then bootstraps=yes; fi
else
  check_backup_location
  put recipients.txt $target/recipients.txt
  put $settings $installed.next
fi
trap finish EXIT
trap 'exit 1' HUP INT TERM
replace $installed
sed "s|^ExecStart=[^ ]*|ExecStart=$program|" $unit >/etc/systemd/system/$unit.next
replace /etc/systemd/system/$unit
rm -f $first_start
systemctl daemon-reload
systemctl enable $unit
systemctl reset-failed $unit 2>/dev/null || true
log_file=$(setting "$new" log-outputs | tr , '\n' | grep -Evx -m 1 'default|stderr|stdout|systemd/journal|/dev/.*') || true
case $log_file in '' | /*) ;; *) log_file=/var/lib/tsetcd/$log_file ;; esac
log_bytes=$(stat -Lc %s "$log_file" 2>/dev/null) || log_bytes=0
started=$(date +%s)
if [ $unit = tsetcd.service ]; then
  start_member
  # The member may still fail after this script has stopped waiting.
  has_data "$new" || advise_on_missing_data
else
  # The job starts after this machine's member, which may be waiting for machines that are not installed yet.
  if [ "$(systemctl is-active tsetcd.service)" = activating ]; then set -- --no-block; fi
  systemctl restart "$@" $unit &
  waiting=$!
  while kill -0 $waiting 2>/dev/null; do
    if is_queued; then state=$queued && break; fi
    sleep 0.2
  done
  [ "$state" = "$queued" ] || { waiting='' && wait $!; } || fail_start 'failed to start'
  # The job exits at once if a setting is invalid.
  sleep 3
  [ "$(systemctl is-active $unit)" != failed ] || fail_start 'failed to start'
fi
rm -f $installed.failed /etc/systemd/system/$unit.failed
echo "$unit is $state. Its log: journalctl -u $unit"
