/** Shows the progress of a plan's writes, and says after an interruption how to finish or undo them. */
import { bytesToLatin1, latin1ToBytes } from '../../base/bytes.ts';
import { bytesToArgument } from '../../base/text/quote.ts';
import { pluralizeCount } from '../../base/text/plural.ts';
import { type GuardedChangeWriter, requestOpKey } from '../../bulk/guarded-writer.ts';
import type { PlannedChange } from '../../bulk/planned-change.ts';
import type { LongWork } from '../cli/command-tree.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { formatKeyCount, startProgressIndicator } from '../cli/terminal/progress.ts';
import { formatRollbackCommand } from '../kv/change-bounds.ts';
import { writeStderr } from '../process/output.ts';
import { runInterruptibly } from '../process/signals.ts';
import type { KeyChangePlan } from './key-change-plan.ts';

/** The trait `longWork` of a command that plans its changes. It applies until the writes begin. */
export const longPlanning: LongWork = { afterInterrupt: 'Nothing was written.', startsOwnProgress: true };

type Batch = readonly PlannedChange[];

interface WriteOptions {
  /** Adapts each batch just before it is written. */
  readonly prepare?: (batch: Batch) => Promise<Batch>;
  /** A flag that a second run needs in order to make the same changes. */
  readonly resumeFlag?: string | undefined;
}

const sum = (counts: KeyChangePlan['counts']): number => Object.values(counts).reduce((a, b) => a + b, 0);

/** Writes a plan in batches. SIGINT and SIGTERM take effect between two batches. @throws CommandError */
export async function writeWithProgress(
  inv: CommandInvocation,
  plan: KeyChangePlan,
  writer: GuardedChangeWriter,
  { prepare, resumeFlag }: WriteOptions = {},
): Promise<void> {
  const total = sum(plan.counts);
  const touched = new TouchedPrefixes();
  let unanswered = 0;
  const write = async (stop: AbortSignal): Promise<void> => {
    inv.progressMonitor?.close();
    const meter = await startProgressIndicator(inv, inv.path.spec.name, formatKeyCount);
    stop.addEventListener('abort', () => meter.end());
    try {
      for (const batch of plan.batches()) {
        if (stop.aborted) return;
        touched.add(batch);
        unanswered = batch.length;
        await writer.write((await prepare?.(batch)) ?? batch);
        unanswered = 0;
        meter.update(sum(writer.done), total);
      }
    } finally {
      meter.end();
    }
  };
  await runInterruptibly(write, () => {
    const doubt = unanswered === 0 ? '' : `; up to ${unanswered} more may have been written`;
    const how = resumeFlag === undefined ? '' : ` with ${resumeFlag}`;
    writeStderr(
      `\nInterrupted after ${sum(writer.done)} of ${pluralizeCount(total, 'key')}${doubt}. To finish, run the command again${how}.\n`,
    );
    if (writer.firstRevision === undefined) return;
    const prefixes = touched.list();
    const scope = prefixes.includes('') ? 'to any key' : 'under the same prefix';
    writeStderr(`To undo it, and all later changes ${scope}, run this before the next compaction:\n`);
    for (const prefix of prefixes) writeStderr(`  ${formatRollbackCommand(inv, prefix, writer.firstRevision - 1)}\n`);
  });
}

/** Runs the single transaction of an atomic plan. @throws CommandError */
export function writeAtomicallyWithProgress(inv: CommandInvocation, write: () => Promise<number>): Promise<number> {
  let outcome = 'Either all keys were written, or none. To finish, run the command again.';
  return runInterruptibly(
    async (stop) => {
      inv.progressMonitor?.close();
      const meter = await startProgressIndicator(inv, inv.path.spec.name);
      stop.addEventListener('abort', () => meter.end());
      const revision = await write().finally(() => meter.end());
      outcome = `All keys were written, as revision ${revision}.`;
      return revision;
    },
    () => writeStderr(`\nInterrupted. ${outcome}\n`),
  );
}

/** With more top-level folders than this, one command undoes the changes to all of them. */
const foldersMax = 10;

function commonPrefix(a: string, b: string): string {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return a.slice(0, length);
}

/** The common prefixes of the deleted and of the written keys, by top-level folder, so that an undo spares other folders. */
class TouchedPrefixes {
  /** In latin1. The empty name stands for all folders. */
  readonly #deleted = new Map<string, string>();
  readonly #written = new Map<string, string>();

  add(batch: Batch): void {
    for (const operation of batch.flatMap(({ operations }) => operations)) {
      const folders = operation.requestPut === undefined ? this.#deleted : this.#written;
      const key = bytesToLatin1(requestOpKey(operation));
      const folder = folders.has('') ? '' : key.slice(0, key.indexOf('/', 1) + 1 || key.length);
      folders.set(folder, commonPrefix(folders.get(folder) ?? key, key));
      if (folders.size <= foldersMax) continue;
      const common = [...folders.values()].reduce(commonPrefix);
      folders.clear();
      folders.set('', common);
    }
  }

  /** Deleted keys come first, so that an undo that stops halfway has lost nothing. */
  list(): string[] {
    const prefixes = [...this.#deleted.values(), ...this.#written.values()].map((common) => {
      // A command line cannot hold all bytes, and a prefix may end inside a character.
      const text = bytesToArgument(latin1ToBytes(common)).replace(/[\p{Cc}\p{Cf}\p{Cs}].*/su, '');
      return text.lastIndexOf('/') > 0 ? text.slice(0, text.lastIndexOf('/') + 1) : text;
    });
    return [...new Set(prefixes)];
  }
}
