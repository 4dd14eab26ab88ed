#!/usr/bin/env bash
# Rehearses quorum-loss.md: loses three of five members while clients write, forces a new cluster from the newest log, and adds a member.
. "$(dirname "$0")/lib.sh"

step 'a cluster with data'
place a b c d e f
start_all a b c d e
etcdctl put config/20 'value 20' >/dev/null
load

step 'three members are lost with their disks'
more() { [ "$(wc -l <"$work/written")" -gt "$1" ]; }
for name in c d e; do
  # Wait for a write between two losses. The last writes need all remaining members, so the survivors must have them.
  retry 'writes' more "$(wc -l <"$work/written")"
  stop "$name" KILL
  rm -rf "${work:?}/$name"
done
ETCDCTL_ENDPOINTS=$(endpoints a b)
if etcdctl put x y --command-timeout 2s 2>"$work/refusal"; then fail 'a write without quorum'; fi
tail -n 1 "$work/refusal"
at a want config/20 'value 20' --consistency s
typed 'endpoint status'

step 'rescue the member with the newest log'
stop load
stop a KILL
stop b KILL
best=
for name in a b; do
  mean "$name"
  typed '--dry-run' | tee "$work/look"
  # Term and index, to be compared as text.
  far=$(sed -nE "s/^  $name: log up to index ([0-9]+) of term ([0-9]+).*/\\2 \\1/p" "$work/look" | xargs printf '%020d %020d')
  [[ "$far" > "$best" ]] && best=$far newest=$name
done
mean "$newest"
typed '--yes'
start "$newest"
ETCDCTL_ENDPOINTS=$(endpoints "$newest")
healthy "$newest"
[ "$(etcdctl member list | wc -l)" -eq 1 ] || fail 'not a single-member cluster'
has_written "$newest" || fail 'acknowledged writes are lost'

step 'grow again'
tsetcd server --name f --data-dir "$work/f" --join "$ETCDCTL_ENDPOINTS" --listen-client-urls "${client[f]}" --listen-peer-urls "${peer[f]}" >>"$work/f.log" 2>&1 &
pid[f]=$!
voters() { [ "$(etcdctl member list | grep -c ', started, .*, false$')" = "$1" ]; }
retry 'two voters' voters 2
etcdctl put after/loss yes
retry 'every acknowledged write on f' has_written f
echo "$(wc -l <"$work/written") acknowledged writes, none lost"

step 'force a new cluster from the other survivor, by hand'
# The rescued cluster would notify it that it was removed.
stop f
stop "$newest"
[ "$newest" = a ] && mean b || mean a
typed 'cp -a'
serve 'force-new-cluster' --initial-cluster "$(cluster "$NAME")"
ETCDCTL_ENDPOINTS=$ONE
healthy "$NAME"
want config/20 'value 20'
# Restart without the flag, which would remove any members added in the meantime.
stop "$NAME"
start "$NAME"
healthy "$NAME"
echo 'recovered'
