/** Turns what a page asks for into a plan: the changes of many keys at one revision. */
import type { KeyValue } from '../api/gen/mvccpb.ts';
import { bytesToLatin1, compareBytes, emptyBytes, hasPrefix, prefixEnd } from '../base/bytes.ts';
import type { SortedKeyValues } from '../bulk/key-value-diff.ts';
import { type KeyConflict, modRevisionGuard, planWrite, type ReversibleChange } from '../bulk/planned-change.ts';
import { planCopyOrMove } from '../bulk/transfer.ts';
import { BadRequest, mergeOverlappingRanges, parseJsonBytes, parseWireRange, type WireRange } from './bytes.ts';
import { type ConsoleRequest, requireArrayField, requireUintField } from './methods/request.ts';
import type { CopyMoveBatch, DeleteBatch, DisplayedKeyRevision, KeyBatchOperation } from './protocol.ts';
import { readRangePages } from './reads.ts';

/** Ranges of one request. */
const rangesMax = 10_000;

export interface PlanContext extends Pick<ConsoleRequest, 'access' | 'clock' | 'signal'> {
  readonly revision: number;
  /** The plan is only counted, so deletions need no values. */
  readonly keysOnly?: boolean | undefined;
}

export interface BatchPlanner {
  /** Equal for requests that have the same plan at the same revision. */
  readonly identity: unknown;
  readonly reads: readonly WireRange[];
  readonly writes: readonly WireRange[];
  plan(context: PlanContext): AsyncIterable<ReversibleChange | KeyConflict>;
}

/** @throws BadRequest */
export function parseBatch(batch: KeyBatchOperation | undefined): BatchPlanner {
  switch (batch?.what) {
    case 'delete':
      return parseDeletion(batch);
    case 'copy':
    case 'move':
      return parseCopyOrMove(batch);
    default:
      throw new BadRequest('there is no such change');
  }
}

function parseDeletion(batch: DeleteBatch): BatchPlanner {
  const ranges = mergeOverlappingRanges(requireArrayField(batch.ranges, 'ranges', rangesMax).map(parseWireRange));
  // Values that are newer than those that the page showed are not deleted.
  const seen = new Map(
    (requireArrayField(batch.seen ?? [], 'seen keys', rangesMax) as readonly DisplayedKeyRevision[]).map((one) => [
      bytesToLatin1(parseJsonBytes(one.key, 'a seen key')),
      requireUintField(one.revision, 'the seen revision'),
    ]),
  );
  async function* plan(context: PlanContext): AsyncGenerator<ReversibleChange, void> {
    for (const range of ranges)
      for await (const kv of readKeyValues(context, range, context.keysOnly)) {
        const guard = modRevisionGuard(kv.key, seen.get(bytesToLatin1(kv.key)) ?? kv.modRevision);
        yield { ...planWrite(kv.key, kv), compare: [guard] };
      }
  }
  return { identity: batch.ranges, reads: ranges, writes: ranges, plan };
}

function parseCopyOrMove(batch: CopyMoveBatch): BatchPlanner {
  const [from, to] = [parseJsonBytes(batch.from, 'the first name'), parseJsonBytes(batch.to, 'the second name')];
  const { one } = batch;
  if (from.length === 0 || to.length === 0) throw new BadRequest('a name has at least one character');
  if (one ? compareBytes(from, to) === 0 : hasPrefix(from, to) || hasPrefix(to, from))
    throw new BadRequest(one ? 'both names are the same' : 'neither name may begin with the other');
  const options = { move: batch.what === 'move', overwrite: batch.overwrite === true };
  const reads = mergeOverlappingRanges([keyRange(from, one), keyRange(to, one)]);
  return {
    identity: [batch.from, batch.to, one, options],
    reads,
    writes: options.move ? reads : [keyRange(to, one)],
    plan: (context) => planCopyOrMove(readSorted(context, from, one), readSorted(context, to, one), options),
  };
}

/** The keys with a prefix; with `one`, that key alone. */
const keyRange = (key: Uint8Array, one = false): WireRange => ({ key, rangeEnd: one ? emptyBytes : prefixEnd(key) });

const readSorted = (context: PlanContext, prefix: Uint8Array, one = false): SortedKeyValues => ({
  prefix,
  pairs: readKeyValues(context, keyRange(prefix, one)),
});

async function* readKeyValues(
  { access, clock, signal, revision }: PlanContext,
  range: WireRange,
  keysOnly = false,
): AsyncGenerator<KeyValue, undefined> {
  for await (const { kvs } of readRangePages(access, range, { keysOnly, signal, revision })) {
    yield* kvs;
    // The console may run inside a member, which serves other clients between two pages.
    await new Promise<void>((resolve) => clock.defer(resolve));
  }
  return undefined;
}
