# Machines for cluster-life.sh: Debian containers with real systemd and sshd, on a network without a route out. Machine N
# has the addresses 10.0.0.N and fd00::N, and the name dbN.test. Machine 100 is the administrator's, whose user is `ops`.
# shellcheck shell=bash disable=SC2034,SC2154
[ $$ = 1 ] || fail 'run this in new mount, network and PID namespaces, as cluster-life.test.ts does'
umask 022
mount -t tmpfs -o mode=755 run /run
ip link add lan type bridge
ip link set lan up
declare -A nspawn init
home=$work/100/home/ops

# Copy Node and tsetcd, because users in the containers may be unable to read the originals.
mkdir "$work/opt"
cp "$(command -v node)" "$work/opt"
binds=("--bind-ro=$BASE_HOST/usr:/usr" "--bind-ro=$work/opt:/opt")
copy_release() {
  mkdir -p "$work/opt/$1/node_modules"
  cp -r "$2"/{bin,dist,package.json} "$work/opt/$1"
  chmod -R a+rX "$work/opt"
  binds+=("--bind-ro=$(realpath "$2/node_modules"):/opt/$1/node_modules")
}
copy_release new "$here/../../.."
copy_release old "$OLD_RELEASE"
install_release() { ln -sf "/opt/$2/bin/tsetcd" "$work/$1/local/bin"; }

# Each machine starts with a copy of this directory. All machines share /usr from the base Debian installation.
template=$work/template
mkdir -p "$template"/{usr/lib,local/bin}
tar -C "$BASE_HOST" --exclude=./usr --exclude='./dev/*' -c . | tar -C "$template" -x
cp "$BASE_HOST/usr/lib/os-release" "$template/usr/lib"
ln -s /opt/node "$template/local/bin"
useradd --prefix "$template" --create-home --shell /bin/bash --password '*' ops
echo 'ops ALL=(ALL) NOPASSWD: ALL' >"$template/etc/sudoers.d/ops"
mkdir -m 700 "$template/home/ops/.ssh"
ssh-keygen -q -t ed25519 -N '' -f "$template/home/ops/.ssh/id_ed25519"
cp "$template"/home/ops/.ssh/{id_ed25519.pub,authorized_keys}
echo "* $(cat "$template/etc/ssh/ssh_host_ed25519_key.pub")" >"$template/etc/ssh/ssh_known_hosts"
# Speed up ssh: its default key exchange takes ten times as long as curve25519.
printf 'KexAlgorithms curve25519-sha256\nLogLevel ERROR\n' >"$template/etc/ssh/ssh_config.d/test.conf"
chown -R --reference "$template/home/ops" "$template/home/ops"
: >"$template/etc/machine-id"
: >"$template/etc/resolv.conf"
for unit in systemd-{sysctl,modules-load,binfmt}.service timers.target; do ln -s /dev/null "$template/etc/systemd/system/$unit"; done
{ echo '127.0.0.1 localhost'; for n in {1..12} 100; do echo "10.0.0.$n db$n.test"; done; } >"$template/etc/hosts"

create_machine() {
  cp -a "$template" "$work/$1"
  echo "db$1.test" >"$work/$1/etc/hostname"
  install_release "$1" "$release"
  ip netns add "m$1"
  ip link add "link$1" type veth peer name eth0 netns "m$1"
  ip link set "link$1" master lan up
  ip -n "m$1" link set eth0 up
  ip -n "m$1" address add "10.0.0.$1/24" dev eth0
  ip -n "m$1" address add "fd00::$1/64" dev eth0 nodad
}

# on N COMMAND…: runs a command as root on a machine.
on() { nsenter -a -t "${init[$1]}" env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin "${@:2}"; }

# boot N…: switches machines on, and waits for their sshd. Returns 1 if one does not boot.
boot() {
  local n cgroup end=$((SECONDS + 90))
  for n in "$@"; do
    [ -d "$work/$n" ] || create_machine "$n"
    ip -n "m$n" link set eth0 up
    (
      for cgroup in $CGROUPS; do mkdir -p "$cgroup/$n.$BASHPID" && echo $BASHPID >"$cgroup/$n.$BASHPID/cgroup.procs"; done
      exec systemd-nspawn -b -D "$work/$n" -M "db$n" --register=no --keep-unit --console=passive --resolv-conf=off \
        --timezone=off --link-journal=no --network-namespace-path="/run/netns/m$n" --capability=CAP_NET_ADMIN \
        "${binds[@]}" --bind="$work/$n/local:/usr/local"
    ) >>"$work/boot.log" 2>&1 &
    nspawn[$n]=$!
  done
  for n in "$@"; do
    until init[$n]=$(pgrep -x -P "${nspawn[$n]}" systemd) && on "$n" systemctl is-active -q ssh 2>/dev/null; do
      kill -0 "${nspawn[$n]}" 2>/dev/null && [ $SECONDS -lt $end ] || return 1
      sleep 0.2
    done
  done
}

# cut_power N…: simulates a power failure. Connection attempts then get no response, not even a refusal.
cut_power() {
  local n
  for n in "$@"; do kill -KILL "${init[$n]}"; done
  for n in "$@"; do
    wait "${nspawn[$n]}" || true
    unset "init[$n]"
    ip netns exec "m$n" sysctl -qw net.ipv6.conf.eth0.keep_addr_on_down=1
    ip -n "m$n" link set eth0 down
  done
}

# admin CODE: runs shell code as the administrator, with the runbooks' variables.
admin() {
  local variables
  variables=$(declare -p HOST{,_A,_B,_C,_D,_E} NAME PEER DIR OLD BACKUPS PREFIX TIME CLUSTER ENDPOINTS CA MACHINES 2>/dev/null || true)
  on 100 env -C /home/ops HOME=/home/ops USER=ops TSETCD_CONTEXT="${context:-}" setpriv --reuid ops --regid ops --init-groups \
    bash -ec "$variables"$'\n'"${functions:-}"$'\n'"$1" </dev/null
}

# shut_down LAST-COMMAND: after a failure, says where it was and saves the journals. Stops the machines before their
# files are removed.
shut_down() {
  local status=$? n
  [ $status = 0 ] || echo "Status $status in ${FUNCNAME[*]:1}, called at lines ${BASH_LINENO[*]:1}: $1" >&2
  [ $status = 0 ] || for n in "${!init[@]}"; do on "$n" journalctl -u 'tsetcd*' -o cat | cut -c -400 >"$work/$n.log" || true; done
  cut_power "${!init[@]}" 2>/dev/null
  return $status
}
trap 'shut_down "$BASH_COMMAND" && :; finish' EXIT

boot 100 || { echo "systemd-nspawn: $(tail -n 1 "$work/boot.log")"; exit 77; }
