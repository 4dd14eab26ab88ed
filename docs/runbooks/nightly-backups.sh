#!/usr/bin/env bash
# Rehearses nightly-backups.md: backups of several nights, one of them with a member away, one with no member at all.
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

step 'the old one goes when there is a new one, also while a member is away'
touch "$BACKUPS/notes"
stop a KILL
typed 'backup run'
# Around midnight both stay, each for its day.
[ ! -e "$first" ] || [ "$(kept)" -eq 2 ] || fail 'the old one is still there'
[ -e "$BACKUPS/notes" ] || fail 'what is no backup went'

step 'a night without a cluster costs nothing'
before=$(kept)
stop b KILL
stop c KILL
if ETCDCTL_COMMAND_TIMEOUT=1s typed 'backup run' 2>"$work/mail"; then fail 'nobody was told'; fi
tail -n 1 "$work/mail"
[ "$(kept)" -eq "$before" ] || fail 'backups were removed without a new one'

step 'it can be read and restored'
typed 'backup verify'
tsetcd backup restore --from "$BACKUPS" --data-dir "$work/restored"
echo 'backed up'
