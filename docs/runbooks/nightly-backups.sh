#!/usr/bin/env bash
# Rehearses nightly-backups.md: several backup runs, one with a member down and one with all members down.
. "$(dirname "$0")/lib.sh"

step 'a cluster with data'
place a b c
start_all a b c
etcdctl put config/a 1 >/dev/null

step 'a first backup'
BACKUPS=$work/backups
typed 'backup run'
kept() { find "$BACKUPS" -name '*.db' | wc -l; }
[ "$(kept)" -eq 1 ] || fail 'no backup'
first=$(find "$BACKUPS" -name '*.db')

step 'the cron job takes a backup, and has nothing to mail'
job=$(block '30 2 * * *' | tail -n 1 | cut -d ' ' -f 6-)
mail=$(env -i PATH="$PATH" BACKUPS="$BACKUPS" ETCDCTL_ENDPOINTS="$ETCDCTL_ENDPOINTS" sh -c "$job" 2>&1 || true)
[ -z "$mail" ] || fail "cron would mail: $mail"
first=$(find "$BACKUPS" -name '*.db' ! -path "$first")
[ -n "$first" ] || fail 'the cron job took no backup'

step 'a new backup replaces the old one, even while a member is down'
touch "$BACKUPS/notes"
stop a KILL
typed 'backup run'
# Around midnight both backups are kept, one for each day.
[ ! -e "$first" ] || [ "$(kept)" -eq 2 ] || fail 'the old one is still there'
[ -e "$BACKUPS/notes" ] || fail 'an unrelated file was removed'

step 'a failed run removes no backups'
before=$(kept)
stop b KILL
stop c KILL
if ETCDCTL_COMMAND_TIMEOUT=1s typed 'backup run' 2>"$work/mail"; then fail 'the failure was not reported'; fi
tail -n 1 "$work/mail"
[ "$(kept)" -eq "$before" ] || fail 'backups were removed without a new one'

step 'verify and restore the backup'
typed 'backup verify'
tsetcd backup restore --from "$BACKUPS" --data-dir "$work/restored"
echo 'backed up'
