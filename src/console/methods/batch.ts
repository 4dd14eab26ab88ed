/**
 * Deletes, copies, moves or restores many keys. A plan lists the changes at one revision; carrying
 * it out makes the same changes later. Each write compares the revision of its key, so that nobody
 * else's write is lost.
 */
import { randomUUID } from 'node:crypto';
import { KV } from '../../api/gen/methods.ts';
import { compareBytes, emptyBytes, hasPrefix, keyAfter, latin1, prefixEnd } from '../../base/bytes.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { errors, RpcError } from '../../api/status.ts';
import { GuardedWrites } from '../../client/guarded-writes.ts';
import { isLockKey } from '../../client/lock-key.ts';
import { PairBatches } from '../../client/pair-batches.ts';
import { type Conflict, neverTrue, type PairChange, unchangedSince } from '../../client/pair-change.ts';
import type { Pairs } from '../../client/pair-differences.ts';
import type { Caller } from '../../client/portions.ts';
import { transferChanges } from '../../client/transfer.ts';
import { callMs, type ClusterAccess, userOf } from '../access.ts';
import { type BatchRun, isUndo, type RunOptions } from '../batch-runs.ts';
import { BadQuestion, bytesOf, disjoint, jsonBytes, rangeOf, rootOf, type WireRange } from '../bytes.ts';
import type { Kept, KeptChange } from '../interrupted.ts';
import type { Answer, Batch, Interrupted, JsonBytes, Seen, Transfer } from '../protocol.ts';
import { isOtherCluster, OtherCluster } from '../reached-cluster.ts';
import { pagesOf, readRange } from '../reads.ts';
import { listOf, numberOf, type Question, textOf } from './question.ts';
import { reversals } from './reversals.ts';
import { covers, visitorOf } from './users.ts';

/** Ranges of one question. */
const rangesMax = 10_000;
/** Keys that a plan names. */
const namedMax = 100;
/** Changed keys that the answers name. A restoration skips them. */
const lostMax = 10_000;
/** Deletions that a page asks for by their ids. */
const ownMax = 100;
/** Memory that a copied pair takes besides its bytes. */
const pairBytes = 500;
/** Pause before deleted pairs are read again after a failure, ms, and the number of attempts: 10 minutes. */
const copyAgainMs = 2_000;
const copyAttempts = 300;

type Asked = Pick<Question, 'access' | 'clock' | 'signal'>;

export async function plan({ ask, runs, ...asked }: Question<'plan'>): Promise<Answer<'plan'>> {
  await runs.rest('ranges' in ask ? rangesOf(ask.ranges) : disjoint(sidesOf(ask)), asked.clock);
  const revision = ask.asOf === undefined ? await newestRevision(asked, ask) : numberOf(ask.asOf, 'the revision');
  if (ask.asOf === undefined) runs.notePlan(revision);
  const keys: JsonBytes[] = [];
  const inTheWay: JsonBytes[] = [];
  let total = 0;
  let conflicts = 0;
  for await (const { sign, key } of changesOf(asked, ask, revision)) {
    if (sign === '!') {
      if (++conflicts <= namedMax) inTheWay.push(jsonBytes(key));
    } else if (++total <= namedMax) keys.push(jsonBytes(nameAfter(ask, key)));
  }
  return { revision, total, keys, conflicts, inTheWay };
}

/** Returns the new name of a moved key, so that visitors notice a missing `/` in what they typed. */
function nameAfter(batch: Batch, key: Uint8Array): Uint8Array {
  if (batch.what !== 'move') return key;
  return Buffer.concat([bytesOf(batch.to, 'the second name'), key.subarray(bytesOf(batch.from, 'the first name').length)]);
}

/** Asks for a key of the batch: the visitor may lack the permission to read others. */
async function newestRevision({ access, signal }: Asked, batch: Batch): Promise<number> {
  const key = 'ranges' in batch ? (rangesOf(batch.ranges)[0]?.key ?? emptyBytes) : bytesOf(batch.from, 'the first name');
  const { header } = await readRange(access, { key: key.length === 0 ? new Uint8Array(1) : key, countOnly: true }, signal);
  return header?.revision ?? 0;
}

export async function carryOut(question: Question<'carryOut'>): Promise<undefined> {
  const { access, ask, clock, signal, send, runs } = question;
  const { batch, back = false } = ask;
  checkBatch(batch);
  const revision = numberOf(ask.revision, 'the revision');
  if (revision === 0) throw new BadQuestion('the revision of the plan is missing');
  const run: RunOptions = {
    id: ask.id === undefined ? randomUUID() : textOf(ask.id, 'the id'),
    user: userOf(access),
    what: back ? 'back' : batch.what,
    ranges: writtenBy(batch),
    plan: planOf(batch, revision),
    revision,
    except: batch.what === 'restore' ? batch.except : [],
    page: signal,
    clock,
    send,
  };
  await runs.run(run, (own) => writeOrKeep(question, own));
  return undefined;
}

export async function stop({ access, ask, runs }: Question<'stop'>): Promise<Answer<'stop'>> {
  await runs.stop(userOf(access), textOf(ask.id, 'the id'));
  return {};
}

/** Names only keys that the visitor may still read, and changes of the cluster that is reached now. */
export async function interrupted({ access, ask, runs, signal }: Question<'interrupted'>): Promise<Answer<'interrupted'>> {
  const kept = runs.interrupted.of(userOf(access), listOf(ask.own, 'ids', ownMax));
  if (kept.length === 0) return { changes: [] };
  const { roots, unsure } = await visitorOf(access, signal);
  if (unsure === true) throw new BadQuestion('the cluster does not say now what you may read');
  const readable = roots.map(rangeOf);
  const changes: Interrupted[] = [];
  for (const { id, batch, revision, done, end, returning, lostKeys, cluster } of kept) {
    const named = 'ranges' in batch ? rangesOf(batch.ranges) : sidesOf(batch);
    if (!named.every((range) => covers(readable, range)) || (await isOtherCluster(access, cluster, signal))) continue;
    changes.push({ id, batch, revision, done, end, returning, lostKeys });
  }
  return { changes };
}

export function forget({ access, ask: { batch, revision }, runs }: Question<'forget'>): Promise<Answer<'forget'>> {
  checkBatch(batch);
  runs.interrupted.take(userOf(access), planOf(batch, revision));
  return Promise.resolve({});
}

/** @throws BadQuestion */
function checkBatch(batch: unknown): void {
  if (typeof batch !== 'object' || batch === null) throw new BadQuestion('the change is missing');
}

/** The keys that a change may write. */
function writtenBy(batch: Batch): readonly WireRange[] {
  if ('ranges' in batch) return rangesOf(batch.ranges);
  const [from, to] = sidesOf(batch);
  return disjoint(batch.what === 'move' ? [from, to] : [to]);
}

/** The keys that a copy or a move reads, and those that it writes. */
function sidesOf({ from, to, one }: Transfer): readonly [WireRange, WireRange] {
  const side = (key: Uint8Array): WireRange => ({ key, rangeEnd: one ? emptyBytes : prefixEnd(key) });
  return [side(bytesOf(from, 'the first name')), side(bytesOf(to, 'the second name'))];
}

/** Names what was planned. A change and its undo have the same name. */
function planOf(batch: Batch, revision: number): string {
  return JSON.stringify('ranges' in batch ? [revision, rangesOf(batch.ranges).map(rootOf)] : [revision, batch.from, batch.to, batch.one]);
}

/** Carries a change out. If it is interrupted, keeps what is needed to finish or undo it. */
async function writeOrKeep(question: Question<'carryOut'>, run: BatchRun): Promise<void> {
  const { access, runs } = question;
  const before = runs.interrupted.take(run.options.user, run.options.plan);
  try {
    if (before !== undefined && (await isOtherCluster(access, before.change.cluster, run.signal))) throw new OtherCluster();
    await write(question, run, before);
  } finally {
    const left = leftBy(question, run, before?.change);
    // A deletion that went on has deleted more than was copied.
    const copies = isUndo(run.options) || !run.begun ? before?.copies : undefined;
    if (left !== undefined) runs.interrupted.add(left, copies);
    // Without its copies, it can be undone until the history is compacted.
    if (left?.settled === false && copies === undefined) void keepDeleted(question, left);
  }
}

/** Returns what can be finished or undone after a run. */
function leftBy({ ask: { batch }, cluster }: Question<'carryOut'>, run: BatchRun, before: KeptChange | undefined): KeptChange | undefined {
  const { id, user, plan, revision, except } = run.options;
  const common = { id: before?.id ?? id, user, plan, cluster, revision };
  if (isUndo(run.options)) {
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
    lostKeys: [...new Map([...(before?.lostKeys ?? []), ...run.lostKeys].map((key) => [JSON.stringify(key), key])).values()].slice(
      0,
      lostMax,
    ),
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
async function keepDeleted(question: Question<'carryOut'>, change: KeptChange): Promise<void> {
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
async function copyDeleted({ access, clock, runs }: Question<'carryOut'>, change: KeptChange): Promise<void> {
  if (change.batch.what !== 'delete') return;
  // The page is gone, but its user may come back.
  const { signal } = new AbortController();
  const pages: (readonly KeyValue[])[] = [];
  let bytes = 0;
  for await (const kvs of deletedPages({ access, signal }, rangesOf(change.batch.ranges), change)) {
    bytes += kvs.reduce((sum, { key, value }) => sum + key.length + value.length + pairBytes, 0);
    if (!runs.interrupted.reserve(change, bytes) || (await isOtherCluster(access, change.cluster, signal))) {
      runs.interrupted.reserve(change, 0);
      return;
    }
    pages.push(kvs);
    // The console may run inside a member, which serves other clients between two pages.
    await new Promise<void>((resolve) => clock.defer(resolve));
  }
  runs.interrupted.copy(change, { pages, bytes });
}

async function write({ ask, checkCluster, ...question }: Question<'carryOut'>, run: BatchRun, before: Kept | undefined): Promise<void> {
  const { access, clock } = question;
  const { signal } = run;
  const asked: Asked = { access, clock, signal };
  const { revision } = run.options;
  /** The last key of the newest batch. */
  let last: Uint8Array | undefined;
  const caller: Caller = {
    commandTimeoutMs: callMs,
    async call(method, request) {
      // The endpoint may lead to another cluster since the last transaction.
      await checkCluster();
      signal.throwIfAborted();
      // A batch that was never sent has changed no key: an undo leaves its keys to others.
      run.reached = last;
      return access.client.call(method, request, { timeoutMs: callMs });
    },
  };
  const writes = new GuardedWrites(caller);
  let named = 0;
  const state = (): Answer<'carryOut'> => {
    run.written = writes.header?.revision ?? 0;
    const fresh = writes.lost.slice(named, lostMax);
    named += fresh.length;
    const done = Object.values(writes.done).reduce((sum, n) => sum + n, 0);
    run.begun = done + writes.unanswered > 0;
    return {
      done,
      lost: writes.lost.length,
      lostKeys: fresh.map(({ key }) => jsonBytes(key)),
    };
  };
  const planned = changesOf(asked, ask.batch, revision, before);
  const batches = new PairBatches();
  const writeNext = (changes: readonly PairChange[]): Promise<void> => {
    last = changes.at(-1)?.key ?? last;
    return writes.write(changes);
  };
  try {
    const changes = ask.back === true ? reversals(caller, madeBy(planned, before?.change.reached), revision) : planned;
    for await (const change of changes) {
      if (change.sign === '!') throw new BadQuestion('a key is in the way that has another value');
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
async function* madeBy<T extends PairChange | Conflict>(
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
 * @throws BadQuestion
 */
function changesOf(asked: Asked, batch: Batch, revision: number, kept?: Kept): AsyncGenerator<PairChange | Conflict, void> {
  switch (batch.what) {
    case 'delete':
      return deletions(asked, rangesOf(batch.ranges), revision, revisionsSeen(batch.seen ?? []));
    case 'restore': {
      const except = listOf(batch.except, 'exceptions', lostMax).map((key) => latin1(bytesOf(key, 'a key')));
      const deletion = { revision, reached: kept?.change.reached };
      const pages = kept?.copies?.pages ?? deletedPages(asked, rangesOf(batch.ranges), deletion);
      return restorations(asked, pages, new Set(except));
    }
    case 'copy':
    case 'move': {
      const [from, to] = [bytesOf(batch.from, 'the first name'), bytesOf(batch.to, 'the second name')];
      const { one, overwrite } = batch;
      if (from.length === 0 || to.length === 0) throw new BadQuestion('a name has at least one character');
      if (one ? compareBytes(from, to) === 0 : hasPrefix(from, to) || hasPrefix(to, from))
        throw new BadQuestion(one ? 'both names are the same' : 'neither name may begin with the other');
      const side = (prefix: Uint8Array): Pairs => {
        const range = { key: prefix, rangeEnd: one ? emptyBytes : prefixEnd(prefix) };
        return { prefix, pairs: pairsOf(asked, range, revision) };
      };
      return transferChanges(side(from), side(to), { move: batch.what === 'move', overwrite: overwrite === true });
    }
    default:
      throw new BadQuestion('there is no such change');
  }
}

const rangesOf = (given: unknown): readonly WireRange[] => disjoint(listOf(given, 'ranges', rangesMax).map(rangeOf));

const revisionsSeen = (seen: readonly Seen[]): ReadonlyMap<string, number> =>
  new Map(
    (listOf(seen, 'seen keys', rangesMax) as readonly Seen[]).map(({ key, revision }) => [
      latin1(bytesOf(key, 'a seen key')),
      numberOf(revision, 'the seen revision'),
    ]),
  );

async function* pairsOf(
  { access, clock, signal }: Asked,
  range: WireRange,
  revision: number,
  keysOnly = false,
): AsyncGenerator<KeyValue, undefined> {
  for await (const { kvs } of pagesOf(access, range, { keysOnly, signal, revision })) {
    yield* kvs;
    // The console may run inside a member, which serves other clients between two pages.
    await new Promise<void>((resolve) => clock.defer(resolve));
  }
  return undefined;
}

/** @param seen  revisions of the values that the page showed: newer ones are not deleted */
async function* deletions(
  asked: Asked,
  ranges: readonly WireRange[],
  revision: number,
  seen: ReadonlyMap<string, number>,
): AsyncGenerator<PairChange, void> {
  for (const range of ranges)
    for await (const { key, modRevision } of pairsOf(asked, range, revision, true))
      yield {
        sign: '-',
        key,
        compare: [unchangedSince(key, seen.get(latin1(key)) ?? modRevision)],
        operations: [{ requestDeleteRange: { key } }],
        bytes: key.length,
      };
}

/**
 * Reads from the history what a deletion has found.
 * @param reached  the last key that it tried to delete; undefined if it came to the end
 */
async function* deletedPages(
  { access, signal }: Pick<Asked, 'access' | 'signal'>,
  ranges: readonly WireRange[],
  { revision, reached }: Pick<KeptChange, 'revision' | 'reached'>,
): AsyncGenerator<readonly KeyValue[], void> {
  for (const range of ranges)
    for await (const { kvs } of pagesOf(access, range, { keysOnly: false, signal, revision })) {
      const found = reached === undefined ? kvs : kvs.filter(({ key }) => compareBytes(key, reached) <= 0);
      yield found;
      if (found.length < kvs.length) return;
    }
}

async function* restorations(
  { access, signal }: Asked,
  pages: AsyncIterable<readonly KeyValue[]> | Iterable<readonly KeyValue[]>,
  except: ReadonlySet<string>,
): AsyncGenerator<PairChange, void> {
  for await (const kvs of pages) {
    const there = await revisionsOf(access, kvs, signal);
    for (const { key, value, lease, modRevision } of kvs) {
      const name = latin1(key);
      // After an interrupted deletion, some keys still exist.
      if (except.has(name) || there.get(name) === modRevision) continue;
      yield {
        sign: '+',
        key,
        compare: [isLockKey({ key, lease }) ? neverTrue(key) : unchangedSince(key, 0)],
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
async function revisionsOf(access: ClusterAccess, page: readonly KeyValue[], signal: AbortSignal): Promise<ReadonlyMap<string, number>> {
  const [first, last] = [page[0], page.at(-1)];
  if (first === undefined || last === undefined) return new Map();
  const range = { key: first.key, rangeEnd: keyAfter(last.key), keysOnly: true, limit: 2 * page.length };
  const { kvs } = await access.client.call(KV.range, range, { timeoutMs: callMs, signal });
  return new Map(kvs.map(({ key, modRevision }) => [latin1(key), modRevision]));
}
