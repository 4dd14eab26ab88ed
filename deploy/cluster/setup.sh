#!/bin/sh
# Adds the context, creates the users and enables authentication. Run it once all members are installed.
# Run it again after you add or delete a member's directory: it updates every list of members in these directories.
# With --add-members [NAME...], it first updates the peer URL of a member that runs at the new address in its directory,
# and adds the named members, two at a time. Without names, it adds the new directories or, if there are none, all.
# It never removes a member, and leaves authentication as it is. With --dry-run, it only prints that plan.
set -eu
cd -P "$(dirname "$0")"
context='@CONTEXT@'
fail() { echo "setup.sh: $*" >&2; exit 1; }
ask() { tsetcd cluster init --dir="${PWD%/*}/" --script-task "$@"; }
# These variables would override the context, and may belong to another cluster.
for variable in $(env | sed -n 's/^\(ETCDCTL_[A-Z_]*\)=.*/\1/p') TSETCD_CONTEXT; do unset "$variable"; done

ask list >/dev/null 2>&1 || fail 'this script needs tsetcd on this machine'
add_members='' dry_run='' names='' skipped=''
for option in "$@"; do [ "$option" != --add-members ] || add_members=yes; done
for option in "$@"; do
  case $add_members:$option in
    yes:--add-members) ;;
    yes:--dry-run) dry_run=yes ;;
    yes:-* | yes: | yes:*[[:space:]]*) fail "unknown option '$option'; the usage is: setup.sh [--add-members [NAME...] [--dry-run]]" ;;
    yes:*) names="$names $option" ;;
    :--dry-run) fail '--dry-run needs --add-members' ;;
    *) echo "Warning: $option is ignored without --add-members." >&2 ;;
  esac
done
endpoints=$(ask endpoints)

# The lists of names and settings are split into words, but are not patterns.
set -f
set -- --cacert pki/ca.crt --cert pki/root.crt --key pki/root.key
protected=''
if saved=$(tsetcd context show "$context" 2>/dev/null); then
  case $saved in
    *"--cacert=$PWD/pki/ca.crt"*) ;;
    *) fail "the context $context belongs to another directory: remove it, or change the name in this script" ;;
  esac
  case $saved in *--protected*) protected=yes ;; esac
  for setting in $(echo "$saved" | grep -E '^--([a-z]+-timeout|keepalive-time|max-[a-z]+-bytes)='); do set -- "$@" "$setting"; done
fi
# shellcheck disable=SC2086
if [ -n "$dry_run" ]; then
  ask plan-members $names --endpoints "$endpoints" "$@"
  exit
fi
[ -z "$protected" ] || set -- "$@" --protected
tsetcd context add "$context" --endpoints "$endpoints" "$@"
export TSETCD_CONTEXT="$context"

# shellcheck disable=SC2086
if [ -n "$add_members" ]; then
  skipped=$(ask add-named-members $names)
  endpoints=$(ask endpoints $skipped)
  [ -z "$skipped" ] || tsetcd context add "$context" --endpoints "$endpoints" "$@"
fi

echo 'Waiting for all members…'
status=$(tsetcd endpoint health --wait 2m 2>&1 && tsetcd auth status 2>&1) || fail "$status
Check each machine with journalctl -u tsetcd, delete the directories of removed members, and run this script again."

if ! echo "$status" | grep -q 'Authentication Status: false'; then
  :
elif [ -n "$add_members" ]; then
  echo 'Warning: authentication is off. To enable it, run this script without --add-members.' >&2
else
  for user in root backup app; do tsetcd user add $user --no-password --if-absent; done
  for role in root app; do tsetcd role add $role --if-absent; done
  tsetcd role grant-permission app readwrite app/ --prefix
  tsetcd user grant-role app app
  tsetcd user grant-role backup root
  tsetcd user grant-role root root
  tsetcd auth enable
fi

# The cluster exists now. A member that is installed again must join it, and never bootstrap another.
# shellcheck disable=SC2086
ask record-members $skipped
echo "The context $context has the endpoints $endpoints."
