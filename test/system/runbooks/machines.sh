# Machines for cluster-life.sh. Each has its own network, /etc, /var/lib and /usr/local/bin. The script itself is the
# administrator's machine. The network has no route out.
# shellcheck shell=bash disable=SC2154
[ $$ = 1 ] || fail 'run this in new mount, network and PID namespaces, as cluster-life.test.ts does'
umask 022
mount -t tmpfs -o mode=755 run /run
mkdir /run/machines /run/etc
cp -r "$here/machine" /run/bin
# The service user may be unable to read the checkout, or Node.
cp "$(command -v node)" /run/bin
copy_release() {
  mkdir -p "/run/$1/node_modules"
  cp -r "$2"/{bin,dist,package.json} "/run/$1"
  chmod -R a+rX "/run/$1"
  mount --bind -o ro "$2/node_modules" "/run/$1/node_modules"
}
copy_release new "$here/../../.."
copy_release old "$OLD_RELEASE"
cp -r "$here/../../../docs/runbooks" /run
PATH=/run/bin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
cp -a /etc/{passwd,group,login.defs,nsswitch.conf,pam.d,security,alternatives,ld.so.cache} /run/etc
mkdir -p /run/etc/systemd/system

ip link set lo up
ip link add lan type bridge
ip link set lan address 02:00:00:00:00:01 up
ip address add 10.0.0.100/24 dev lan
ip address add fd00::100/64 dev lan nodad

# private_files NAME RELEASE: prints the commands that give a machine its own files.
private_files() {
  echo "cp -a /run/etc /run/etc-$1; mount --bind /run/etc-$1 /etc
    mount -t tmpfs -o mode=755 var /var; mkdir /var/lib; mkdir -m 1777 /var/tmp; echo $work/$1 >/var/lib/log-prefix
    mount -t tmpfs -o mode=755 bin /usr/local/bin; ln -s /run/$2/bin/tsetcd /usr/local/bin"
}
has_namespaces() { [ "$(cat "/proc/$1/comm")" = sleep ]; }

# create_machine N: a machine with the addresses 10.0.0.N and fd00::N, and the name dbN.test.
create_machine() {
  mkdir -p "/run/machines/db$1.test/home"
  ln -s "db$1.test" "/run/machines/10.0.0.$1"
  ln -s "db$1.test" "/run/machines/fd00::$1"
  unshare -mn sleep infinity &
  echo $! >"/run/machines/db$1.test/pid"
  retry "machine $1" has_namespaces $!
  ip link add "link$1" type veth peer name eth0 netns $!
  ip link set "link$1" master lan up
  ssh "db$1.test" "$(private_files "db$1" old); ip link set lo up; ip link set eth0 up
    ip address add 10.0.0.$1/24 dev eth0; ip address add fd00::$1/64 dev eth0 nodad"
}
for n in {1..9}; do echo "10.0.0.$n db$n.test"; done >/run/etc/hosts
for n in {1..9}; do create_machine "$n"; done
eval "$(private_files admin new)"
