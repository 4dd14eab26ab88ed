/**
 * Deletes, copies, moves or restores many keys. A plan lists the changes at one revision; carrying
 * it out makes the same changes later. Each write compares the revision of its key, so that nobody
 * else's write is lost.
 */
import { randomUUID } from 'node:crypto';
import { KV } from '../../api/gen/methods.ts';
import { compareBytes, emptyBytes, hasPrefix, keyAfter, bytesToLatin1, prefixEnd } from '../../base/bytes.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { errors, RpcError } from '../../api/status.ts';
import { GuardedChangeWriter } from '../../bulk/guarded-writer.ts';
import { isLockKey } from '../../bulk/lock-key.ts';
import { TxnChangeBatcher } from '../../bulk/change-batcher.ts';
import {
  type KeyConflict,
  alwaysFalseCompare,
  type PlannedChange,
  modRevisionGuard,
} from '../../bulk/planned-change.ts';
import type { SortedKeyValues } from '../../bulk/key-value-diff.ts';
import type { RpcCaller } from '../../bulk/txn-splitter.ts';
import { planCopyOrMove } from '../../bulk/transfer.ts';
import { clusterCallTimeoutMs, type ClusterAccess, effectiveUserName } from '../access.ts';
import { type BatchRun, isUndoBatch, type BatchRunOptions } from '../batch-runs.ts';
import {
  BadRequest,
  parseJsonBytes,
  mergeOverlappingRanges,
  toJsonBytes,
  parseWireRange,
  toAccessRange,
  type WireRange,
} from '../bytes.ts';
import type { RetainedBatchWithCopies, RetainedBatch } from '../interrupted-batches.ts';
import type {
  ConsoleResponse,
  KeyBatchOperation,
  InterruptedBatch,
  JsonBytes,
  DisplayedKeyRevision,
  CopyMoveBatch,
} from '../protocol.ts';
import { isConnectedToOtherCluster, ClusterMismatchError } from '../cluster-identity.ts';
import { readRangePages, readRangeWithStaleFallback } from '../reads.ts';
import { requireArrayField, requireUintField, type ConsoleRequest, requireStringField } from './request.ts';
import { planBatchUndo } from './batch-undo.ts';
import { rangesCover, resolveUserPermissions } from './users.ts';

/** Ranges of one question. */
const rangesMax = 10_000;
/** Keys that a plan names. */
const namedMax = 100;
/** Changed keys that the answers name. A restoration skips them. */
const lostMax = 10_000;
/** Deletions that a page asks for by their ids. */
const ownMax = 100;
/** Memory that a copied pair takes besides its bytes. */
const kvOverheadBytes = 500;
/** Pause before deleted pairs are read again after a failure, ms, and the number of attempts: 10 minutes. */
const copyAgainMs = 2_000;
const copyAttempts = 300;

type BatchContext = Pick<ConsoleRequest, 'access' | 'clock' | 'signal'>;

export async function handlePlanBatch({
  ask,
  runs,
  ...asked
}: ConsoleRequest<'plan'>): Promise<ConsoleResponse<'plan'>> {
  await runs.rest(
    'ranges' in ask ? parseRanges(ask.ranges) : mergeOverlappingRanges(sourceAndTargetRanges(ask)),
    asked.clock,
  );
  const revision =
    ask.asOf === undefined ? await newestRevision(asked, ask) : requireUintField(ask.asOf, 'the revision');
  if (ask.asOf === undefined) runs.notePlan(revision);
  const keys: JsonBytes[] = [];
  const inTheWay: JsonBytes[] = [];
  let total = 0;
  let conflicts = 0;
  for await (const { sign, key } of planChanges(asked, ask, revision)) {
    if (sign === '!') {
      if (++conflicts <= namedMax) inTheWay.push(toJsonBytes(key));
    } else if (++total <= namedMax) keys.push(toJsonBytes(movedKeyName(ask, key)));
  }
  return { revision, total, keys, conflicts, inTheWay };
}

/** Returns the new name of a moved key, so that visitors notice a missing `/` in what they typed. */
function movedKeyName(batch: KeyBatchOperation, key: Uint8Array): Uint8Array {
  if (batch.what !== 'move') return key;
  return Buffer.concat([
    parseJsonBytes(batch.to, 'the second name'),
    key.subarray(parseJsonBytes(batch.from, 'the first name').length),
  ]);
}

/** Asks for a key of the batch: the visitor may lack the permission to read others. */
async function newestRevision({ access, signal }: BatchContext, batch: KeyBatchOperation): Promise<number> {
  const key =
    'ranges' in batch
      ? (parseRanges(batch.ranges)[0]?.key ?? emptyBytes)
      : parseJsonBytes(batch.from, 'the first name');
  const { header } = await readRangeWithStaleFallback(
    access,
    { key: key.length === 0 ? new Uint8Array(1) : key, countOnly: true },
    signal,
  );
  return header?.revision ?? 0;
}

export async function handleApplyBatch(question: ConsoleRequest<'carryOut'>): Promise<undefined> {
  const { access, ask, clock, signal, send, runs } = question;
  const { batch, back = false } = ask;
  checkBatch(batch);
  const revision = requireUintField(ask.revision, 'the revision');
  if (revision === 0) throw new BadRequest('the revision of the plan is missing');
  const run: BatchRunOptions = {
    id: ask.id === undefined ? randomUUID() : requireStringField(ask.id, 'the id'),
    user: effectiveUserName(access),
    what: back ? 'back' : batch.what,
    ranges: writtenRanges(batch),
    plan: planId(batch, revision),
    revision,
    except: batch.what === 'restore' ? batch.except : [],
    page: signal,
    clock,
    send,
  };
  await runs.run(run, (own) => applyOrRetain(question, own));
  return undefined;
}

export async function handleStopBatch({ access, ask, runs }: ConsoleRequest<'stop'>): Promise<ConsoleResponse<'stop'>> {
  await runs.stop(effectiveUserName(access), requireStringField(ask.id, 'the id'));
  return {};
}

/** Names only keys that the visitor may still read, and changes of the cluster that is reached now. */
export async function handleListInterrupted({
  access,
  ask,
  runs,
  signal,
}: ConsoleRequest<'interrupted'>): Promise<ConsoleResponse<'interrupted'>> {
  const kept = runs.interrupted.of(effectiveUserName(access), requireArrayField(ask.own, 'ids', ownMax));
  if (kept.length === 0) return { changes: [] };
  const { roots, unsure } = await resolveUserPermissions(access, signal);
  if (unsure === true) throw new BadRequest('the cluster does not say now what you may read');
  const readable = roots.map(parseWireRange);
  const changes: InterruptedBatch[] = [];
  for (const { id, batch, revision, done, end, returning, lostKeys, cluster } of kept) {
    const named = 'ranges' in batch ? parseRanges(batch.ranges) : sourceAndTargetRanges(batch);
    if (
      !named.every((range) => rangesCover(readable, range)) ||
      (await isConnectedToOtherCluster(access, cluster, signal))
    )
      continue;
    changes.push({ id, batch, revision, done, end, returning, lostKeys });
  }
  return { changes };
}

export function handleForgetBatch({
  access,
  ask: { batch, revision },
  runs,
}: ConsoleRequest<'forget'>): Promise<ConsoleResponse<'forget'>> {
  checkBatch(batch);
  runs.interrupted.take(effectiveUserName(access), planId(batch, revision));
  return Promise.resolve({});
}

/** @throws BadRequest */
function checkBatch(batch: unknown): void {
  if (typeof batch !== 'object' || batch === null) throw new BadRequest('the change is missing');
}

/** The keys that a change may write. */
function writtenRanges(batch: KeyBatchOperation): readonly WireRange[] {
  if ('ranges' in batch) return parseRanges(batch.ranges);
  const [from, to] = sourceAndTargetRanges(batch);
  return mergeOverlappingRanges(batch.what === 'move' ? [from, to] : [to]);
}

/** The keys that a copy or a move reads, and those that it writes. */
function sourceAndTargetRanges({ from, to, one }: CopyMoveBatch): readonly [WireRange, WireRange] {
  const side = (key: Uint8Array): WireRange => ({ key, rangeEnd: one ? emptyBytes : prefixEnd(key) });
  return [side(parseJsonBytes(from, 'the first name')), side(parseJsonBytes(to, 'the second name'))];
}

/** Names what was planned. A change and its undo have the same name. */
function planId(batch: KeyBatchOperation, revision: number): string {
  return JSON.stringify(
    'ranges' in batch
      ? [revision, parseRanges(batch.ranges).map(toAccessRange)]
      : [revision, batch.from, batch.to, batch.one],
  );
}

/** Carries a change out. If it is interrupted, keeps what is needed to finish or undo it. */
async function applyOrRetain(question: ConsoleRequest<'carryOut'>, run: BatchRun): Promise<void> {
  const { access, runs } = question;
  const before = runs.interrupted.take(run.options.user, run.options.plan);
  try {
    if (before !== undefined && (await isConnectedToOtherCluster(access, before.change.cluster, run.signal)))
      throw new ClusterMismatchError();
    await write(question, run, before);
  } finally {
    const left = remainingAfterRun(question, run, before?.change);
    // A deletion that went on has deleted more than was copied.
    const copies = isUndoBatch(run.options) || !run.begun ? before?.copies : undefined;
    if (left !== undefined) runs.interrupted.add(left, copies);
    // Without its copies, it can be undone until the history is compacted.
    if (left?.settled === false && copies === undefined) void retainDeleted(question, left);
  }
}

/** Returns what can be finished or undone after a run. */
function remainingAfterRun(
  { ask: { batch }, cluster }: ConsoleRequest<'carryOut'>,
  run: BatchRun,
  before: RetainedBatch | undefined,
): RetainedBatch | undefined {
  const { id, user, plan, revision, except } = run.options;
  const common = { id: before?.id ?? id, user, plan, cluster, revision };
  if (isUndoBatch(run.options)) {
    if (run.isOver) return undefined;
    if (!run.begun) return before;
    const undone = batch.what === 'restore' ? { what: 'delete' as const, ranges: batch.ranges } : batch;
    const ended = { ...common, batch: undone, done: 0, end: true, lostKeys: except, reached: undefined };
    return { ...ended, ...before, returning: true, settled: false };
  }
  const isNothing = run.isOver && (batch.what !== 'delete' || run.done === 0);
  if (isNothing || batch.what === 'restore') return undefined;
  if (!run.begun) return before;
  const end = run.isOver || before?.end === true;
  return {
    ...common,
    batch,
    done: Math.max(run.done, before?.done ?? 0),
    end,
    returning: false,
    lostKeys: [
      ...new Map([...(before?.lostKeys ?? []), ...run.lostKeys].map((key) => [JSON.stringify(key), key])).values(),
    ].slice(0, lostMax),
    reached: end ? undefined : laterOf(run.reached, before?.reached),
    settled: run.isOver && run.isHeard,
  };
}

/** A deletion that goes on begins at the first key again. */
function laterOf(a: Uint8Array | undefined, b: Uint8Array | undefined): Uint8Array | undefined {
  return a === undefined || (b !== undefined && compareBytes(a, b) < 0) ? b : a;
}

/**
 * Copies what was deleted, if there is room. What interrupted the deletion may keep the cluster from
 * answering for some time.
 */
async function retainDeleted(question: ConsoleRequest<'carryOut'>, change: RetainedBatch): Promise<void> {
  const { clock, runs } = question;
  for (let attempt = 0; attempt < copyAttempts; attempt++) {
    try {
      return await copyDeleted(question, change);
    } catch (error) {
      const isLost = error instanceof RpcError && error.message === errors.compacted.message;
      if (!runs.interrupted.reserve(change, 0) || isLost) return;
    }
    await new Promise<void>((resolve) => clock.after(copyAgainMs, resolve));
  }
}

/** @throws RpcError */
async function copyDeleted({ access, clock, runs }: ConsoleRequest<'carryOut'>, change: RetainedBatch): Promise<void> {
  if (change.batch.what !== 'delete') return;
  // The page is gone, but its user may come back.
  const { signal } = new AbortController();
  const pages: (readonly KeyValue[])[] = [];
  let bytes = 0;
  for await (const kvs of readDeletedPages({ access, signal }, parseRanges(change.batch.ranges), change)) {
    bytes += kvs.reduce((sum, { key, value }) => sum + key.length + value.length + kvOverheadBytes, 0);
    if (!runs.interrupted.reserve(change, bytes) || (await isConnectedToOtherCluster(access, change.cluster, signal))) {
      runs.interrupted.reserve(change, 0);
      return;
    }
    pages.push(kvs);
    // The console may run inside a member, which serves other clients between two pages.
    await new Promise<void>((resolve) => clock.defer(resolve));
  }
  runs.interrupted.copy(change, { pages, bytes });
}

async function write(
  { ask, checkCluster, ...question }: ConsoleRequest<'carryOut'>,
  run: BatchRun,
  before: RetainedBatchWithCopies | undefined,
): Promise<void> {
  const { access, clock } = question;
  const { signal } = run;
  const asked: BatchContext = { access, clock, signal };
  const { revision } = run.options;
  /** The last key of the newest batch. */
  let last: Uint8Array | undefined;
  const caller: RpcCaller = {
    commandTimeoutMs: clusterCallTimeoutMs,
    async call(method, request) {
      // The endpoint may lead to another cluster since the last transaction.
      await checkCluster();
      signal.throwIfAborted();
      // A batch that was never sent has changed no key: an undo leaves its keys to others.
      run.reached = last;
      return access.client.call(method, request, { timeoutMs: clusterCallTimeoutMs });
    },
  };
  const writes = new GuardedChangeWriter(caller);
  let named = 0;
  const state = (): ConsoleResponse<'carryOut'> => {
    run.written = writes.header?.revision ?? 0;
    const fresh = writes.lost.slice(named, lostMax);
    named += fresh.length;
    const done = Object.values(writes.done).reduce((sum, n) => sum + n, 0);
    run.begun = done + writes.unanswered > 0;
    return {
      done,
      lost: writes.lost.length,
      lostKeys: fresh.map(({ key }) => toJsonBytes(key)),
    };
  };
  const planned = planChanges(asked, ask.batch, revision, before);
  const batches = new TxnChangeBatcher();
  const writeNext = (changes: readonly PlannedChange[]): Promise<void> => {
    last = changes.at(-1)?.key ?? last;
    return writes.write(changes);
  };
  try {
    const changes =
      ask.back === true
        ? planBatchUndo(caller, possiblyAppliedChanges(planned, before?.change.reached), revision)
        : planned;
    for await (const change of changes) {
      if (change.sign === '!') throw new BadRequest('a key is in the way that has another value');
      const full = batches.add(change);
      if (full === undefined) continue;
      await writeNext(full);
      await run.tell(state());
    }
    await writeNext(batches.rest);
    if (writes.refusal !== undefined) throw writes.refusal;
    run.isOver = true;
  } catch (error) {
    // A part of the last batch may be written. Without a line, the page takes it that nothing was.
    const line = state();
    if (run.begun) await run.tell(line);
    throw signal.aborted ? run.refusal : error;
  }
  await run.tell({ ...state(), end: true });
}

/**
 * Returns those of the planned changes that an interrupted run may have made.
 * @param reached  the last key that it tried to change; undefined if it is unknown
 */
async function* possiblyAppliedChanges<T extends PlannedChange | KeyConflict>(
  planned: AsyncIterable<T>,
  reached: Uint8Array | undefined,
): AsyncGenerator<T, void> {
  for await (const change of planned) {
    if (reached !== undefined && compareBytes(change.key, reached) > 0) return;
    yield change;
  }
}

/**
 * @param kept  what is known of the deletion that is undone
 * @throws BadRequest
 */
function planChanges(
  asked: BatchContext,
  batch: KeyBatchOperation,
  revision: number,
  kept?: RetainedBatchWithCopies,
): AsyncGenerator<PlannedChange | KeyConflict, void> {
  switch (batch.what) {
    case 'delete':
      return planDeletions(asked, parseRanges(batch.ranges), revision, revisionsSeen(batch.seen ?? []));
    case 'restore': {
      const except = requireArrayField(batch.except, 'exceptions', lostMax).map((key) =>
        bytesToLatin1(parseJsonBytes(key, 'a key')),
      );
      const deletion = { revision, reached: kept?.change.reached };
      const pages = kept?.copies?.pages ?? readDeletedPages(asked, parseRanges(batch.ranges), deletion);
      return planRestorations(asked, pages, new Set(except));
    }
    case 'copy':
    case 'move': {
      const [from, to] = [parseJsonBytes(batch.from, 'the first name'), parseJsonBytes(batch.to, 'the second name')];
      const { one, overwrite } = batch;
      if (from.length === 0 || to.length === 0) throw new BadRequest('a name has at least one character');
      if (one ? compareBytes(from, to) === 0 : hasPrefix(from, to) || hasPrefix(to, from))
        throw new BadRequest(one ? 'both names are the same' : 'neither name may begin with the other');
      const side = (prefix: Uint8Array): SortedKeyValues => {
        const range = { key: prefix, rangeEnd: one ? emptyBytes : prefixEnd(prefix) };
        return { prefix, pairs: readKeyValues(asked, range, revision) };
      };
      return planCopyOrMove(side(from), side(to), { move: batch.what === 'move', overwrite: overwrite === true });
    }
    default:
      throw new BadRequest('there is no such change');
  }
}

const parseRanges = (given: unknown): readonly WireRange[] =>
  mergeOverlappingRanges(requireArrayField(given, 'ranges', rangesMax).map(parseWireRange));

const revisionsSeen = (seen: readonly DisplayedKeyRevision[]): ReadonlyMap<string, number> =>
  new Map(
    (requireArrayField(seen, 'seen keys', rangesMax) as readonly DisplayedKeyRevision[]).map(({ key, revision }) => [
      bytesToLatin1(parseJsonBytes(key, 'a seen key')),
      requireUintField(revision, 'the seen revision'),
    ]),
  );

async function* readKeyValues(
  { access, clock, signal }: BatchContext,
  range: WireRange,
  revision: number,
  keysOnly = false,
): AsyncGenerator<KeyValue, undefined> {
  for await (const { kvs } of readRangePages(access, range, { keysOnly, signal, revision })) {
    yield* kvs;
    // The console may run inside a member, which serves other clients between two pages.
    await new Promise<void>((resolve) => clock.defer(resolve));
  }
  return undefined;
}

/** @param seen  revisions of the values that the page showed: newer ones are not deleted */
async function* planDeletions(
  asked: BatchContext,
  ranges: readonly WireRange[],
  revision: number,
  seen: ReadonlyMap<string, number>,
): AsyncGenerator<PlannedChange, void> {
  for (const range of ranges)
    for await (const { key, modRevision } of readKeyValues(asked, range, revision, true))
      yield {
        sign: '-',
        key,
        compare: [modRevisionGuard(key, seen.get(bytesToLatin1(key)) ?? modRevision)],
        operations: [{ requestDeleteRange: { key } }],
        bytes: key.length,
      };
}

/**
 * Reads from the history what a deletion has found.
 * @param reached  the last key that it tried to delete; undefined if it came to the end
 */
async function* readDeletedPages(
  { access, signal }: Pick<BatchContext, 'access' | 'signal'>,
  ranges: readonly WireRange[],
  { revision, reached }: Pick<RetainedBatch, 'revision' | 'reached'>,
): AsyncGenerator<readonly KeyValue[], void> {
  for (const range of ranges)
    for await (const { kvs } of readRangePages(access, range, { keysOnly: false, signal, revision })) {
      const found = reached === undefined ? kvs : kvs.filter(({ key }) => compareBytes(key, reached) <= 0);
      yield found;
      if (found.length < kvs.length) return;
    }
}

async function* planRestorations(
  { access, signal }: BatchContext,
  pages: AsyncIterable<readonly KeyValue[]> | Iterable<readonly KeyValue[]>,
  except: ReadonlySet<string>,
): AsyncGenerator<PlannedChange, void> {
  for await (const kvs of pages) {
    const there = await readModRevisions(access, kvs, signal);
    for (const { key, value, lease, modRevision } of kvs) {
      const name = bytesToLatin1(key);
      // After an interrupted deletion, some keys still exist.
      if (except.has(name) || there.get(name) === modRevision) continue;
      yield {
        sign: '+',
        key,
        compare: [isLockKey({ key, lease }) ? alwaysFalseCompare(key) : modRevisionGuard(key, 0)],
        operations: [{ requestPut: { key, value, lease } }],
        bytes: key.length + value.length,
      };
    }
  }
}

/**
 * The revisions at which the existing keys of a page were last written. Without a quorum this
 * fails: a member that is behind would still have the deleted keys.
 */
async function readModRevisions(
  access: ClusterAccess,
  page: readonly KeyValue[],
  signal: AbortSignal,
): Promise<ReadonlyMap<string, number>> {
  const [first, last] = [page[0], page.at(-1)];
  if (first === undefined || last === undefined) return new Map();
  const range = { key: first.key, rangeEnd: keyAfter(last.key), keysOnly: true, limit: 2 * page.length };
  const { kvs } = await access.client.call(KV.range, range, { timeoutMs: clusterCallTimeoutMs, signal });
  return new Map(kvs.map(({ key, modRevision }) => [bytesToLatin1(key), modRevision]));
}
