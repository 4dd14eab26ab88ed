/**
 * The KV service, the one with the most calls. A put creates one proposal object, and a get reuses
 * a pooled one; see `context.ts` for the common part.
 */
import { RangeRequestHandler } from './range/range-handler.ts';
import { raftRequestFieldNumber } from '../consensus/proposals.ts';
import type { CompactionRequest, CompactionResponse } from '../../api/gen/etcdserverpb.ts';
import { KV } from '../../api/gen/methods.ts';
import type { Status } from '../../api/status.ts';
import { mustExist } from '../../base/invariant.ts';
import type { TraceSpan } from '../../base/trace.ts';
import type { UnaryCall } from '../../wire/call.ts';
import { putQuotaCost, txnQuotaCost } from '../apply/quota.ts';
import type { ApplyResult, ProposalCallback } from '../../api/proposal.ts';
import {
  checkDeleteRangeRequest,
  checkPutRequest,
  checkRangeRequest,
  checkTxnRequest,
  isReadOnlyTxn,
  isSerializableTxn,
  txnReturnsNoKeys,
} from '../txn/checks.ts';
import { failCallOnError, type ServiceContext } from './context.ts';
import type { QuotaGuard } from './quota-guard.ts';
import { registerRangeStream } from './range/stream.ts';
import { countKeysInRange, estimateTxnScan } from './sharing/scan-cost.ts';

export function registerKVService(context: ServiceContext, quota: QuotaGuard): void {
  const { member } = context;
  const ranges = new RangeRequestHandler(context);
  context.unary(KV.range, (call, info) => ranges.range(call, info), {
    learner: (r) => r.serializable,
    check: (call) => failCallOnError(call, checkRangeRequest(call.request)),
    read: (r) => !r.serializable,
  });
  context.unary(KV.put, (call, info) => context.propose(call, info, raftRequestFieldNumber.put, call.request), {
    check: (call) =>
      quota.admits(call, putQuotaCost(call.request)) && failCallOnError(call, checkPutRequest(call.request)),
  });
  context.unary(
    KV.deleteRange,
    (call, info) => {
      call.keysScanned = countKeysInRange(member.backend, call.request);
      context.propose(call, info, raftRequestFieldNumber.deleteRange);
    },
    {
      check: (call) => failCallOnError(call, checkDeleteRangeRequest(call.request)),
    },
  );
  context.unary(
    KV.txn,
    (call, info) => {
      call.keysScanned = estimateTxnScan(member.backend, call.request);
      if (isReadOnlyTxn(call.request)) ranges.txn(call, info);
      else context.propose(call, info, raftRequestFieldNumber.txn, call.request);
    },
    {
      check: (call) =>
        quota.admits(call, txnQuotaCost(call.request)) &&
        failCallOnError(call, checkTxnRequest(call.request, member.config.maxTxnOps)),
      read: (r) => isReadOnlyTxn(r) && !isSerializableTxn(r),
      short: txnReturnsNoKeys,
    },
  );
  context.unary(KV.compact, (call, info) =>
    member.propose({ compaction: call.request }, info, new CompactionCall(context, call)),
  );
  registerRangeStream(context, ranges.work);
}

/** A compaction is answered once it is applied; with `physical`, once its last row is removed. */
class CompactionCall implements ProposalCallback {
  readonly span: TraceSpan | undefined;
  readonly #context: ServiceContext;
  readonly #call: UnaryCall<CompactionRequest, CompactionResponse>;

  constructor(context: ServiceContext, call: UnaryCall<CompactionRequest, CompactionResponse>) {
    this.span = call.span?.work;
    this.#context = context;
    this.#call = call;
  }

  complete(error: Status | undefined, result: ApplyResult | undefined): void {
    const failed = error ?? result?.error;
    if (failed !== undefined) return this.#context.fail(this.#call, failed);
    const applied = mustExist(result, 'what was not refused has a result');
    this.#call.workedMs = this.#context.member.clock.mono();
    const reply = (): void => this.#call.replyEncoded(this.#context.frame(applied));
    if (!this.#call.request.physical || applied.whenCompacted === undefined) return reply();
    const endWait = this.#context.failOnStall(this.#call);
    applied.whenCompacted(() => {
      endWait();
      reply();
    });
  }
}
