/** Shows the progress of a plan's writes, and says after an interruption how to finish or undo them. */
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
    writeStderr('To undo it, and all later changes under the same prefix, run this before the next compaction:\n');
    for (const prefix of touched.list())
      writeStderr(`  ${formatRollbackCommand(inv, prefix, writer.firstRevision - 1)}\n`);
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

/** The common prefixes of the deleted and of the written keys. They differ after a rename. */
class TouchedPrefixes {
  readonly #common: { deleted?: Uint8Array; written?: Uint8Array } = {};

  add(batch: Batch): void {
    for (const operation of batch.flatMap(({ operations }) => operations)) {
      const kind = operation.requestPut === undefined ? 'deleted' : 'written';
      const key = requestOpKey(operation);
      const common = this.#common[kind] ?? key;
      const end = common.findIndex((byte, i) => byte !== key[i]);
      this.#common[kind] = end < 0 ? common : common.subarray(0, end);
    }
  }

  /** Deleted keys come first, so that an undo that stops halfway has lost nothing. */
  list(): string[] {
    const prefixes = [this.#common.deleted, this.#common.written].flatMap((bytes) => {
      if (bytes === undefined) return [];
      // A command line cannot hold all bytes, and a prefix may end inside a character.
      const text = bytesToArgument(bytes).replace(/[\p{Cc}\p{Cf}\p{Cs}].*/su, '');
      return text.lastIndexOf('/') > 0 ? text.slice(0, text.lastIndexOf('/') + 1) : text;
    });
    return [...new Set(prefixes)];
  }
}
