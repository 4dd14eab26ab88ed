/** The Lease service: grants, revokes, renews and lists leases, and reports their remaining TTL. */
import type {
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
} from '../../api/gen/etcdserverpb.ts';
import { Lease } from '../../api/gen/methods.ts';
import { errors } from '../../api/status.ts';
import type { UnaryCall } from '../../wire/call.ts';
import { leaseGrantCostBytes } from '../apply/quota.ts';
import type { AuthInfo } from '../../api/proposal.ts';
import type { MemberFacade } from '../consensus/facade.ts';
import { failCallOnError, type ServiceContext } from './context.ts';
import type { GuardedStreamRequest, StreamCallScope } from './stream-scope.ts';
import { LeaseListResponder } from './lease-list.ts';
import type { QuotaGuard } from './quota-guard.ts';

/**
 * Maximum number of unanswered keepalives per stream; above this, the member stops reading from the stream. A client
 * sends one keepalive per lease every third of its TTL.
 */
const keepAliveQueueMax = 1024;
const signBit = 1n << 63n;

export function registerLeaseService(context: ServiceContext, quota: QuotaGuard): void {
  const { member } = context;
  context.unary(Lease.leaseGrant, (call, info) => grant(context, call, info), {
    check: (call) =>
      failCallOnError(
        call,
        member.lessor.count >= context.limits.leasesMax ? errors.requestTooManyRequests : undefined,
      ) && quota.admits(call, leaseGrantCostBytes),
  });
  context.unary(Lease.leaseRevoke, (call, info) => context.propose(call, info, { leaseRevoke: call.request }));
  context.stream(Lease.leaseKeepAlive, (scope) => {
    new KeepAliveSession(context, scope);
  });
  context.unary(Lease.leaseTimeToLive, (call, info) => {
    const { ID, keys } = call.request;
    member.leaseTimeToLive(ID, keys, (error, lease) => {
      if (error !== undefined) return call.fail(error);
      // Check permissions again, since keys may have been attached to the lease during the request to the leader.
      const denied = keys ? (context.recheckAuth(info) ?? member.auth.checkLease(info, ID, false)) : undefined;
      if (denied !== undefined) call.fail(denied);
      else if (lease !== undefined)
        call.reply({
          header: context.currentHeader(),
          ID,
          TTL: lease.ttl,
          grantedTTL: lease.grantedTtl,
          keys: [...lease.keys],
        });
    });
  });
  const lists = new LeaseListResponder(context);
  context.unary(Lease.leaseLeases, (call, info) => lists.answer(call, info));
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

/** A keepalive stream. Its requests are handled one after the other, in order. */
class KeepAliveSession {
  readonly #context: ServiceContext;
  readonly #scope: StreamCallScope<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;
  readonly #queue: GuardedStreamRequest<LeaseKeepAliveRequest>[] = [];
  #busy = false;
  #full = false;
  #halfClosed = false;

  constructor(context: ServiceContext, scope: StreamCallScope<LeaseKeepAliveRequest, LeaseKeepAliveResponse>) {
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
    const { member } = this.#context;
    const { call } = this.#scope;
    while (!this.#busy && !this.#full && !this.#scope.over) {
      const next = this.#queue.shift();
      if (next === undefined) {
        if (this.#halfClosed) this.#scope.end();
        return;
      }
      if (this.#queue.length === keepAliveQueueMax) call.resume();
      const request = next.open();
      if (request === undefined) return;
      const id = request.ID;
      // The header contains the revision before the renewal.
      const header = this.#context.currentHeader();
      let inTurn = true;
      this.#busy = true;
      const span = call.span?.child('lease_renew', { id });
      member.renewLease(id, (error, ttl) => {
        this.#busy = false;
        span?.end();
        if (error !== undefined && error !== errors.leaseNotFound) this.#scope.fail(error);
        else if (!this.#scope.over) this.#full = !call.send({ header, ID: id, TTL: error === undefined ? ttl : 0 });
        if (!inTurn) this.#processQueue();
      });
      inTurn = false;
    }
  }
}
