/**
 * RangeStream: sends a range of any size as a stream of RangeResponses. Merged, they equal the response of Range. Only
 * the last one has header, `more` and `count`.
 *
 * The range is read chunk by chunk at one revision while the client receives the chunks, so memory use does not grow
 * with the range. If that revision is compacted meanwhile, the stream ends with "compacted".
 */
import { bytesToLatin1 } from '../../../base/bytes.ts';
import { varintSize, writeVarint } from '../../../base/varint.ts';
import {
  RangeRequest_SortOrder,
  RangeRequest_SortTarget,
  type RangeRequest,
  type RangeStreamResponse,
} from '../../../api/gen/etcdserverpb.ts';
import { KV } from '../../../api/gen/methods.ts';
import { errors, type Status } from '../../../api/status.ts';
import { failpointWithCallback } from '../../../base/failpoint.ts';
import type { CooperativeScheduler, CooperativeTask } from '../../../base/slicing/cooperative-scheduler.ts';
import type { AuthInfo } from '../../../api/proposal.ts';
import { checkRangeRequest } from '../../txn/checks.ts';
import type { RangeResult } from '../../mvcc/types.ts';
import { toStoreKeyRange } from '../../../store/key-ranges.ts';
import { encodeRangeResponseTail, buildRangeResponseSteps, toRangeQuery } from '../../txn/range.ts';
import type { ServiceContext } from '../context.ts';
import type { GuardedStreamRequest, StreamCallScope } from '../stream-scope.ts';
import { revisionErrorStatus, readErrorStatusOrThrow } from '../../txn/revision-status.ts';
import { beginRangeStreamSpan } from '../../observe/request-spans.ts';
import { pauseEveryStep, runStepsUntilCancelled } from './large-response.ts';
import { RangeChunkCache, type RangeStreamChunk } from './shared-chunks.ts';
import { arrayRowSource, RangeStreamChunker, storeRowSource } from './stream-chunker.ts';
import { type ScheduledRangeStream, RangeStreamScheduler } from './stream-scheduler.ts';

type RangeStreamScope = StreamCallScope<RangeRequest, RangeStreamResponse>;

/** What all streams of a member share. */
interface RangeStreamContext {
  readonly context: ServiceContext;
  readonly work: CooperativeScheduler;
  readonly turns: RangeStreamScheduler;
  readonly shared: RangeChunkCache;
}

/**
 * Registers the RangeStream method.
 * @param work  the scheduler on which rows are sorted
 */
export function registerRangeStream(context: ServiceContext, work: CooperativeScheduler): void {
  const streams = {
    context,
    work,
    turns: new RangeStreamScheduler(context.member.clock),
    shared: new RangeChunkCache(),
  };
  context.stream(KV.rangeStream, (scope) => {
    scope.onRequest = (request) => startRangeStream(streams, scope, request);
  });
}

function checkStreamRequest(r: RangeRequest): Status | undefined {
  const bad = checkRangeRequest(r);
  if (bad !== undefined) return bad;
  const { sortOrder, sortTarget } = r;
  if (
    sortOrder === RangeRequest_SortOrder.DESCEND ||
    (sortOrder !== RangeRequest_SortOrder.NONE && sortTarget !== RangeRequest_SortTarget.KEY)
  )
    return errors.rangeStreamSort;
  if (r.minModRevision !== 0 || r.maxModRevision !== 0 || r.minCreateRevision !== 0 || r.maxCreateRevision !== 0)
    return errors.rangeStreamFilter;
  return undefined;
}

function startRangeStream(
  streams: RangeStreamContext,
  scope: RangeStreamScope,
  guarded: GuardedStreamRequest<RangeRequest>,
): void {
  const { member } = streams.context;
  const bad = guarded.shape(checkStreamRequest);
  if (bad !== undefined) return scope.fail(bad);
  const read = (error: Status | undefined): void => {
    if (scope.over) return;
    if (error !== undefined) return scope.fail(error);
    const request = guarded.open();
    if (request === undefined) return;
    const { span } = scope.call;
    if (span !== undefined) beginRangeStreamSpan(span, request);
    const range = toStoreKeyRange(request.key, request.rangeEnd);
    member.kv.rangeSliced(
      { ...range, rev: request.revision, limit: 0, countOnly: true },
      scope.call,
      (failed, result) => {
        if (scope.over) return;
        if (failed !== undefined) return scope.fail(revisionErrorStatus(failed));
        if (result === undefined) return;
        const rev = request.revision > 0 ? request.revision : result.rev;
        if (request.sortTarget !== RangeRequest_SortTarget.KEY && !request.countOnly) {
          const at = { headerRev: result.rev, info: guarded.info };
          member.kv.rangeSliced({ ...toRangeQuery(request), rev }, scope.call, (refused, rows) => {
            if (scope.over) return;
            if (refused !== undefined) scope.fail(revisionErrorStatus(refused));
            else if (rows !== undefined) streams.work.run(sendSorted(streams, scope, request, rows, at));
          });
          return;
        }
        const wanted = request.countOnly ? 0 : request.limit > 0 ? Math.min(request.limit, result.count) : result.count;
        scope.call.keysScanned = wanted;
        const { keysOnly, limit } = request;
        const sharing = streams.shared.join(
          JSON.stringify([rev, wanted, limit, keysOnly, bytesToLatin1(request.key), bytesToLatin1(request.rangeEnd)]),
        );
        scope.onStreamEnd(sharing.leave);
        const rows = storeRowSource(member.kv.walk(range, rev), keysOnly, sharing);
        new RangeStreamJob(streams, scope, {
          info: guarded.info,
          headerRev: result.rev,
          count: result.count,
          more: !request.countOnly && wanted < result.count,
          chunks: new RangeStreamChunker({ rows, wanted, limit, targetBytes: member.config.maxRequestBytes }),
        }).begin();
      },
    );
  };
  if (guarded.shape((r) => r.serializable)) read(undefined);
  else member.linearizableRead(read);
}

/**
 * Handles a request with a sort target other than the key and no sort order. As for Range, all rows are sorted in
 * memory. (etcd sorts each chunk separately and begins the next chunk after the last sorted row, so keys are repeated
 * or missing.)
 */
function* sendSorted(
  streams: RangeStreamContext,
  scope: RangeStreamScope,
  request: RangeRequest,
  result: RangeResult,
  at: Pick<RangeStreamPlan, 'headerRev' | 'info'>,
): CooperativeTask {
  const answer = yield* runStepsUntilCancelled(
    buildRangeResponseSteps(request, result, pauseEveryStep),
    () => !scope.over,
  );
  if (answer === undefined) return;
  const { kvs, more, count } = answer;
  const targetBytes = streams.context.member.config.maxRequestBytes;
  const chunks = new RangeStreamChunker({
    rows: arrayRowSource(kvs),
    wanted: kvs.length,
    limit: request.limit,
    targetBytes,
  });
  new RangeStreamJob(streams, scope, { ...at, count, more, chunks }).begin();
}

/** Wraps an encoded RangeResponse as field 1 (`range_response`) of a RangeStreamResponse. */
function frameStreamResponse(parts: readonly Uint8Array[]): Uint8Array[] {
  let bytes = 0;
  for (const p of parts) bytes += p.length;
  const outer = Buffer.allocUnsafe(1 + varintSize(bytes));
  outer[0] = 0x0a;
  writeVarint(outer, 1, bytes);
  return [outer, ...parts];
}

interface RangeStreamPlan {
  readonly info: AuthInfo | undefined;
  /** The store's revision when the stream began. */
  readonly headerRev: number;
  readonly count: number;
  readonly more: boolean;
  readonly chunks: RangeStreamChunker;
}

class RangeStreamJob implements ScheduledRangeStream {
  readonly #context: ServiceContext;
  readonly #scope: RangeStreamScope;
  readonly #turns: RangeStreamScheduler;
  readonly #plan: RangeStreamPlan;
  /**
   * Whether the stream is paused until its last chunk has been sent. A slow client or a test failpoint can delay that.
   */
  #isWaiting = false;
  #hasSent = false;
  readySinceMs: number;

  constructor({ context, turns }: RangeStreamContext, scope: RangeStreamScope, plan: RangeStreamPlan) {
    this.#context = context;
    this.#scope = scope;
    this.#turns = turns;
    this.#plan = plan;
    this.readySinceMs = context.member.clock.mono();
  }

  /** Sends a short range at once, and leaves a longer one to the scheduler. */
  begin(): void {
    const scope = this.#scope;
    scope.call.onDrain = () => this.#resume();
    if (this.state === 'ready') this.step();
    if (scope.over) return;
    scope.onStreamEnd(() => this.#turns.wake());
    this.#turns.add(this);
  }

  get connection(): object | undefined {
    return this.#scope.call.connectionLoad;
  }

  get rowsLeft(): number {
    return this.#plan.chunks.rowsLeft;
  }

  get state(): ScheduledRangeStream['state'] {
    if (this.#scope.over) return 'over';
    if (!this.#hasSent && this.#scope.call.congested === true) return 'deferred';
    if (!this.#isWaiting) return 'ready';
    return this.#scope.call.waitsForConnection === true ? 'sending' : 'held';
  }

  step(): void {
    try {
      const chunk = this.#plan.chunks.step();
      if (chunk === undefined) return;
      const stale = chunk.isLast ? this.#context.recheckAuth(this.#plan.info) : undefined;
      if (stale === undefined) this.#pass(chunk);
      else this.#scope.fail(stale);
    } catch (error) {
      this.#scope.fail(readErrorStatusOrThrow(error));
    }
  }

  #pass(chunk: RangeStreamChunk): void {
    this.#isWaiting = this.#hasSent = true;
    failpointWithCallback('beforeRangeStreamChunk', () => {
      if (this.#scope.over) return;
      const hasRoom = this.#send(chunk);
      if (chunk.isLast) this.#scope.end();
      else if (hasRoom) this.#resume();
    });
  }

  #resume(): void {
    this.#isWaiting = false;
    this.readySinceMs = this.#context.member.clock.mono();
    this.#turns.wake();
  }

  #send({ parts, isLast }: RangeStreamChunk): boolean {
    const { headerRev, more, count } = this.#plan;
    return this.#scope.call.sendEncoded(
      frameStreamResponse(
        isLast ? [this.#context.header(headerRev), ...parts, ...encodeRangeResponseTail(more, count)] : parts,
      ),
    );
  }
}
