#!/usr/bin/env bash
# Deploys a configuration file as one revision, runs a check, and rolls the prefix back if the check fails.
#
#     deploy.sh shop/ application.yml curl -fsS --retry 5 http://localhost:8080/health
#
# ETCDCTL_ENDPOINTS or a context selects the cluster. MAX_DELETES (default: 5) guards against a truncated file.
set -euo pipefail

if [[ $# -lt 3 || $1 != ?*/ ]]; then
  echo "usage: $0 PREFIX/ FILE CHECK-COMMAND [ARGUMENT...]" >&2
  exit 2
fi

# Run again under a lock, so that a rollback cannot undo somebody else's deployment.
[[ ${ETCD_LOCK_KEY-} == locks/deploy/* ]] ||
  exec tsetcd lock locks/deploy --timeout 10m --on-lost stop -- "$BASH" "$0" "$@"

prefix=$1 file=$2
shift 2

# Name the current context, so that a later `context use` cannot redirect the rollback. If the lock was taken in another
# context, name none, so that `apply` refuses.
if [[ -z ${ETCDCTL_ENDPOINTS-}${ETCDCTL_DISCOVERY_SRV-}${ETCDCTL_CONTEXT-}${TSETCD_CONTEXT-} ]]; then
  context=$(tsetcd context list -w simple | awk '$1 == "*" { print $2 }')
  [[ -z $context || $context != "${TSETCD_PARENT_CONTEXT:-$context}" ]] || export TSETCD_CONTEXT=$context
fi

result=$(tsetcd apply -f "$file" --flatten --to "$prefix" --prune "$prefix" --max-deletes "${MAX_DELETES:-5}" --atomic --yes -w json)
echo "$result"

# Without a revision, the file was already deployed.
before=
if [[ $result =~ \"revision\":([0-9]+) ]]; then
  before=$((BASH_REMATCH[1] - 1))
  # If this script is stopped, it may no longer hold the lock. The decision is then the operator's.
  printf 'To undo this deployment: '
  for name in TSETCD_CONTEXT ETCDCTL_{CONTEXT,ENDPOINTS,DISCOVERY_SRV,NAMESPACE,CACERT,CERT,KEY}; do
    [[ -z ${!name+set} ]] || printf '%s=%q ' "$name" "${!name}"
  done
  printf 'tsetcd rollback %q --to %s\n' "$prefix" "$before"
fi

if ! "$@"; then
  if [[ -z $before ]]; then
    echo "The check failed. This run has changed no key, so nothing is rolled back." >&2
    exit 1
  fi
  echo "The check failed. Rolling $prefix back to revision $before." >&2
  tsetcd rollback "$prefix" --to "$before" --yes
  exit 1
fi
echo "Deployed $file to $prefix"
