#!/usr/bin/env bash
# Rehearses move-from-etcd.md: migrates three etcd members to tsetcd and back, one at a time, and then a member that is
# laid out like Debian's package. Member a has flags, b has ETCD_* variables and a separate WAL, c a configuration file.
# OLD is the directory with etcd's binaries; `tsetcd` must be in the PATH.
. "$(dirname "$0")/lib.sh"
: "${OLD:?the directory with the etcd binaries}"
old_etcd=$OLD/etcd
[ ! -x "$OLD/etcd-3.6" ] || old_etcd=$OLD/etcd-3.6

# Each member has its own /etc and /var below $work/NAME.root, and these stand in for the system's commands.
root() { echo "$work/$NAME.root"; }
unit() { echo "$(root)/etc/systemd/system/$1.service"; }
as_root() { eval "$(block "$1" | sed -E "s#/(etc|var)/#$(root)/\1/#g")"; }
apt-get() { printf 'EnvironmentFile=%s\nExecStart=tsetcd server\n' "$(root)/etc/default/tsetcd" >"$(unit tsetcd)"; }
chown() { :; }
sync() { :; }
systemctl() {
  case $1 in
    cat) cat "$(unit "$2")" ;;
    disable) stop "$NAME" ;;
    enable)
      (
        set -a
        # shellcheck disable=SC1090
        for file in $(sed -n 's/^EnvironmentFile=//p' "$(unit "${*: -1}")"); do . "${file/\%p/${*: -1}}"; done
        eval "exec $(sed -n 's/^ExecStart=//p' "$(unit "${*: -1}")")"
      ) >>"$work/$NAME.log" 2>&1 &
      pid[$NAME]=$!
      ;;
  esac
}

# install_etcd NAME INITIAL-CLUSTER FORM [SETTING…]: starts etcd, with its settings as flags, variables or a file.
install_etcd() {
  mean "$1"
  mkdir -p "$(root)"/etc/{default,systemd/system} "$(root)/bin"
  ln -s "$old_etcd" "$(root)/bin/etcd"
  local setting name flags=
  : >"$(root)/etc/default/etcd"
  for setting in "name=$1" "initial-cluster=$2" {listen,advertise}"-client-urls=$ONE" {listen,initial-advertise}"-peer-urls=$PEER" "${@:4}"; do
    name=${setting%%=*}
    case $3 in
      flags) flags+=" --$setting" ;;
      variables) echo "ETCD_$(tr a-z- A-Z_ <<<"$name")=${setting#*=}" >>"$(root)/etc/default/etcd" ;;
      file) echo "$name: ${setting#*=}" >>"$(root)/etc/etcd.yml" && flags=" --config-file $(root)/etc/etcd.yml" ;;
    esac
  done
  printf '[Service]\nEnvironmentFile=%s\nExecStart=%s\n' "$(root)/etc/default/%p" "$(root)/bin/etcd$flags" >"$(unit etcd)"
  systemctl enable etcd
}

# visit NAME: sets the page's variables for a member.
visit() {
  mean "$1"
  WAL=
  [ "$1" != b ] || WAL=$work/b.wal
  # The default location, written out.
  [ "$1" != c ] || WAL=$work/c/member/wal/
}

step 'three etcd members, with users, leases and history'
place a b c d
install_etcd a "$(cluster a b c)" flags "data-dir=$work/a"
install_etcd b "$(cluster a b c)" variables "data-dir=$work/b" "wal-dir=$work/b.wal"
install_etcd c "$(cluster a b c)" file "data-dir=$work/c"
ETCDCTL_ENDPOINTS=$(endpoints a b c)
for name in a b c; do healthy "$name"; done
for i in $(seq 20); do etcdctl put config/x "value $i" >/dev/null; done
etcdctl user add root:secret >/dev/null
etcdctl user grant-role root root >/dev/null
lease=$(etcdctl lease grant 3600 | awk '{ print $2 }')
etcdctl put leased yes --lease "$lease" >/dev/null
revision=$(etcdctl get config/x -w json | grep -o '"revision":[0-9]*' | grep -o '[0-9]*$')

check() {
  want config/x 'value 20'
  want config/x 'value 1' --rev "$((revision - 20))"
  etcdctl lease timetolive "$lease" --keys | grep leased >/dev/null || fail 'the lease is lost'
  etcdctl user list | grep -x root >/dev/null || fail 'the user is lost'
  for name in a b c; do at "$name" want "moved/$name" yes; done
}
has_storage_version() { [ "$(typed 'endpoint status' | grep -c " 3\.7\.[0-9]* │ *$1\.0 ")" -eq 3 ]; }

step 'one member at a time: copy the unit, disable etcd, convert the data, start tsetcd'
typed 'migrate()'
for name in c b a; do
  visit "$name"
  as_root 'systemctl cat etcd'
  typed 'migrate migrate-from-etcd'
  retry "$name to be healthy" typed 'tsetcd doctor'
  [ -d "$DIR/member/snap/db.store" ] && [ -f "$DIR"/old-*/member/snap/db ] || fail "$name lacks its store or its fallback"
  etcdctl put "moved/$name" yes >/dev/null
done
check

step 'etcd serves no old data if something starts it after a crash'
visit c
stop c KILL
systemctl enable etcd
! wait "${pid[c]}" || fail 'etcd has started'
systemctl enable tsetcd
healthy c

step 'the way back'
retry 'storage version 3.7' has_storage_version 3.7
typed 'downgrade enable'
retry 'storage version 3.6' has_storage_version 3.6
for name in a b c; do
  visit "$name"
  typed 'migrate migrate-to-etcd'
  healthy "$name"
done
check
for name in a b c; do stop "$name" KILL; done

step "Debian's package"
mkdir -p "$work"/d.root/var/lib/{etcd,tsetcd}
install_etcd d "$(cluster d)" variables "data-dir=$work/d.root/var/lib/etcd/default"
healthy d
at d etcdctl put packaged yes >/dev/null
as_root 'apt-get install'
healthy d
at d want packaged yes
[ ! -e "$(root)/var/lib/etcd/default" ] || fail "etcd's directory is still in place"
echo 'moved'
