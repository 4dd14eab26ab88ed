/**
 * Logs slow calls as etcd does: reads that took too long (`apply request took too long`), the steps of calls over 100
 * ms (`trace`), and the sizes of request and response (`request stats`), which at debug level are logged for all calls.
 * The lines are built only after a slow call has ended; other calls cost one comparison.
 */
import {
  DeleteRangeResponse,
  RequestOp,
  TxnResponse,
  type CompactionRequest,
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  type TxnRequest,
} from '../../api/gen/etcdserverpb.ts';
import { KV, type MethodDef } from '../../api/gen/methods.ts';
import { Code } from '../../api/status.ts';
import type { Clock } from '../../base/clock.ts';
import { formatDuration } from '../../base/duration.ts';
import type { Log } from '../../base/log.ts';
import {
  logTraceIfSlow,
  type TraceStep,
  slowTraceLogMessage,
  slowTraceThresholdMs,
  formatLogTimestamp,
} from '../../base/step-trace.ts';
import type { CompletedCallInfo, MethodObserver, GrpcCallObserver } from '../../wire/server/observer.ts';
import { isReadOnlyTxn } from '../txn/checks.ts';
import { formatRequestKeys, formatPutForLog, formatRangeForLog, formatTxnForLog } from '../txn/request-text.ts';

const slowReadMessage = 'apply request took too long';
const statsMessage = 'request stats';

export interface SlowRequestLogOptions {
  readonly log: Log;
  readonly clock: Clock;
  /** `--warning-unary-request-duration` and `--warning-apply-duration`. */
  readonly slowMs: number;
  readonly slowApplyMs: number;
  /** Whether to include keys in the log lines (`--log-request-keys`). */
  readonly showsKeys?: boolean;
  /**
   * When the member began to apply the newest entry, monotonic ms. Read by calls that are answered
   * right after their entry was applied.
   */
  readonly applyBeganMs: () => number;
  /** Called when a read took longer than `slowApplyMs`. */
  readonly onSlowRead: () => void;
}

export class SlowRequestLog implements GrpcCallObserver {
  readonly #inner: GrpcCallObserver;
  readonly #options: SlowRequestLogOptions;

  /** @param inner  the wrapped observer, which is called first */
  constructor(inner: GrpcCallObserver, options: SlowRequestLogOptions) {
    this.#inner = inner;
    this.#options = options;
  }

  method(method: MethodDef): MethodObserver {
    const inner = this.#inner.method(method);
    if (method.requestStream || method.responseStream) return inner;
    // The response size is reported just before the call ends, in the same event loop turn.
    let answerBytes = 0;
    const { log, slowMs, slowApplyMs } = this.#options;
    const leastMs = Math.min(slowMs, slowApplyMs, slowTraceThresholdMs);
    return {
      started: () => inner.started(),
      handled: (call, code, durationMs) => {
        inner.handled(call, code, durationMs);
        if (durationMs > leastMs || log.debugEnabled)
          this.#inspectCall(call, { code, durationMs, answerBytes: code === Code.OK ? answerBytes : 0 });
      },
      received: (bytes) => inner.received(bytes),
      sent: (bytes) => {
        answerBytes = bytes;
        inner.sent(bytes);
      },
    };
  }

  #inspectCall(call: CompletedCallInfo, end: CallOutcome): void {
    const { log, slowMs, slowApplyMs, onSlowRead } = this.#options;
    const { durationMs } = end;
    const slowRead = durationMs > slowApplyMs && isRead(call);
    if (slowRead) onSlowRead();
    // A cold or overloaded member may have thousands of slow calls at once: do not build lines that log sampling would
    // drop.
    const showsRead = slowRead && !log.drops('warn', slowReadMessage);
    const showsTrace = durationMs > slowTraceThresholdMs && !log.drops('info', slowTraceLogMessage);
    const showsStats = log.debugEnabled || (durationMs > slowMs && !log.drops('warn', statsMessage));
    if (!showsRead && !showsTrace && !showsStats) return;
    // `request` is undefined if the call ended before its request had arrived.
    const seen = call.request === undefined ? undefined : summarizers.get(call.method.path)?.(call, end.code);
    if (showsRead && seen?.read !== undefined) this.#slowRead(seen.read, call, end);
    if (showsTrace && seen?.trace !== undefined) this.#trace(seen.trace, call, end);
    if (showsStats) this.#stats(call, seen?.stats, end);
  }

  #slowRead(read: SlowRead, call: CompletedCallInfo, { durationMs, answerBytes, code }: CallOutcome): void {
    const { log, slowApplyMs } = this.#options;
    log.warn(slowReadMessage, {
      took: formatDuration(durationMs),
      'expected-duration': formatDuration(slowApplyMs),
      prefix: read.prefix,
      request: read.request,
      response: code === Code.OK ? `${read.response} size:${answerBytes}` : '',
      ...(code === Code.OK ? {} : { error: errorText(call, code) }),
      ...this.#keys(call),
    });
  }

  #keys({ request }: CompletedCallInfo): { readonly keys?: readonly string[] } {
    const keys =
      this.#options.showsKeys === true && typeof request === 'object' && request !== null
        ? formatRequestKeys(request)
        : [];
    return keys.length === 0 ? {} : { keys };
  }

  #trace(trace: TraceSteps, call: CompletedCallInfo, { durationMs }: CallOutcome): void {
    const { log, clock, applyBeganMs } = this.#options;
    const endMs = clock.mono();
    const startMs = endMs - durationMs;
    const steps: TraceStep[] = [];
    if (trace.written) {
      const began = Math.min(endMs, Math.max(startMs, call.workedMs ?? applyBeganMs()));
      steps.push({ name: 'process raft request', endMs: began }, { name: trace.last, endMs });
    } else {
      if (call.agreedMs !== undefined)
        steps.push({ name: 'agreement among raft nodes before linearized reading', endMs: call.agreedMs });
      if (call.workedMs !== undefined) steps.push({ name: 'range keys from the store', endMs: call.workedMs });
      steps.push({ name: trace.last, endMs });
    }
    logTraceIfSlow(log, clock, { operation: trace.operation, detail: trace.detail, startMs, endMs, steps });
  }

  #stats(call: CompletedCallInfo, stats: Stats | undefined, { code, durationMs, answerBytes }: CallOutcome): void {
    const { log, clock } = this.#options;
    const fields = {
      'start time': formatLogTimestamp(clock.wall() - durationMs),
      'time spent': formatDuration(durationMs),
      remote: call.peer.address,
      'response type': call.method.path,
      code,
      'request count': stats?.requestCount ?? -1,
      'request size': stats?.requestBytes ?? -1,
      'response count': stats?.responseCount ?? -1,
      'response size': stats === undefined ? -1 : answerBytes,
      'request content': stats?.content ?? '',
      ...this.#keys(call),
    };
    // As in etcd, when debug logging is enabled, even slow calls are logged at debug level.
    if (log.debugEnabled) log.debug(statsMessage, fields);
    else log.warn(statsMessage, fields);
  }
}

interface CallOutcome {
  readonly code: Code;
  readonly durationMs: number;
  readonly answerBytes: number;
}

/** The counts and sizes in a `request stats` log line, computed as in etcd. Calls without them log −1. */
interface Stats {
  readonly requestCount: number;
  readonly requestBytes: number;
  readonly responseCount: number;
  readonly content: string;
}

interface SlowRead {
  readonly prefix: string;
  readonly request: string;
  readonly response: string;
}

interface TraceSteps {
  readonly operation: string;
  readonly detail: readonly (readonly [string, unknown])[];
  /** Whether the call went through the raft log. */
  readonly written: boolean;
  readonly last: string;
}

interface CallSummary {
  readonly stats: Stats | undefined;
  readonly read: SlowRead | undefined;
  /** The steps for the `trace` log line; undefined for a failed write, for which etcd logs no steps. */
  readonly trace: TraceSteps | undefined;
}

function isRead({ method, request }: CompletedCallInfo): boolean {
  if (request === undefined) return false;
  return method.path === KV.range.path || (method.path === KV.txn.path && isReadOnlyTxn(request as TxnRequest));
}

type CallSummarizer = (call: CompletedCallInfo, code: Code) => CallSummary;

const summarizers: ReadonlyMap<string, CallSummarizer> = new Map<string, CallSummarizer>([
  [KV.range.path, summarizeRange],
  [KV.put.path, summarizePut],
  [KV.deleteRange.path, summarizeDelete],
  [KV.txn.path, summarizeTxn],
  [KV.compact.path, summarizeCompaction],
]);

function summarizeRange(call: CompletedCallInfo): CallSummary {
  const request = call.request as RangeRequest;
  const rows = call.rows ?? 0;
  const content = formatRangeForLog(request);
  return {
    stats: { requestCount: 0, requestBytes: call.requestBytes.length, responseCount: call.rowsInAll ?? 0, content },
    read: { prefix: 'read-only range ', request: content, response: `range_response_count:${rows}` },
    trace: {
      operation: 'range',
      detail: [
        ['range_begin_size', request.key.length],
        ['range_end_size', request.rangeEnd.length],
        ...(call.answer === undefined
          ? []
          : ([
              ['response_count', rows],
              ['response_revision', readHeaderRevision(call)],
            ] as const)),
      ],
      written: false,
      last: 'assemble the response',
    },
  };
}

function summarizePut(call: CompletedCallInfo, code: Code): CallSummary {
  const request = call.request as PutRequest;
  const bytes = call.requestBytes.length;
  return {
    stats: { requestCount: 1, requestBytes: bytes, responseCount: 0, content: formatPutForLog(request) },
    read: undefined,
    trace:
      code === Code.OK
        ? writeTraceSteps('put', [
            ['key_size', request.key.length],
            ['req_size', bytes],
            ['response_revision', readHeaderRevision(call)],
          ])
        : undefined,
  };
}

function summarizeDelete(call: CompletedCallInfo): CallSummary {
  const content = formatRangeForLog(call.request as DeleteRangeRequest);
  const deleted = decodeResponse(call, DeleteRangeResponse)?.deleted ?? 0;
  return {
    stats: { requestCount: 0, requestBytes: call.requestBytes.length, responseCount: deleted, content },
    read: undefined,
    trace: undefined,
  };
}

function summarizeTxn(call: CompletedCallInfo, code: Code): CallSummary {
  const request = call.request as TxnRequest;
  const answer = decodeResponse(call, TxnResponse);
  const readOnly = isReadOnlyTxn(request);
  // Count the operations of the branch that ran.
  const ops = answer === undefined ? [] : answer.succeeded ? request.success : request.failure;
  let bytes = 0;
  for (const op of ops) bytes += RequestOp.encode(op).length;
  const content = formatTxnForLog(request);
  const ranges = (answer?.responses ?? [])
    .filter((r) => r.responseRange !== undefined)
    .map((r) => `range_response_count:${r.responseRange?.kvs.length ?? 0}`);
  const detail = [
    ['read_only', readOnly],
    ['number_of_response', answer?.responses.length ?? 0],
    ['response_revision', answer?.header?.revision ?? 0],
  ] as const;
  return {
    stats: {
      requestCount: ops.length,
      requestBytes: bytes,
      responseCount: 0,
      content: answer === undefined ? '' : content,
    },
    read: readOnly
      ? { prefix: 'read-only txn ', request: content, response: `responses:<${ranges.join(' ')}>` }
      : undefined,
    trace: readOnly
      ? { operation: 'transaction', detail, written: false, last: 'assemble the response' }
      : code === Code.OK
        ? writeTraceSteps('transaction', detail)
        : undefined,
  };
}

function summarizeCompaction(call: CompletedCallInfo, code: Code): CallSummary {
  const { revision, physical } = call.request as CompactionRequest;
  const detail = [
    ['revision', revision],
    ['response_revision', readHeaderRevision(call)],
  ] as const;
  const last = physical ? 'physically apply compaction' : 'schedule compaction';
  return {
    stats: undefined,
    read: undefined,
    trace: code === Code.OK ? writeTraceSteps('compact', detail, last) : undefined,
  };
}

function writeTraceSteps(operation: string, detail: TraceSteps['detail'], last = 'apply to the store'): TraceSteps {
  return { operation, detail, written: true, last };
}

/** The largest response that is decoded again for the log, in bytes. */
const responseBytesMax = 1024 * 1024;

/** Decodes the response again, unless it is too large. */
function decodeResponse<T>(call: CompletedCallInfo, codec: { decode(bytes: Uint8Array): T }): T | undefined {
  const { answer } = call;
  if (answer === undefined) return undefined;
  let bytes = 0;
  for (const part of answer) bytes += part.length;
  return bytes > responseBytesMax ? undefined : codec.decode(Buffer.concat(answer));
}

/** The revision in the header, which is the first part of the response. */
function readHeaderRevision(call: CompletedCallInfo): number {
  const first = call.answer?.[0];
  return first === undefined ? 0 : (DeleteRangeResponse.decode(first).header?.revision ?? 0);
}

function errorText(call: CompletedCallInfo, code: Code): string {
  return call.failure?.message ?? (code === Code.Canceled ? 'context canceled' : 'context deadline exceeded');
}
