#!/usr/bin/env bash
# Runs a command for one member at a time, the leader last. Stops as soon as the command fails or a member stays
# unhealthy, so that it never takes a second member down. The command gets MEMBER_NAME and MEMBER_URL, and must not
# return before the member has stopped.
#
#     rolling-maintenance.sh sh -c 'ssh "$MEMBER_NAME" sudo systemctl restart tsetcd'
#
# ETCDCTL_ENDPOINTS or an exported TSETCD_CONTEXT selects the cluster. A member has WAIT_SECONDS (default: 120) to recover.
set -euo pipefail

fail() {
  echo "$*" >&2
  exit 1
}

wait_until_healthy() {
  local deadline=$((SECONDS + ${WAIT_SECONDS:-120})) report
  until report=$(tsetcd endpoint health 2>&1); do
    ((SECONDS < deadline)) || fail "$report"$'\n'"Stopped $1: the cluster is not healthy."
    sleep 1
  done
}

is_leader() {
  ETCDCTL_ENDPOINTS=$1 tsetcd endpoint status -w fields |
    awk '$1 == "\"MemberID\"" { id = $3 "" } $1 == "\"Leader\"" { leader = $3 "" } END { exit id == "" || id != leader }'
}

(($# > 0)) || fail "usage: $0 COMMAND [ARGUMENT...]"

ids=() names=() urls=()
members=$(tsetcd member list -w simple)
while IFS='|' read -r id state name _ client_urls is_learner; do
  [[ $state == started && $is_learner == false ]] || fail "Member $id is still joining: promote or remove it first."
  ids+=("$id") names+=("$name") urls+=("${client_urls%%,*}")
done <<<"${members//, /|}"
((${#ids[@]} >= 3)) || fail "With fewer than three members, stopping one stops all writes."

# The lock must survive each restart, so it needs the addresses of all members.
ETCDCTL_ENDPOINTS=$(IFS=, && echo "${urls[*]}")
export ETCDCTL_ENDPOINTS
[[ ${ETCD_LOCK_KEY-} == locks/maintenance/* ]] ||
  exec tsetcd lock locks/maintenance --try --ttl 60 --on-lost stop -- "$BASH" "$0" "$@"

wait_until_healthy "before the first member"
order=()
for i in "${!ids[@]}"; do
  if is_leader "${urls[i]}"; then order+=("$i"); else order=("$i" ${order[@]+"${order[@]}"}); fi
done

for i in "${order[@]}"; do
  if is_leader "${urls[i]}"; then tsetcd move-leader "${ids[(i + 1) % ${#ids[@]}]}"; fi
  echo "Maintaining ${names[i]}"
  MEMBER_NAME=${names[i]} MEMBER_URL=${urls[i]} "$@" || fail "Stopped at ${names[i]}: the command failed."
  wait_until_healthy "after ${names[i]}"
done
echo "Maintained ${#ids[@]} members"
