#!/usr/bin/env bash
# Runs a command for one member at a time, the leader last. Stops as soon as the command fails or a member stays
# unhealthy, so that it never takes a second member down. The command gets MEMBER_NAME and MEMBER_URL, and must not
# return before the member has stopped.
#
#     rolling-maintenance.sh sh -c 'ssh "$MEMBER_NAME" sudo systemctl restart tsetcd'
#     rolling-maintenance.sh sh -c 'tsetcd defrag --endpoints "$MEMBER_URL"'
#
# ETCDCTL_ENDPOINTS or a context selects the cluster. A member has WAIT_SECONDS (default: 120) to recover.
set -euo pipefail

fail() {
  echo "$*" >&2
  exit 1
}

wait_until_healthy() {
  local deadline=$((SECONDS + ${WAIT_SECONDS:-120})) limit=0 report
  until report=$(tsetcd endpoint health --endpoints "$all" --wait "${limit}s" 2>&1); do
    # Members that only lack space still form a quorum, and the maintenance may be what raises their quota.
    [[ $(grep -cE 'Active Alarm\(s\): (NOSPACE ?)+$' <<<"$report") != "${#urls[@]}" ]] || return 0
    ((SECONDS < deadline)) || fail "$report"$'\n'"Stopped $1: the cluster is not healthy."
    # --wait does not accept that alarm, so it gets all the time only if there is none.
    if [[ $report == *NOSPACE* ]]; then limit=1; else limit=$((deadline - SECONDS)); fi
  done
}

leader() { tsetcd endpoint status --endpoints "$all" -w csv | awk -F, '$9 == "true" { print $NF }'; }

(($# > 0)) || fail "usage: $0 COMMAND [ARGUMENT...]"

names=() urls=()
members=$(tsetcd member list -w simple)
while IFS='|' read -r id state name _ client_urls is_learner; do
  [[ $state == started && $is_learner == false ]] || fail "Member $id is still joining: promote or remove it first."
  names+=("$name") urls+=("${client_urls%%,*}")
done <<<"${members//, /|}"
((${#names[@]} >= 3)) || fail "With fewer than three members, stopping one stops all writes."

# The lock must survive each restart, so it needs the addresses of all members.
all=$(IFS=, && echo "${urls[*]}")

# --endpoints bypasses the current context. So turn the context's certificates and login into variables.
context=${ETCDCTL_CONTEXT:-${TSETCD_CONTEXT-}}
[[ -n $context${ETCDCTL_ENDPOINTS-}${ETCDCTL_DISCOVERY_SRV-} ]] ||
  context=$(tsetcd context list -w simple | awk '$1 == "*" { print $2 }')
if [[ -n $context ]]; then
  while read -r setting; do
    variable=ETCDCTL$(cut -c 2- <<<"${setting%%=*}" | tr '[:lower:]-' '[:upper:]_')
    [[ -n ${!variable-} ]] || export "$variable=${setting#*=}"
  done < <(tsetcd context show "$context" -w simple 2>/dev/null | grep -Ev '^--(endpoints|discovery-srv|protected)')
fi
selection=("ETCDCTL_ENDPOINTS=$all")
[[ -n ${ETCDCTL_ENDPOINTS-}${ETCDCTL_DISCOVERY_SRV-} || -z $context ]] || selection=("TSETCD_CONTEXT=$context")
unset ETCDCTL_ENDPOINTS ETCDCTL_DISCOVERY_SRV ETCDCTL_CONTEXT TSETCD_CONTEXT

if [[ ${ETCD_LOCK_KEY-} != locks/maintenance/* ]]; then
  [[ $(tsetcd alarm list --endpoints "$all") == *NOSPACE* ]] ||
    exec tsetcd lock locks/maintenance --endpoints "$all" --try --ttl 60 --on-lost stop -- env "${selection[@]}" "$BASH" "$0" "$@"
  holders=$(tsetcd locks locks/maintenance/ --endpoints "$all")
  [[ -z $holders ]] || fail "Another maintenance is running: $holders"
  echo "The cluster has no space left for a lock. Make sure that nobody else maintains it." >&2
fi

# The command gets ETCDCTL_ENDPOINTS, which conflicts with --endpoints. These wrappers unset it for a call with that flag.
wrappers=$(mktemp -d)
trap 'rm -rf "$wrappers"' EXIT
for name in tsetcd etcdctl; do
  program=$(type -P "$name") || continue
  cat >"$wrappers/$name" <<WRAPPER
#!$BASH
for word; do
  case \$word in --) break ;; --endpoints | --endpoints=*) unset ETCDCTL_ENDPOINTS ;; esac
done
exec $(printf %q "$program") "\$@"
WRAPPER
  chmod +x "$wrappers/$name"
done

wait_until_healthy "before the first member"
i=$(printf '%s\n' "${names[@]}" | awk -v name="$(leader)" '$0 == name { print NR - 1; exit }')
for _ in "${names[@]}"; do
  i=$(((i + 1) % ${#names[@]}))
  [[ $(leader) != "${names[i]}" ]] || tsetcd move-leader "${names[(i + 1) % ${#names[@]}]}" --endpoints "$all"
  echo "Maintaining ${names[i]}"
  PATH=$wrappers:$PATH ETCDCTL_ENDPOINTS=$all MEMBER_NAME=${names[i]} MEMBER_URL=${urls[i]} "$@" ||
    fail "Stopped at ${names[i]}: the command failed."
  wait_until_healthy "after ${names[i]}"
done
echo "Maintained ${#names[@]} members"
