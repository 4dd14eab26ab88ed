#!/bin/sh
# Adds the context, creates the users and enables authentication. Run it once all members are installed.
# Run it again after you add or delete a member's directory: it updates every list of members in these directories.
# With --add-members, it first adds the members that have a directory but are not in the cluster, two at a time, and
# updates the peer URL of a member that runs at the new address in its directory. It never removes a member,
# and leaves authentication as it is.
set -eu
cd -P "$(dirname "$0")"
context='@CONTEXT@'
fail() { echo "setup.sh: $*" >&2; exit 1; }
ask() { tsetcd cluster init --dir="${PWD%/*}/" --script-task "$1"; }
# These variables would override the context, and may belong to another cluster.
for variable in $(env | sed -n 's/^\(ETCDCTL_[A-Z_]*\)=.*/\1/p') TSETCD_CONTEXT; do unset "$variable"; done

ask list >/dev/null 2>&1 || fail 'this script needs tsetcd 0.3.1 or later on this machine'
add_members=''
for option in "$@"; do
  case $option in
    --add-members) add_members=yes ;;
    *) echo "Warning: $option is ignored; the only option is --add-members." >&2 ;;
  esac
done
[ -z "$add_members" ] || ask list | grep -q add-members || fail '--add-members needs tsetcd 0.8.0 or later on this machine'
endpoints=$(ask endpoints)

set -- --endpoints "$endpoints" --cacert pki/ca.crt --cert pki/root.crt --key pki/root.key
if saved=$(tsetcd context show "$context" 2>/dev/null); then
  case $saved in
    *"--cacert=$PWD/pki/ca.crt"*) ;;
    *) fail "the context $context belongs to another directory: remove it, or change the name in this script" ;;
  esac
  case $saved in *--protected*) set -- "$@" --protected ;; esac
fi
tsetcd context add "$context" "$@"
export TSETCD_CONTEXT="$context"

[ -z "$add_members" ] || ask add-members

echo 'Waiting for all members…'
deadline=$(($(date +%s) + 120))
until status=$(tsetcd endpoint health 2>&1 && tsetcd auth status 2>&1); do
  [ "$(date +%s)" -lt $deadline ] || fail "$status
Check each machine with journalctl -u tsetcd, delete the directories of removed members, and run this script again."
  sleep 1
done

if ! echo "$status" | grep -q 'Authentication Status: false'; then
  :
elif [ -n "$add_members" ]; then
  echo 'Warning: authentication is off. To enable it, run this script without --add-members.' >&2
else
  for user in root backup app; do tsetcd user list | grep -qx $user || tsetcd user add $user --no-password; done
  tsetcd role list | grep -qx app || tsetcd role add app
  tsetcd role grant-permission app readwrite app/ --prefix
  tsetcd user grant-role app app
  tsetcd user grant-role backup root
  tsetcd user grant-role root root
  tsetcd auth enable
fi

# The cluster exists now. A member that is installed again must join it, and never bootstrap another.
ask record-members
echo "The context $context has the endpoints $endpoints."
