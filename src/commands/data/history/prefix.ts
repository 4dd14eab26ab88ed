/** `history PREFIX --prefix`, from the cluster or from backups. */
import { KV } from '../../../api/gen/methods.ts';
import { hasPrefix, keyAfter } from '../../../base/bytes.ts';
import { pluralizeCount } from '../../../base/text/plural.ts';
import type { HistoryEntry } from '../../../bulk/history/entries.ts';
import { EntryBuffer } from '../../../bulk/history/entry-buffer.ts';
import { forEachRetainedChange } from '../../../bulk/history/range-changes.ts';
import { etcdHistoryRevisionsMax, isHistoryCostly } from '../../../bulk/key-history.ts';
import type { CommandInvocation } from '../../cli/invocation.ts';
import { startProgressIndicator } from '../../cli/terminal/progress.ts';
import { prefixRange } from '../../kv/key-range.ts';
import { RevisionInfoFetcher } from '../../kv/revision-info.ts';
import { writeStderr } from '../../process/output.ts';
import type { HistoryFlags } from './flags.ts';
import { replacedLeasedKey } from './leased-undo.ts';
import { createEntryPrinter, type EntryPrinter } from './prefix-printer.ts';
import { findHistoryStart, isSince, parseSince } from './start.ts';

/** With `--limit`, this many of the newest revisions are read first, then `windowGrowth` times more, and so on. */
const windowRevisionsMin = 250;
const windowGrowth = 8;
/** A member sends nothing while it searches millions of other changes. Applies without `--command-timeout`, ms. */
const searchMs = 60_000;

interface PrefixHistory {
  readonly inv: CommandInvocation<HistoryFlags>;
  readonly prefix: Uint8Array;
  readonly printer: EntryPrinter;
  readonly buffer: EntryBuffer;
}

export async function printPrefixHistory(inv: CommandInvocation<HistoryFlags>, prefix: Uint8Array): Promise<void> {
  const { flags } = inv;
  const printer = createEntryPrinter(inv, await inv.printer(), prefix);
  const buffer = new EntryBuffer({
    onlyDeletions: flags.bool('deletions'),
    summarizes: printer.summarizes,
    limit: Math.max(0, flags.int('limit')),
  });
  const history = { inv, prefix, printer, buffer };
  await (flags.given('from') ? printFromBackups(history) : printFromCluster(history));
  await printer.end();
}

async function printFromBackups({ inv, prefix, printer, buffer }: PrefixHistory): Promise<void> {
  const { forEachBackupChange } = await import('../../backup/backup-key-history.ts');
  const { namespace, flags } = inv;
  const stored = Buffer.concat([namespace, prefix]);
  const [from, to] = [flags.int('from-rev'), flags.int('to-rev') || Infinity];
  let last: HistoryEntry | undefined;
  const absentAt = await forEachBackupChange(inv, {
    matches: (key) => key.length > namespace.length && hasPrefix(key, stored),
    sinceMs: parseSince(inv),
    visit(change) {
      const { kv } = (last = change);
      if (kv.modRevision < from || kv.modRevision > to) return;
      const key = kv.key.subarray(namespace.length);
      if (buffer.add({ ...change, kv: { ...kv, key } })) printer.print(buffer.take());
    },
  });
  printer.print(buffer.finish());
  if (last?.deleted === false && last.kv.modRevision <= absentAt)
    writeStderr(
      `the keys were deleted by revision ${absentAt}, but no backup has that change: find an earlier backup with \`backup list\`, and read it with \`backup show\`\n`,
    );
}

async function printFromCluster({ inv, prefix, printer, buffer }: PrefixHistory): Promise<void> {
  const { flags, commandTimeoutMs: timeoutMs } = inv;
  const client = await inv.client();
  const range = prefixRange(prefix);
  // Ask for the whole range, so that a missing permission gets the usual error and hint.
  const newest = (await inv.call(KV.range, { ...range, countOnly: true })).header?.revision ?? 0;
  const to = Math.min(flags.int('to-rev') || newest, newest);
  const start = await findHistoryStart(inv, range.key);
  const isCut =
    !flags.given('limit') && !flags.given('from-rev') && (await isHistoryCostly(client, range.key, to, timeoutMs));
  const first = Math.max(start.revision, isCut ? to - etcdHistoryRevisionsMax + 1 : 1);
  const meter = await startProgressIndicator(inv, 'history', (n) => pluralizeCount(Math.round(n), 'revision'), {
    waitsForCount: true,
  });
  let showsProgress = meter.shown;
  const times = new RevisionInfoFetcher(inv);
  const print = async (entries: readonly HistoryEntry[]): Promise<void> => {
    const keys = new Map(entries.map(({ kv }) => [kv.modRevision, kv.key]));
    const known = await times.lookUp((revision) => keys.get(revision) ?? range.key, [...keys.keys()]);
    for (const { kv, summary, counts } of entries) {
      // The undo of a mere deletion always includes leased keys.
      if (summary?.replaced === undefined || counts === undefined || summary.created + summary.changed === 0) continue;
      const replaced = {
        key: summary.replaced.lowest,
        rangeEnd: keyAfter(summary.replaced.highest),
        keys: summary.replaced.keys,
      };
      if (await replacedLeasedKey(inv, replaced, { from: kv.modRevision, to: kv.modRevision })) counts.hasLeases = true;
    }
    // From here on the output shows the progress, perhaps in a pager.
    showsProgress = false;
    meter.end();
    printer.print(
      entries
        .map((entry) => ({ ...entry, written: known.get(entry.kv.modRevision) }))
        .filter(({ written }) => isSince(start, written)),
    );
  };
  const silenceMs = flags.given('command-timeout') ? timeoutMs : searchMs;
  const read = (from: number): Promise<number> =>
    forEachRetainedChange(client, range, { from, to, timeoutMs: silenceMs }, (change) => {
      if (showsProgress) meter.update(change.kv.modRevision - from, to - from);
      return buffer.add(change) ? print(buffer.take()) : undefined;
    });
  const limit = flags.int('limit');
  try {
    for (let window = limit > 0 ? windowRevisionsMin : Infinity; ; window *= windowGrowth) {
      const compacted = await read(Math.max(first, to - window));
      const rest = buffer.finish();
      if (rest.length < limit && compacted === 0 && to - window > first) continue;
      await print(rest);
      if (compacted > 0 && (limit <= 0 || rest.length < limit))
        writeStderr(
          `(changes up to revision ${compacted} are compacted; add --from=LOCATION to read them from a continuous backup)\n`,
        );
      break;
    }
  } finally {
    meter.end();
  }
  if (isCut)
    writeStderr(
      `only the newest ${etcdHistoryRevisionsMax} revisions were read: reading more blocks writes on etcd; --limit=0 reads all\n`,
    );
}
