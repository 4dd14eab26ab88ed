# Helpers for the rehearsal scripts. Members listen on free local ports, and keep their data in a temporary directory that is removed on exit.
# A script reads its commands from the runbook page, and fails unless it has run every code block of that page.
# The scripts use whichever `etcd`, `etcdctl` and `etcdutl` are in the PATH, and otherwise tsetcd.
# shellcheck shell=bash disable=SC2034
set -euo pipefail

# macOS has bash 3.2, which lacks associative arrays. Homebrew installs a newer one in one of these places.
if [ "${BASH_VERSINFO[0]}" -lt 4 ]; then
  for newer in /opt/homebrew/bin/bash /usr/local/bin/bash; do
    if [ -x "$newer" ] && [ "$newer" != "$BASH" ]; then exec "$newer" "$0" "$@"; fi
  done
  echo 'the runbook scripts need bash 4 or newer; on macOS: brew install bash' >&2
  exit 1
fi

work=$(mktemp -d "${TMPDIR:-/tmp}/runbook.XXXXXX")
server=(etcd)
scheme=http
# The host in advertised URLs. Members listen on 127.0.0.1.
advertised_host=127.0.0.1
# Flags that every member gets.
common=()
declare -A client peer pid
page=$(cd "$(dirname "$0")" && pwd)/$(basename "$0" .sh).md
# A rehearsal must never reach a real cluster through the caller's settings.
unset "${!ETCDCTL_@}" TSETCD_CONTEXT
export ETCDCTL_ENDPOINTS XDG_CONFIG_HOME=$work/config XDG_CACHE_HOME=$work/cache
mkdir "$work/bin"
for name in etcd etcdctl etcdutl; do ln -s "$(command -v tsetcd)" "$work/bin/$name"; done
PATH=$PATH:$work/bin

finish() {
  local status=$?
  trap - EXIT
  local n
  [ "$status" -ne 0 ] || while read -r page; do
    for n in $(blocks | cut -f 1 | uniq); do
      grep -qxF "$page $n" "$work/typed" || { echo "code block $n of $page was not run" >&2; status=1; }
    done
  done < <({ echo "$page"; sed 's/ [0-9]*$//' "$work/typed"; } | sort -u)
  if [ "$status" -ne 0 ]; then
    for log in "$work"/*.log; do [ -f "$log" ] && { echo "--- $log"; tail -n 15 "$log"; }; done >&2
  fi
  # Members, and whatever else the script left in the background.
  local job
  for job in $(jobs -p); do
    disown "$job" 2>/dev/null || true
    kill -KILL "$job" 2>/dev/null || true
  done
  rm -rf "$work"
  exit "$status"
}
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

step() { printf '\n== %s\n' "$*"; }

fail() {
  echo "$*" >&2
  exit 1
}

# blocks: prints the page's code blocks, each line prefixed with the number of its block.
blocks() {
  awk '/^    / && (code || blank) {
    if (!code) { code = 1; n++; match($0, /^ +/); indent = RLENGTH }
    printf "%d\t%s\n", n, substr($0, indent + 1); blank = 0; next
  } { code = 0; blank = $0 == "" }' "$page"
}

# block TEXT: prints the first block that contains TEXT.
block() {
  local n
  n=$(blocks | grep -F -e "$1" | head -n 1 | cut -f 1)
  [ -n "$n" ] || fail "$page has no block with '$1'"
  echo "$page $n" >>"$work/typed"
  blocks | sed -n "s/^$n"$'\t//p'
}

# typed TEXT: runs the block that contains TEXT.
typed() {
  local code
  code=$(block "$1")
  sed 's/^/  $ /' <<<"$code"
  eval "$code"
}

# serve TEXT [FLAG…]: runs the block that starts the current member, in the background; its log is $work/NAME.log.
serve() {
  local code
  code=$(block "$1")
  shift
  sed 's/^/  $ /' <<<"$code"
  eval "exec $code" '"${common[@]}" "$@"' >>"$work/$NAME.log" 2>&1 &
  pid[$NAME]=$!
}

# mean NAME [FLAG…]: makes this the current member, by setting the variables that the pages use.
mean() {
  NAME=$1 ONE=${client[$1]} PEER=${peer[$1]} DIR=$work/$1
  FLAGS="--name $NAME --data-dir $DIR --listen-client-urls $(listen_url "$ONE") --advertise-client-urls $ONE --listen-peer-urls $(listen_url "$PEER") --initial-advertise-peer-urls $PEER ${common[*]} ${*:2}"
}

# use_host_names: makes `place` use a host name. This one resolves everywhere, but unlike `localhost` it is no valid listen address.
use_host_names() { advertised_host=LOCALHOST; }

# listen_url URL: where the member with this advertised URL listens.
listen_url() { echo "${1/$advertised_host/127.0.0.1}"; }

# bootstrap_flags NAME…: the flags with which `start_all` bootstraps these members, and which real members usually keep.
bootstrap_flags() { echo "--initial-cluster $(cluster "$@") --initial-cluster-state=new --initial-cluster-token ${token:-rehearsal}"; }

# Prints an unused port below the ephemeral port range.
free_port() {
  local p
  while :; do
    p=$((10000 + RANDOM % 20000))
    (exec 3<>"/dev/tcp/127.0.0.1/$p") 2>/dev/null || break
  done
  echo "$p"
}

# place NAME…: assigns a client URL and a peer URL to each member.
place() {
  local name
  for name in "$@"; do
    client[$name]=$scheme://$advertised_host:$(free_port)
    peer[$name]=$scheme://$advertised_host:$(free_port)
  done
}

# cluster NAME…: the value of --initial-cluster for these members.
cluster() {
  local name list=()
  for name in "$@"; do list+=("$name=${peer[$name]}"); done
  (
    IFS=,
    echo "${list[*]}"
  )
}

# endpoints NAME…: their client URLs, for etcdctl.
endpoints() {
  local name list=()
  for name in "$@"; do list+=("${client[$name]}"); done
  (
    IFS=,
    echo "${list[*]}"
  )
}

# start NAME [FLAG…]: starts a member in the background; its log is $work/NAME.log.
start() {
  local name=$1
  shift
  "${server[@]}" --name "$name" --data-dir "$work/$name" \
    --listen-client-urls "$(listen_url "${client[$name]}")" --advertise-client-urls "${client[$name]}" \
    --listen-peer-urls "$(listen_url "${peer[$name]}")" --initial-advertise-peer-urls "${peer[$name]}" \
    ${common[@]+"${common[@]}"} "$@" >>"$work/$name.log" 2>&1 &
  pid[$name]=$!
}

# start_all NAME…: bootstraps a cluster of these members, and waits until it serves.
start_all() {
  local name
  # shellcheck disable=SC2046
  for name in "$@"; do start "$name" $(bootstrap_flags "$@"); done
  export ETCDCTL_ENDPOINTS
  ETCDCTL_ENDPOINTS=$(endpoints "$@")
  for name in "$@"; do healthy "$name"; done
}

# stop NAME [SIGNAL]: stops a member and waits until it has exited.
stop() {
  kill "-${2:-TERM}" "${pid[$1]}"
  wait "${pid[$1]}" 2>/dev/null || true
  unset "pid[$1]"
}

# at NAME COMMAND…: runs the command against this member only. (etcdctl rejects --endpoints while ETCDCTL_ENDPOINTS is set.)
at() {
  local name=$1
  shift
  ETCDCTL_ENDPOINTS=${client[$name]} "$@"
}

# retry WHAT COMMAND…: repeats the command until it succeeds. After three minutes, shows its last output and fails.
retry() {
  local what=$1 end=$((SECONDS + 180))
  shift
  until "$@" >"$work/attempt" 2>&1; do
    [ "$SECONDS" -lt "$end" ] || { tail -n 5 "$work/attempt" >&2; fail "waited three minutes for $what"; }
    sleep 0.2
  done
}

# healthy NAME: waits until the member answers and knows a leader.
healthy() { at "$1" tsetcd endpoint health --wait 3m >/dev/null || fail "waited three minutes for $1 to be healthy"; }

# id_of NAME: the member id in hex, as `etcdctl member` expects it.
id_of() { etcdctl member list | awk -F ', ' -v name="$1" '$3 == name { print $1 }'; }

# want KEY VALUE [FLAG…]: fails unless the key has that value.
want() {
  local key=$1 value=$2 seen
  shift 2
  seen=$(tsetcd get "$key" --print-value-only "$@")
  [ "$seen" = "$value" ] || fail "$key is '$seen' instead of '$value'"
}

# load: starts writing keys in the background, through the current endpoints; acknowledged keys are listed in $work/written.
load() {
  : >"$work/written"
  (
    n=0
    while :; do
      if tsetcd put "load/$n" x >/dev/null 2>&1; then echo "load/$n" >>"$work/written"; fi
      n=$((n + 1))
      sleep 1
    done
  ) &
  pid[load]=$!
}

# loaded NAME…: stops the load, and checks that these members have every acknowledged write.
loaded() {
  local name
  stop load
  [ -s "$work/written" ] || fail 'nothing was written'
  for name in "$@"; do retry "every acknowledged write on $name" has_written "$name"; done
  echo "$(wc -l <"$work/written") acknowledged writes, none lost"
}

has_written() {
  at "$1" etcdctl get load/ --prefix --keys-only --consistency s | grep . | sort >"$work/seen"
  [ -z "$(sort "$work/written" | comm -23 - "$work/seen")" ]
}
