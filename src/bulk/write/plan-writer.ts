/** Writes a plan as one revision if it fits, and otherwise in batches. The commands and the console both use it. */
import { OperationError } from '../../base/operation-error.ts';
import { pluralizeCount } from '../../base/text/plural.ts';
import type { GuardedChangeWriter } from '../guarded-writer.ts';
import type { PlannedChange } from '../planned-change.ts';
import { exceedsPrefixQuota, findEtcdErrorName, isTxnTooLarge } from '../txn-splitter.ts';
import { describeSize } from '../value-size.ts';
import { PlanSize } from './plan-size.ts';
import { listLeases } from './txn-outcome.ts';

type Batch = readonly PlannedChange[];

export interface WriteMode {
  /**
   * Writes nothing if a key has changed since the plan was made. Otherwise, and in a plan that needs batches, such a key
   * is left out and added to the writer's `lost`.
   */
  readonly allOrNothing?: boolean | undefined;
  /** Fails instead of using batches. Implies `allOrNothing`. */
  readonly atomic?: boolean | undefined;
}

/** The changes that are sent next. After a whole plan, its batches may follow, from the start. */
export interface PlanPart {
  /** The number of changes before this part. */
  readonly start: number;
  readonly count: number;
  readonly isWhole: boolean;
}

export interface PlanWriteOptions<T extends PlannedChange> extends WriteMode {
  /** Adapts a batch before it is written. It may be called twice for the same batch. */
  readonly prepare?: ((batch: readonly T[]) => Promise<Batch>) | undefined;
  readonly onSend?: (part: PlanPart) => Promise<void> | void;
  /** Ends the work before the next part, without an error. */
  readonly stop?: AbortSignal;
}

/**
 * Writes a plan. The outcome is in `writer`, also after an error.
 * @param batches  the plan, as a `TxnChangeBatcher` groups it. Batches are kept, so they should be copies.
 * @throws OperationError `keyChanged` or `tooLargeForAtomic`, as the mode demands; nothing is written then
 */
export async function writePlan<T extends PlannedChange>(
  writer: GuardedChangeWriter,
  batches: AsyncIterable<readonly T[]> | Iterable<readonly T[]>,
  options: PlanWriteOptions<T> = {},
): Promise<void> {
  const { atomic = false, prepare = (batch) => Promise.resolve(batch), onSend, stop } = options;
  const size = new PlanSize(writer.caller);
  const held: (readonly T[])[] = [];
  const isStopped = (): boolean => stop?.aborted === true;
  let start = 0;
  const writeHeld = async (): Promise<void> => {
    for (const batch of held.splice(0)) {
      if (isStopped()) return;
      const prepared = await prepare(batch);
      await onSend?.({ start, count: batch.length, isWhole: false });
      await writer.write(prepared);
      start += batch.length;
    }
  };
  for await (const batch of batches) {
    if (isStopped()) return;
    if (batch.length === 0) continue;
    if (size.mayFit) size.add(batch);
    held.push(batch);
    if (!atomic && !size.mayFit) await writeHeld();
  }
  if (held.length > 0 && (atomic || (await size.measure()))) {
    const changes: PlannedChange[] = [];
    for (const batch of held) changes.push(...(await prepare(batch)));
    if (isStopped()) return;
    await onSend?.({ start, count: changes.length, isWhole: true });
    if (await writeWhole(writer, changes, options)) return;
  }
  await writeHeld();
}

/** Returns false if nothing was written, and batches may succeed. */
async function writeWhole(
  writer: GuardedChangeWriter,
  changes: Batch,
  { atomic = false, allOrNothing = false }: WriteMode,
): Promise<boolean> {
  const isStrict = atomic || allOrNothing;
  try {
    return await writer.writeTogether(changes, isStrict);
  } catch (error) {
    // Batches would stop at the quota too, with a part of the plan written.
    if (writer.unanswered > 0 || exceedsPrefixQuota(error)) throw error;
    if (isTxnTooLarge(error) && atomic) throw tooLargeError(changes, error as Error);
    if (isTxnTooLarge(error)) return false;
    // Only single writes show which lease also has keys that the user may not write.
    const hasLeases = changes.some((change) => listLeases(change).length > 0);
    if (!isStrict && hasLeases && findEtcdErrorName(error) === 'permissionDenied') return false;
    throw error;
  }
}

function tooLargeError(changes: Batch, { message }: Error): OperationError {
  const largest = changes.reduce((a, b) => (b.bytes > a.bytes ? b : a));
  return new OperationError(
    'failed',
    `nothing was written: a change of ${pluralizeCount(changes.length, 'key')} does not fit into one transaction, in which each key counts twice (${message}); raise the members' --max-txn-ops or --max-request-bytes, or leave out --atomic. The largest key is ${describeSize(largest)}`,
    { reason: 'tooLargeForAtomic' },
  );
}
