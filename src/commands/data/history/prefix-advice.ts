/** Advice for `history` and `undelete` of a name that has no history, because it is really a prefix. */
import { KV } from '../../../api/gen/methods.ts';
import { pluralizeCount } from '../../../base/text/plural.ts';
import { formatPrefix } from '../../../base/text/prefix.ts';
import { bytesToArgument, quote } from '../../../base/text/quote.ts';
import { DeletionRuns, RevisionSummarizer, WriteTracker } from '../../../bulk/history/entries.ts';
import { forEachRetainedChange } from '../../../bulk/history/range-changes.ts';
import { etcdHistoryRevisionsMax } from '../../../bulk/key-history.ts';
import { appendSlash, endsInWord } from '../../../bulk/prefix-checks.ts';
import { formatFollowUpCommand } from '../../cli/connection/follow-up-command.ts';
import type { CommandInvocation } from '../../cli/invocation.ts';
import { prefixRange } from '../../kv/key-range.ts';
import { formatRevertCommand } from '../../kv/undo-command.ts';
import { findRpcErrorCause } from '../../../bulk/txn-splitter.ts';
import { WatchCanceledError } from '../../../client/errors.ts';
import { needsLeasedKeys } from './leased-undo.ts';

/** `app` probably means `app/`, and not also `apple`. */
export const guessPrefix = (name: Uint8Array): Uint8Array => (endsInWord(name) ? appendSlash(name) : name);

/** @param flags  for the suggested command, quoted for a shell */
export const advisePrefixHistory = (
  inv: CommandInvocation,
  prefix: Uint8Array,
  flags: readonly string[] = [],
): string =>
  `${quote(prefix)} is a prefix, not a key: \`${formatFollowUpCommand(inv, 'history', formatPrefix(bytesToArgument(prefix)), ['--prefix', ...flags])}\` shows its changes, and how to undo them`;

/** Returns undefined if nothing suggests that the name is a prefix. Reads only the newest revisions. */
export async function adviseIfPrefix(inv: CommandInvocation, name: Uint8Array): Promise<string | undefined> {
  const prefix = guessPrefix(name);
  const range = prefixRange(prefix);
  const deletions = new DeletionRuns();
  let isPrefix = bytesToArgument(name).endsWith('/');
  const writes = new WriteTracker();
  const revisions = new RevisionSummarizer((entry) => deletions.add(entry));
  let lastRevision = 0;
  try {
    const { count, header } = await inv.call(KV.range, { ...range, countOnly: true });
    // If keys remain, a rollback could revert wanted changes, so the user should see the history first.
    if (count > 0) return advisePrefixHistory(inv, prefix);
    const to = header?.revision ?? 0;
    const span = { from: Math.max(1, to - etcdHistoryRevisionsMax), to, timeoutMs: inv.commandTimeoutMs };
    await forEachRetainedChange(await inv.client(), range, span, (change) => {
      revisions.add(writes.annotate(change));
      isPrefix = true;
      lastRevision = change.kv.modRevision;
    });
  } catch (error) {
    // This is only advice, and the user may have permission for the one key alone.
    if (findRpcErrorCause(error) === undefined && !(error instanceof WatchCanceledError)) throw error;
    lastRevision = 0;
  }
  revisions.endRevision();
  const run = deletions.largest;
  if (run?.to !== lastRevision) return isPrefix ? advisePrefixHistory(inv, prefix) : undefined;
  const hasLeases = await needsLeasedKeys(inv, range, run);
  const rollback = formatRevertCommand(inv, { prefixes: [prefix], hasLeases }, { first: run.from, last: run.to });
  return `${advisePrefixHistory(inv, prefix)}. To restore the last ${pluralizeCount(run.keys, 'deleted key')}: \`${rollback}\``;
}
