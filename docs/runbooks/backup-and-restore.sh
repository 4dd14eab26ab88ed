#!/usr/bin/env bash
# Rehearses backup-and-restore.md: takes a snapshot, loses all three members, and restores three new ones.
. "$(dirname "$0")/lib.sh"

step 'a cluster with data'
place a b c
start_all a b c
for i in $(seq 20); do etcdctl put "config/$i" "value $i" >/dev/null; done
revision=$(etcdctl get config/20 -w json | sed 's/.*"revision":\([0-9]*\).*/\1/')

step 'back up'
cd "$work"
mean a
typed 'snapshot save'
BACKUPS=$work/backups
typed 'backup run'

step 'the cron job takes a backup, and has nothing to mail'
first=$(find "$BACKUPS" -name '*.db')
job=$(block '30 2 * * *' | tail -n 1 | cut -d ' ' -f 6-)
mail=$(env -i PATH="$PATH" BACKUPS="$BACKUPS" ETCDCTL_ENDPOINTS="$ETCDCTL_ENDPOINTS" sh -c "$job" 2>&1 || true)
[ -z "$mail" ] || fail "cron would mail: $mail"
[ -n "$(find "$BACKUPS" -name '*.db' ! -path "$first")" ] || fail 'the cron job took no backup'
etcdctl put after/backup lost >/dev/null

step 'a truncated backup is rejected'
head -c $(($(wc -c <"$work/backup.db") - 100)) "$work/backup.db" >"$work/short.db"
if etcdutl snapshot restore "$work/short.db" --data-dir "$work/never" 2>"$work/refusal"; then fail 'a short file was restored'; fi
tail -n 1 "$work/refusal"

step 'kill all members'
for name in a b c; do stop "$name" KILL; done
if ETCDCTL_COMMAND_TIMEOUT=1s typed 'backup run'; then fail 'a backup without members succeeded'; fi

step 'restore on every member, from the same file'
typed 'backup fetch'
CLUSTER=$(cluster a b c)
TOKEN=restored
for name in a b c; do
  mean "$name"
  typed 'mv '
  typed 'snapshot restore'
done
for name in a b c; do
  mean "$name"
  serve 'server $FLAGS'
done
for name in a b c; do healthy "$name"; done

step 'check'
want config/1 'value 1'
want config/20 'value 20'
want after/backup ''
now=$(etcdctl put config/21 'value 21' -w json | sed 's/.*"revision":\([0-9]*\).*/\1/')
[ "$now" -gt "$((revision + 1000000000))" ] || fail "revision $now after $revision: clients that cache would miss changes"
[ "$(etcdctl endpoint hashkv --cluster -w json | grep -o '"hash":[0-9]*' | sort -u | wc -l)" -eq 1 ] || fail 'members differ'
typed 'endpoint hashkv'

step 'restore from a copy of the store'
mean a
stop a KILL
typed 'cp -r'
[ -d "$DIR.new/member/snap" ] || fail 'the copy was not restored'
echo 'restored'
