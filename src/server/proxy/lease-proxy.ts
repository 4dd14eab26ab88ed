/**
 * Leases through the proxy. All renewals of one identity share a stream to a member, and renewals of one lease
 * share a request that is sent after they arrived. The response to an earlier request must not confirm a renewal, since
 * the client counts the TTL from the time at which it asked.
 */
import { Lease, type MethodDef } from '../../api/gen/methods.ts';
import type { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../api/gen/etcdserverpb.ts';
import { Code, type Status } from '../../api/status.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { CallLayer } from '../../client/layers/layer.ts';
import { etcdErrorName } from '../../client/errors.ts';
import type { GrpcHandlerTable, StreamCall } from '../../wire/call.ts';
import type { BalancerEndpoint } from '../../client/failover/balancer.ts';
import type { ClientStream } from '../../wire/channel.ts';
import { identityFromMetadata, type CallerIdentity } from './identity.ts';
import { forwardAndClearCache } from './kv-proxy.ts';
import type { RangeCache } from './range-cache.ts';
import { upstreamErrorStatus, type ProxyUpstream } from './upstream.ts';

/** Maximum number of unanswered renewals per client stream. Above this, the proxy stops reading from the stream. */
const pendingRenewalsMax = 1024;
/** Pause before the stream to the members is opened again, ms. */
const reopenMs = 200;
/**
 * After this long without a response, ms, renewals are retried on another member, since a machine that loses power does
 * not close its connections. The first response wins. The timeout doubles each time all members have timed out.
 */
const renewalTimeoutMs = 2000;
/**
 * A renewal waits for an unanswered request of its lease, unless that is older than this, ms. On a slow link, waiting
 * would cost a second round trip.
 */
const followUpMs = 500;

export function registerLeaseProxy(table: GrpcHandlerTable, upstream: ProxyUpstream, cache: RangeCache): void {
  // Revoking a lease deletes its keys.
  forwardAndClearCache(table, Lease.leaseRevoke as MethodDef, upstream, cache);
  for (const method of [Lease.leaseGrant, Lease.leaseTimeToLive, Lease.leaseLeases])
    upstream.pass(table, method as typeof Lease.leaseGrant);
  const renewers = new Map<string, LeaseRenewer>();
  table.addStream(Lease.leaseKeepAlive, (call) => {
    const identity = identityFromMetadata(call.metadata);
    let renewer = renewers.get(identity.key);
    if (renewer === undefined) {
      renewer = new LeaseRenewer(upstream.layer, upstream.clock, identity, () => renewers.delete(identity.key));
      renewers.set(identity.key, renewer);
    }
    new KeepAliveSession(call, renewer, upstream);
  });
}

type KeepAliveCall = StreamCall<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;

/** One client's keepalive stream. */
class KeepAliveSession {
  readonly #call: KeepAliveCall;
  readonly #renewer: LeaseRenewer;
  readonly #stopMonitor: (() => void) | undefined;
  #waiting = 0;
  #halfClosed = false;
  #isClosed = false;
  /** Whether the client has stopped reading responses. */
  #full = false;

  constructor(call: KeepAliveCall, renewer: LeaseRenewer, upstream: ProxyUpstream) {
    this.#call = call;
    this.#renewer = renewer;
    this.#stopMonitor = upstream.monitorStream(
      call,
      () => 'keepAlive',
      (status) => this.fail(status),
    );
    renewer.join(this);
    call.onMessage = (m) => {
      this.#waiting++;
      this.#applyBackpressure();
      renewer.renew(m.ID, this);
    };
    call.onHalfClose = () => {
      this.#halfClosed = true;
      this.#endWhenDone();
    };
    call.onDrain = () => {
      this.#full = false;
      this.#applyBackpressure();
    };
    call.onCancel = () => this.#finish();
  }

  answer(m: LeaseKeepAliveResponse): void {
    if (this.#isClosed) return;
    this.#waiting--;
    this.#full = !this.#call.send(m);
    this.#applyBackpressure();
    this.#endWhenDone();
  }

  fail(status: Status): void {
    if (this.#isClosed) return;
    this.#call.fail(status);
    this.#finish();
  }

  #applyBackpressure(): void {
    if (this.#full || this.#waiting >= pendingRenewalsMax) this.#call.pause();
    else this.#call.resume();
  }

  #endWhenDone(): void {
    if (this.#isClosed || !this.#halfClosed || this.#waiting > 0) return;
    this.#call.end();
    this.#finish();
  }

  #finish(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#stopMonitor?.();
    this.#renewer.leave(this);
  }
}

type RenewalStream = ClientStream<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;

/** A client's renewal. Renewals and requests draw their `sequence` from one counter. */
interface Renewal {
  readonly session: KeepAliveSession;
  readonly sequence: number;
}

/** A request to a member. Its response confirms the renewals of its lease that have a lower `sequence`. */
interface SentRequest {
  readonly id: bigint;
  readonly sequence: number;
  readonly sentMs: number;
}

interface StreamState {
  readonly slot: BalancerEndpoint;
  /** The unanswered requests by lease ID, oldest first. A member answers in the order of `sequence`. */
  readonly unanswered: Map<bigint, SentRequest[]>;
}

/** Renews the leases of all clients with the same credentials over one stream to a member. */
class LeaseRenewer {
  readonly #layer: CallLayer;
  readonly #clock: Clock;
  readonly #identity: CallerIdentity;
  readonly #onIdle: () => void;
  readonly #sessions = new Set<KeepAliveSession>();
  /** The unconfirmed renewals by lease ID, oldest first. */
  readonly #waiting = new Map<bigint, Renewal[]>();
  #sequence = 0;
  #stream: RenewalStream | undefined;
  /** The open streams: the one in use, and earlier ones that timed out. */
  readonly #streams = new Map<RenewalStream, StreamState>();
  #opening = false;
  #timer: Timer | undefined;
  /** The timer for `renewalTimeoutMs`; it runs while a response is pending. */
  #responseTimer: Timer | undefined;
  /** Number of consecutive streams that timed out. */
  #timeoutCount = 0;
  #isClosed = false;

  constructor(layer: CallLayer, clock: Clock, identity: CallerIdentity, onIdle: () => void) {
    this.#layer = layer;
    this.#clock = clock;
    this.#identity = identity;
    this.#onIdle = onIdle;
  }

  join(session: KeepAliveSession): void {
    this.#sessions.add(session);
  }

  leave(session: KeepAliveSession): void {
    this.#sessions.delete(session);
    for (const [id, waiting] of this.#waiting) {
      if (!waiting.some((renewal) => renewal.session === session)) continue;
      const rest = waiting.filter((renewal) => renewal.session !== session);
      if (rest.length > 0) this.#waiting.set(id, rest);
      else this.#waiting.delete(id);
    }
    if (this.#sessions.size > 0 || this.#isClosed) return;
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#responseTimer?.cancel();
    this.#closeOtherStreams(undefined);
    this.#onIdle();
  }

  renew(id: bigint, session: KeepAliveSession): void {
    const waiting = this.#waiting.get(id);
    const renewal = { session, sequence: this.#sequence++ };
    if (waiting === undefined) this.#waiting.set(id, [renewal]);
    else waiting.push(renewal);
    if (this.#responseTimer === undefined) this.#armResponseTimeout();
    if (this.#stream !== undefined) this.#send(this.#stream, id);
    else void this.#open();
  }

  /** Sends a request for the lease if a renewal needs one, unless that can share a follow-up request. */
  #send(stream: RenewalStream, id: bigint): void {
    const waiting = this.#waiting.get(id);
    const unanswered = this.#streams.get(stream)?.unanswered;
    if (waiting === undefined || unanswered === undefined) return;
    const requests = unanswered.get(id) ?? [];
    const last = requests.at(-1);
    const sentMs = this.#clock.mono();
    if (last !== undefined) {
      const isCovered = (renewal: Renewal | undefined): boolean => (renewal as Renewal).sequence < last.sequence;
      if (isCovered(waiting.at(-1)) || (isCovered(waiting[0]) && sentMs - last.sentMs < followUpMs)) return;
    }
    requests.push({ id, sequence: this.#sequence++, sentMs });
    unanswered.set(id, requests);
    stream.send({ ID: id });
  }

  /** Starts the response timeout, unless there is no other member to fail over to. */
  #armResponseTimeout(): void {
    this.#responseTimer?.cancel();
    const { length } = this.#layer.endpoints;
    const wanted = this.#waiting.size > 0 && length > 1;
    const waitLimitMs = renewalTimeoutMs * 2 ** Math.floor(this.#timeoutCount / length);
    this.#responseTimer = wanted ? this.#clock.after(waitLimitMs, () => this.#onResponseTimeout()) : undefined;
  }

  #onResponseTimeout(): void {
    this.#timeoutCount++;
    this.#armResponseTimeout();
    if (this.#stream === undefined || this.#waiting.size === 0) return;
    for (const { slot } of this.#streams.values()) this.#layer.streamFailed(slot);
    this.#stream = undefined;
    const [oldest] = this.#streams.keys();
    if (oldest !== undefined && this.#streams.size >= this.#layer.endpoints.length) {
      this.#streams.delete(oldest);
      oldest.cancel();
    }
    void this.#open();
  }

  async #open(): Promise<void> {
    if (this.#opening || this.#isClosed || this.#timer !== undefined) return;
    this.#opening = true;
    try {
      const { stream, slot } = await this.#layer.stream(Lease.leaseKeepAlive, { metadata: this.#identity.metadata });
      // While this stream was being opened, a stream that had timed out may have responded after all.
      if (this.#isClosed || this.#stream !== undefined) return stream.cancel();
      this.#stream = stream;
      const unanswered = new Map<bigint, SentRequest[]>();
      this.#streams.set(stream, { slot, unanswered });
      stream.onMessage = (m) => this.#onResponse(stream, m);
      stream.onEnd = (status) => {
        this.#streams.delete(stream);
        if (this.#stream !== stream) return;
        this.#stream = undefined;
        const refused = etcdErrorName(status) === 'permissionDenied' ? findOldest(unanswered)?.id : undefined;
        if (refused !== undefined) return this.#onRefused(refused, status);
        this.#layer.streamFailed(slot);
        this.#onStreamEnd(status);
      };
      for (const id of this.#waiting.keys()) this.#send(stream, id);
    } catch (error) {
      this.#onStreamEnd(upstreamErrorStatus(error));
    } finally {
      this.#opening = false;
    }
  }

  #onResponse(stream: RenewalStream, m: LeaseKeepAliveResponse): void {
    const unanswered = this.#streams.get(stream)?.unanswered;
    const request = unanswered?.get(m.ID)?.shift();
    if (unanswered === undefined || request === undefined) return;
    if (unanswered.get(m.ID)?.length === 0) unanswered.delete(m.ID);
    const hadTimedOut = stream !== this.#stream;
    this.#closeOtherStreams(stream);
    this.#timeoutCount = 0;
    const waiting = this.#waiting.get(m.ID) ?? [];
    const confirmed = waiting.splice(0, waiting.findLastIndex(({ sequence }) => sequence < request.sequence) + 1);
    if (waiting.length === 0) this.#waiting.delete(m.ID);
    this.#armResponseTimeout();
    // The requests on the streams that were just closed will get no response.
    for (const id of hadTimedOut ? this.#waiting.keys() : [m.ID]) this.#send(stream, id);
    for (const { session } of confirmed) session.answer(m);
  }

  /** Fails only the clients that asked for the refused lease, and repeats the other renewals on a new stream. */
  #onRefused(id: bigint, status: Status): void {
    for (const { session } of this.#waiting.get(id) ?? []) session.fail(status);
    this.#armResponseTimeout();
    if (this.#waiting.size > 0) void this.#open();
  }

  /**
   * Handles the end of the stream to the member. After a connection failure, opens a stream to another member and
   * repeats the unanswered renewals. Any other error, including "no leader", is passed on to the clients.
   */
  #onStreamEnd(status: Status): void {
    const lost = status.code === Code.Unavailable || status.code === Code.OK || status.code === Code.Internal;
    if (!lost || etcdErrorName(status) === 'noLeader') {
      for (const session of [...this.#sessions]) session.fail(status);
      return;
    }
    if (this.#waiting.size === 0 || this.#isClosed) return;
    this.#timer ??= this.#clock.after(reopenMs, () => {
      this.#timer = undefined;
      void this.#open();
    });
  }

  /** Makes `stream` the one in use, and cancels all other streams. */
  #closeOtherStreams(stream: RenewalStream | undefined): void {
    this.#stream = stream;
    for (const other of this.#streams.keys()) {
      if (other === stream) continue;
      this.#streams.delete(other);
      other.cancel();
    }
  }
}

function findOldest(unanswered: StreamState['unanswered']): SentRequest | undefined {
  return [...unanswered.values()].flat().sort((a, b) => a.sequence - b.sequence)[0];
}
