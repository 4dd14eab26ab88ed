#!/usr/bin/env bash
# Reviews a configuration file, deploys it as one revision, runs a check, and reverts that revision if the check fails.
#
#     deploy.sh --review shop/ application.yml
#     IF_PLAN=ID deploy.sh shop/ application.yml curl -fsS --retry 5 http://localhost:8080/health
#
# The review prints the old and new values, and the ID. Without IF_PLAN, the file is deployed unreviewed.
# ETCDCTL_ENDPOINTS or a context selects the cluster. MAX_DELETES (default: 5) guards against a truncated file.
# EXCEPT_PREFIX names a part of the prefix that belongs to another owner, such as shop/canary/.
set -euo pipefail

review=
if [[ ${1-} == --review && $# -eq 3 ]]; then
  review=yes
  shift
fi
if [[ ($# -lt 3 && -z $review) || $1 != ?*/ ]]; then
  echo "usage: $0 --review PREFIX/ FILE, or $0 PREFIX/ FILE CHECK-COMMAND [ARGUMENT...]" >&2
  exit 2
fi
prefix=$1 file=$2
owned=(-f "$file" --flatten --to "$prefix" --prune "$prefix" ${EXCEPT_PREFIX+--except "$EXCEPT_PREFIX"})

# 1. Review.
[[ -z $review ]] || exec tsetcd apply "${owned[@]}" --dry-run --show-values

# Run again under a lock, so that no other deployment changes what the check sees.
[[ ${ETCD_LOCK_KEY-} == locks/deploy/* ]] ||
  exec tsetcd lock locks/deploy --timeout 10m --on-lost stop -- "$BASH" "$0" "$@"

shift 2

# Name the current context, so that a later `context use` cannot redirect the rollback. If the lock was taken in another
# context, name none, so that `apply` refuses.
if [[ -z ${ETCDCTL_ENDPOINTS-}${ETCDCTL_DISCOVERY_SRV-}${ETCDCTL_CONTEXT-}${TSETCD_CONTEXT-} ]]; then
  context=$(tsetcd context list -w simple | awk '$1 == "*" { print $2 }')
  [[ -z $context || $context != "${TSETCD_PARENT_CONTEXT:-$context}" ]] || export TSETCD_CONTEXT=$context
fi

# 2. Deploy.
result=$(tsetcd apply "${owned[@]}" ${IF_PLAN+--if-plan "$IF_PLAN"} --max-deletes "${MAX_DELETES:-5}" --atomic --yes -w json)
echo "$result"

# Without a revision, the file was already deployed.
revision=
if [[ $result =~ \"revision\":([0-9]+) ]]; then
  revision=${BASH_REMATCH[1]}
  # If this script is stopped, it may no longer hold the lock. The decision is then the operator's.
  printf 'To undo this deployment: '
  for name in TSETCD_CONTEXT ETCDCTL_{CONTEXT,ENDPOINTS,DISCOVERY_SRV,NAMESPACE,CACERT,CERT,KEY}; do
    [[ -z ${!name+set} ]] || printf '%s=%q ' "$name" "${!name}"
  done
  printf 'tsetcd rollback %q --revert %s\n' "$prefix" "$revision"
fi

# 3. Check.
if ! "$@"; then
  if [[ -z $revision ]]; then
    echo "The check failed. This run has changed no key, so nothing is rolled back." >&2
    exit 1
  fi
  # 4. Undo. Other clients' changes stay.
  echo "The check failed. Reverting revision $revision of $prefix." >&2
  tsetcd rollback "$prefix" --revert "$revision" --yes
  exit 1
fi
echo "Deployed $file to $prefix"
