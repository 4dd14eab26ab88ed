/**
 * Applies one committed entry, logs it if it was slow or failed, and answers the request that
 * proposed it.
 */
import { compareVersions, majorMinorVersion } from '../../base/version.ts';
import {
  AlarmRequest_AlarmAction,
  AlarmType,
  type DeleteRangeRequest,
  InternalRaftRequest,
  type PutRequest,
  RequestHeader,
  type TxnRequest,
} from '../../api/gen/etcdserverpb.ts';
import { errors, type Status } from '../../api/status.ts';
import { formatDuration } from '../../base/duration.ts';
import type { Entry } from '../../raft/types.ts';
import type { AlarmStore } from '../alarm/alarm-store.ts';
import type { Applier } from '../apply/applier.ts';
import { isV2Request, skipInternalV2Request } from '../apply/v2-request.ts';
import type { ApplyResult, ProposalCallback } from '../../api/proposal.ts';
import { formatRequestForLog } from '../txn/request-text.ts';
import type { MemberComponentOptions } from './component-options.ts';
import {
  completionFromCallback,
  raftRequestFieldNumber,
  type ProposalTracker,
  type PendingProposal,
} from './proposals.ts';
import type { RaftTraceSpans } from './raft-spans.ts';

export interface EntryApplierOptions extends Pick<
  MemberComponentOptions,
  'clock' | 'cluster' | 'config' | 'log' | 'memberId'
> {
  readonly clusterId: bigint;
  readonly alarms: AlarmStore;
  readonly applier: Applier;
  readonly proposals: ProposalTracker;
  readonly spans: RaftTraceSpans;
  /** Reports each applied request, and how long applying it took. */
  readonly onApplied?: ((request: InternalRaftRequest, result: ApplyResult, ms: number) => void) | undefined;
  /** Reports the total duration of one time slice of consecutively applied entries. */
  readonly onSlice?: ((ms: number) => void) | undefined;
  /** Reports that a member has published its name and client URLs. */
  readonly onMemberPublished?: (() => void) | undefined;
}

export class EntryApplier {
  readonly #options: EntryApplierOptions;
  /** The callback of the request that was just applied. It is called only after the consistent index has been set. */
  #completion: ProposalCallback | undefined;
  #result: ApplyResult | undefined;
  readonly #frameHeader = RequestHeader.create();
  readonly #putFrame = emptyFrame(this.#frameHeader);
  readonly #txnFrame = emptyFrame(this.#frameHeader);
  readonly #deleteFrame = emptyFrame(this.#frameHeader);
  /** An entry whose application spans several event-loop turns. */
  #paused: { readonly request: InternalRaftRequest; readonly beganMs: number; begun: boolean } | undefined;
  readonly #budget: { untilMs: number; readonly isOver: () => boolean };
  /** Time at which the previous entry was finished, monotonic ms. */
  #sliceMs = 0;
  /** When the current time slice of applying entries began. */
  #sliceBeganMs = 0;
  /** Time at which applying the newest entry began, monotonic ms. */
  beganMs = 0;
  /** Number of entries and of reads that took longer than `--warning-apply-duration`. */
  slow = 0;

  constructor(options: EntryApplierOptions) {
    this.#options = options;
    const { clock } = options;
    this.#budget = { untilMs: 0, isOver: () => clock.mono() >= this.#budget.untilMs };
  }

  /**
   * Responds to the caller that proposed the entry just applied. @returns false if no local caller is waiting for it
   */
  answer(): boolean {
    const completion = this.#completion;
    if (completion === undefined) return false;
    const result = this.#result;
    this.#completion = undefined;
    this.#result = undefined;
    completion.complete(undefined, result);
    return true;
  }

  /** Ends the request of an entry that has waited too long for a corrupt row. The entry is still applied later. */
  #expireCaller(beganMs: number): void {
    const { clock, proposals } = this.#options;
    const completion = this.#completion;
    if (completion === undefined || clock.mono() - beganMs < proposals.timeoutMs) return;
    this.#completion = undefined;
    completion.complete(errors.timeout, undefined);
  }

  /**
   * Applies one non-empty entry. The caller then sets the consistent index and calls `answer`.
   *
   * @returns false if the entry is not finished by `untilMs`: pass the same entry again in a later event-loop turn,
   * before any other
   * @throws RowRepairPendingError if the entry needs a row that is being fetched from another member. It has had no
   * effect, so pass it again in this case too
   */
  apply(entry: Entry, untilMs: number): boolean {
    this.#budget.untilMs = untilMs;
    const paused = this.#paused;
    if (paused !== undefined) {
      const { applier } = this.#options;
      const { begun } = paused;
      if (!begun) this.#expireCaller(paused.beganMs);
      // Clear `begun` during the call. If the call throws, the retry then starts the request from the beginning.
      paused.begun = false;
      const result = begun ? applier.goOn() : applier.begin(paused.request, this.#budget);
      paused.begun = true;
      if (result === undefined) return false;
      this.#paused = undefined;
      this.#sliceMs = paused.beganMs;
      this.#applied(entry, paused.request, result);
      return true;
    }
    // Postpone the entry while watchers are too far behind (backpressure). Do not postpone it during shutdown
    // (`untilMs` is Infinity): no other work runs then, so the watchers would never catch up. In that case, their
    // pending events are delivered synchronously.
    if (untilMs !== Infinity && this.#options.applier.mustWait) return false;
    const proposal = this.#options.proposals.claimLed(entry.Data);
    let request: InternalRaftRequest;
    if (proposal !== undefined) {
      this.#completion = this.#options.proposals.take(proposal);
      request = this.#proposedRequest(proposal, entry.Data);
      // The proposal object may stay in the timeout queue for a while, so free its buffers now.
      proposal.data = undefined;
      proposal.message = undefined;
    } else {
      if (isV2Request(entry.Data)) {
        skipInternalV2Request(entry.Data);
        return true;
      }
      request = InternalRaftRequest.decode(entry.Data);
      this.#completion = this.#options.proposals.claim(request.header?.ID ?? request.ID);
    }
    // Skip a read that no caller waits for, since it has no effect.
    if (this.#completion === undefined && hasNoSideEffect(request)) return true;
    const { cluster } = this.#options;
    const versionBefore = cluster.version;
    let result: ApplyResult | undefined;
    try {
      result = this.#options.applier.begin(request, this.#budget);
    } catch (error) {
      this.#paused = { request, beganMs: this.#sliceMs, begun: false };
      throw error;
    }
    if (result === undefined) {
      this.#paused = { request, beganMs: this.#sliceMs, begun: true };
      return false;
    }
    if (cluster.version !== undefined && cluster.version !== versionBefore)
      this.#logVersionChange(cluster.version, versionBefore);
    if (request.clusterMemberAttrSet !== undefined) this.#options.onMemberPublished?.();
    this.#applied(entry, request, result);
    return true;
  }

  #applied(entry: Entry, request: InternalRaftRequest, result: ApplyResult): void {
    if (this.#completion !== undefined) this.#result = result;
    const now = this.#options.clock.mono();
    const span = this.#completion?.span;
    if (span !== undefined) this.#options.spans.applied(entry.Data, span, this.#sliceMs, now, entry.Index);
    const ms = now - this.#sliceMs;
    this.beganMs = this.#sliceMs;
    this.#sliceMs = now;
    this.#options.onApplied?.(request, result, ms);
    if (ms > this.#options.config.warningApplyMs) this.#logSlowApply(entry, result, ms);
    if (result.error !== undefined && result.error !== errors.compacted) this.#logFailedApply(entry, result.error, ms);
    if (result.error === errors.noSpace && !this.#options.alarms.isRaised(AlarmType.NOSPACE)) this.#raiseNoSpace();
  }

  /**
   * Returns the InternalRaftRequest for a local proposal. If the gRPC service has already decoded the request, that
   * message is used instead of decoding the entry. All requests of one kind share one InternalRaftRequest object, which
   * is safe because applying keeps no reference to it.
   */
  #proposedRequest({ field, message, time }: PendingProposal, data: Uint8Array): InternalRaftRequest {
    this.#frameHeader.time = time;
    if (message !== undefined)
      switch (field) {
        case raftRequestFieldNumber.put:
          this.#putFrame.put = message as PutRequest;
          return this.#putFrame;
        case raftRequestFieldNumber.txn:
          this.#txnFrame.txn = message as TxnRequest;
          return this.#txnFrame;
        case raftRequestFieldNumber.deleteRange:
          this.#deleteFrame.deleteRange = message as DeleteRangeRequest;
          return this.#deleteFrame;
      }
    return InternalRaftRequest.decode(data);
  }

  /**
   * Call this when a time slice of applying entries begins, so that the first entry's duration is measured from now.
   */
  beginApplySlice(nowMs: number): void {
    this.#sliceMs = nowMs;
    this.#sliceBeganMs = nowMs;
  }

  endApplySlice(): void {
    this.#options.onSlice?.(this.#sliceMs - this.#sliceBeganMs);
  }

  #logSlowApply(entry: Entry, result: ApplyResult, ms: number): void {
    this.slow++;
    // Decode the entry again: the applied request may be the reused wrapper object, which has no request ID.
    const request = InternalRaftRequest.decode(entry.Data);
    const failed = result.error !== undefined;
    let bytes = 0;
    // Skip logins: reading the body of their response would sign the token.
    if (!failed && request.authenticate === undefined) for (const part of result.body) bytes += part.length;
    this.#options.log.warn('apply request took too long', {
      took: formatDuration(ms),
      'expected-duration': formatDuration(this.#options.config.warningApplyMs),
      prefix: '',
      request: formatRequestForLog(request),
      response: failed ? '' : `size:${bytes}`,
      ...(result.error === undefined ? {} : { error: result.error.message }),
    });
  }

  #logFailedApply(entry: Entry, error: Status, ms: number): void {
    this.#options.log.warn('failed to apply request', {
      took: formatDuration(ms),
      request: formatRequestForLog(InternalRaftRequest.decode(entry.Data)),
      response: '',
      error: error.message,
    });
  }

  #logVersionChange(version: string, before: string | undefined): void {
    const ids = { 'cluster-id': this.#options.clusterId, 'local-member-id': this.#options.memberId };
    if (before === undefined)
      this.#options.log.info('set initial cluster version', { ...ids, 'cluster-version': majorMinorVersion(version) });
    else {
      this.#options.log.info('updated cluster version', {
        ...ids,
        from: majorMinorVersion(before),
        to: majorMinorVersion(version),
      });
      if (compareVersions(version, before) < 0)
        this.#options.log.info('Cluster version downgrade detected, forcing snapshot', {
          'prev-cluster-version': before,
          'new-cluster-version': version,
        });
    }
    this.#options.log.info('enabled capabilities for version', { 'cluster-version': majorMinorVersion(version) });
  }

  /**
   * Raises the NOSPACE alarm. The write that exceeded the quota has taken effect on every member;
   * from now on, further writes are refused before they are proposed.
   */
  #raiseNoSpace(): void {
    this.#options.log.warn('message exceeded backend quota; raising alarm', {
      'quota-size-bytes': this.#options.config.quotaBackendBytes,
      error: errors.noSpace.message,
    });
    this.#options.proposals.propose(
      {
        alarm: {
          memberID: this.#options.memberId,
          action: AlarmRequest_AlarmAction.ACTIVATE,
          alarm: AlarmType.NOSPACE,
        },
      },
      undefined,
      completionFromCallback(() => {}),
    );
  }
}

function emptyFrame(header: RequestHeader): InternalRaftRequest {
  return { ...InternalRaftRequest.create(), header };
}

function hasNoSideEffect(request: InternalRaftRequest): boolean {
  return (
    request.range !== undefined ||
    request.authStatus !== undefined ||
    request.authUserGet !== undefined ||
    request.authUserList !== undefined ||
    request.authRoleGet !== undefined ||
    request.authRoleList !== undefined
  );
}
