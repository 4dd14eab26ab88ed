/** The Lease service: grants, revokes, renews and lists leases, and reports their remaining TTL. */
import {
  type LeaseGrantRequest,
  type LeaseGrantResponse,
  type LeaseKeepAliveRequest,
  type LeaseKeepAliveResponse,
  LeaseTimeToLiveResponse,
} from '../../api/gen/etcdserverpb.ts';
import { Lease } from '../../api/gen/methods.ts';
import { errors, type Status } from '../../api/status.ts';
import { CooperativeScheduler, type CooperativeTask } from '../../base/slicing/cooperative-scheduler.ts';
import type { UnaryCall } from '../../wire/call.ts';
import { leaseGrantCostBytes } from '../apply/quota.ts';
import type { AuthInfo } from '../../api/proposal.ts';
import type { MemberFacade } from '../consensus/facade.ts';
import { failCallOnError, type ServiceContext } from './context.ts';
import type { GuardedStreamRequest, StreamCallScope } from './stream-scope.ts';
import { LeaseListResponder } from './lease-list.ts';
import type { QuotaGuard } from './quota-guard.ts';
import type { LeaseRenewers } from './sharing/lease-renewers.ts';

/**
 * Maximum number of unanswered keepalives per stream; above this, the member stops reading from the stream. A client
 * sends one keepalive per lease every third of its TTL.
 */
const keepAliveQueueMax = 1024;
/** Maximum number of renewals of one stream that wait for the leader: 850 per second at a round trip of 150 ms. */
const concurrentRenewalsMax = 128;
/** A confirmation that has waited longer than this to be sent overstates the TTL, so it is repeated, ms. */
const confirmationAgeMsMax = 1000;
/** Number of a lease's keys that are encoded between yields, which takes about 0.2 ms. */
const keysPerPart = 1024;
const signBit = 1n << 63n;

export function registerLeaseService(context: ServiceContext, quota: QuotaGuard, renewers: LeaseRenewers): void {
  const { member } = context;
  context.unary(Lease.leaseGrant, (call, info) => grant(context, call, info), {
    check: (call) =>
      failCallOnError(
        call,
        member.lessor.count >= context.limits.leasesMax ? errors.requestTooManyRequests : undefined,
      ) && quota.admits(call, leaseGrantCostBytes),
  });
  context.unary(Lease.leaseRevoke, (call, info) => context.propose(call, info, { leaseRevoke: call.request }));
  context.stream(
    Lease.leaseKeepAlive,
    (scope) => {
      new KeepAliveSession(context, scope, renewers);
    },
    { whileStalled: true },
  );
  const encoding = new CooperativeScheduler(member.clock);
  context.unary(Lease.leaseTimeToLive, (call, info) => {
    const { ID, keys } = call.request;
    member.leaseTimeToLive(ID, keys, (error, lease) => {
      if (error !== undefined) return context.fail(call, error);
      // Check permissions again, since keys may have been attached to the lease during the request to the leader.
      const denied = keys ? (context.recheckAuth(info) ?? member.auth.checkLease(info, ID, false)) : undefined;
      if (denied !== undefined) call.fail(denied);
      if (denied !== undefined || lease === undefined) return;
      const head = { header: context.currentHeader(), ID, TTL: lease.ttl, grantedTTL: lease.grantedTtl };
      if (lease.keys.length <= keysPerPart) call.reply({ ...head, keys: [...lease.keys] });
      else encoding.run(replyWithManyKeys(call, LeaseTimeToLiveResponse.encode(head), lease.keys));
    });
  });
  const lists = new LeaseListResponder(context);
  context.unary(Lease.leaseLeases, (call, info) => lists.answer(call, info));
}

/** The keys are the response's last field, so their parts can follow its `head`. */
function* replyWithManyKeys(
  call: Pick<UnaryCall, 'cancelled' | 'replyEncoded'>,
  head: Uint8Array,
  keys: readonly Uint8Array[],
): CooperativeTask {
  const parts = [head];
  for (let from = 0; from < keys.length && !call.cancelled; from += keysPerPart) {
    parts.push(LeaseTimeToLiveResponse.encode({ keys: keys.slice(from, from + keysPerPart) }));
    yield;
  }
  call.replyEncoded(parts);
}

function grant(
  context: ServiceContext,
  call: UnaryCall<LeaseGrantRequest, LeaseGrantResponse>,
  info: AuthInfo | undefined,
): void {
  const { request } = call;
  context.propose(call, info, {
    leaseGrant: { TTL: request.TTL, ID: request.ID === 0n ? pickUnusedLeaseId(context.member) : request.ID },
  });
}

/** Chooses a positive id that no lease has. */
export function pickUnusedLeaseId(member: MemberFacade): bigint {
  for (;;) {
    const id = member.nextId() & (signBit - 1n);
    if (id !== 0n && !member.lessor.has(id)) return id;
  }
}

interface Renewal {
  result: LeaseKeepAliveResponse | Status | undefined;
  /** Set while the result is a confirmation: the lease, and when it was renewed, monotonic ms. */
  confirmed?: { readonly id: bigint; readonly atMs: number } | undefined;
}

/** A keepalive stream. Its renewals run concurrently, and are answered in the order of the requests. */
class KeepAliveSession {
  readonly #context: ServiceContext;
  readonly #scope: StreamCallScope<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;
  readonly #renewers: LeaseRenewers;
  readonly #queue: GuardedStreamRequest<LeaseKeepAliveRequest>[] = [];
  readonly #renewals: Renewal[] = [];
  #isProcessing = false;
  #full = false;
  #halfClosed = false;

  constructor(
    context: ServiceContext,
    scope: StreamCallScope<LeaseKeepAliveRequest, LeaseKeepAliveResponse>,
    renewers: LeaseRenewers,
  ) {
    this.#renewers = renewers;
    this.#context = context;
    this.#scope = scope;
    const { call } = scope;
    scope.onRequest = (request) => {
      this.#queue.push(request);
      if (this.#queue.length > keepAliveQueueMax) call.pause();
      this.#processQueue();
    };
    call.onHalfClose = () => {
      this.#halfClosed = true;
      this.#processQueue();
    };
    call.onDrain = () => {
      this.#full = false;
      this.#processQueue();
    };
  }

  #processQueue(): void {
    // The leader usually completes a renewal synchronously, which must not re-enter the loop.
    if (this.#isProcessing) return;
    this.#isProcessing = true;
    while (!this.#full && !this.#scope.over && (this.#respondToOldest() || this.#startRenewal()));
    this.#isProcessing = false;
    if (this.#halfClosed && this.#queue.length === 0 && this.#renewals.length === 0) this.#scope.end();
  }

  /** Returns false if the oldest renewal has no result yet. */
  #respondToOldest(): boolean {
    const { result, confirmed } = this.#renewals[0] ?? {};
    if (result === undefined) return false;
    if (confirmed !== undefined && this.#context.member.clock.mono() - confirmed.atMs > confirmationAgeMsMax) {
      // Repeat all at once. One by one, each would take a round trip to the leader.
      for (const renewal of this.#renewals)
        if (renewal.confirmed !== undefined) this.#renew(renewal, renewal.confirmed.id);
      return true;
    }
    this.#renewals.shift();
    if ('code' in result) this.#scope.fail(result);
    else this.#full = !this.#scope.call.send(result);
    return true;
  }

  /** Returns false if no request is waiting, or too many renewals are in progress. */
  #startRenewal(): boolean {
    const next = this.#renewals.length < concurrentRenewalsMax ? this.#queue.shift() : undefined;
    if (next === undefined) return false;
    const { call } = this.#scope;
    if (this.#queue.length === keepAliveQueueMax) call.resume();
    const renewal: Renewal = { result: undefined };
    this.#renewals.push(renewal);
    const id = next.open((refusal) => (renewal.result = refusal))?.ID;
    if (id !== undefined) this.#renew(renewal, id);
    return true;
  }

  #renew(renewal: Renewal, id: bigint): void {
    renewal.result = renewal.confirmed = undefined;
    // The header contains the revision before the renewal.
    const header = this.#context.currentHeader();
    const span = this.#scope.call.span?.child('lease_renew', { id });
    this.#context.member.renewLease(id, (error, ttl) => {
      span?.end();
      if (error === undefined) {
        renewal.confirmed = { id, atMs: this.#context.member.clock.mono() };
        this.#renewers.record(id, this.#scope.call.peer.address, renewal.confirmed.atMs);
      }
      renewal.result =
        error === errors.leaseNotFound ? { header, ID: id, TTL: 0 } : (error ?? { header, ID: id, TTL: ttl });
      this.#processQueue();
    });
  }
}
