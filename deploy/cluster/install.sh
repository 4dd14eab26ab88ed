#!/bin/sh
# Installs this directory, a member or the backup job, on this machine, and restarts its service. Run it as root.
# With --certificates, it only replaces the certificates, which needs no restart.
set -eu
cd "$(dirname "$0")"
fail() { echo "install.sh: $*" >&2; exit 1; }
# Renames the file into place, so that a running service never reads half of it.
put() { install -D -o tsetcd -g tsetcd -m 600 "$1" "$2.new"; mv "$2.new" "$2"; }
identify() { grep -E '^(name|initial-cluster-token):|^# Cluster ' "$1" | tr -d '"' | sort; }

case $* in '' | --certificates) ;; *) fail 'the only option is --certificates' ;; esac
[ "$(id -u)" = 0 ] || fail 'run this script as root'
# Some systems' sudo omits the directory of tsetcd and Node.
PATH=$PATH:/usr/local/bin
program=$(command -v tsetcd) || fail 'install tsetcd first'
case $(readlink -f "$program") in
  /home/* | /root/*) fail "a service cannot run $program from a home directory: install tsetcd under /usr/local" ;;
esac
if [ -f etcd.conf.yml ]; then
  unit=tsetcd.service settings=etcd.conf.yml target=/etc/tsetcd
else
  unit=tsetcd-backup.service settings=backup.env target=/etc/tsetcd/backup
fi
for file in $unit $settings; do [ -s "$file" ] || fail 'this directory is incomplete: copy it again'; done
installed=/etc/tsetcd/$settings
if [ $unit = tsetcd.service ] && grep -s '^ *DAEMON_ARGS=' /etc/default/tsetcd | grep -qvF $installed; then
  fail "DAEMON_ARGS in /etc/default/tsetcd configures another member. If this is the right machine, move that file away"
fi
# The Debian package's example, a member that listens only on this machine, may be replaced.
if [ -f $installed ] && ! grep -qx 'listen-client-urls: http://127.0.0.1:2379' $installed; then
  [ "$(identify $installed)" = "$(identify $settings)" ] ||
    fail "$installed belongs to another member or cluster, and a machine runs only one. If this is the right machine, move that file away"
fi

id tsetcd >/dev/null 2>&1 || useradd --system --user-group --home-dir /var/lib/tsetcd --shell /usr/sbin/nologin tsetcd
for file in *pki/*.key *pki/*.crt; do put "$file" "$target/$file"; done
[ $# = 0 ] || exit 0

(cd / && runuser -u tsetcd -- "$program" version >/dev/null) ||
  fail "the user tsetcd cannot run $program: install tsetcd and Node under /usr/local, readable by all users"
if [ $unit = tsetcd.service ]; then
  "$program" server --config-file $settings --check-config >/dev/null
else
  put recipients.txt $target/recipients.txt
  directory=$(sed -n "s|^BACKUP_LOCATION='\(/.*\)'$|\1|p" $settings)
  if [ -n "$directory" ]; then
    case $(readlink -m "$directory")/ in
      /tmp/* | /var/tmp/* | /home/* | /root/*) fail "systemd hides $directory from the job: choose another in $settings and $unit" ;;
    esac
    grep '^ReadWritePaths=' $unit | grep -qF "$directory" ||
      fail "set ReadWritePaths and RequiresMountsFor in $unit to $directory"
    [ -d "$directory" ] || install -d -o tsetcd -g tsetcd -m 700 "$directory"
    runuser -u tsetcd -- test -w "$directory" || fail "allow the user tsetcd to write to $directory"
  fi
fi
if [ -f $installed ] && ! cmp -s $settings $installed; then
  cp -p $installed $installed.before
  echo "The previous settings are in $installed.before."
fi
put $settings $installed
sed "s|^ExecStart=[^ ]*|ExecStart=$program|" $unit >/etc/systemd/system/$unit
systemctl daemon-reload
systemctl enable $unit
# A member is not ready until a majority runs, so do not wait for it.
systemctl restart --no-block $unit
echo "$unit is starting. Its log: journalctl -u $unit"
