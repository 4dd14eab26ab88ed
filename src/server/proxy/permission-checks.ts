/**
 * Checks whether a client may watch a range, as etcd's proxy does: by reading the range with the client's credentials,
 * without fetching any keys. A check lasts for as long as no member answers and somebody still waits for it.
 */
import type { ResponseHeader } from '../../api/gen/etcdserverpb.ts';
import { KV } from '../../api/gen/methods.ts';
import { Code, noConnectionStatus, RpcError, type Status } from '../../api/status.ts';
import { RetryLimiter } from '../../base/retry-limiter.ts';
import { etcdErrorName } from '../../client/errors.ts';
import { clientClock } from '../../client/timers.ts';
import type { CallerIdentity } from './identity.ts';
import type { PatientCallOptions } from './member-wait-layer.ts';
import { longWaitMs } from './patience.ts';
import type { ProxyUpstream } from './upstream.ts';

/** Pause between attempts while no member answers, ms. */
const retryMs = 300;
/** Maximum number of checks that are retried at once. They pile up during an outage. */
const concurrentRetriesMax = 128;

export interface PermissionCheck {
  readonly error?: Status | undefined;
  /** Has a member's current revision. */
  readonly header?: ResponseHeader | undefined;
}

type Waiter = (check: PermissionCheck) => void;

/** The waiters for the checks of one identity and key range. */
interface RangeWaiters {
  running: Set<Waiter>;
  /** Waiters that arrived during the running check, whose revision may be older than one that they have seen. */
  next: Set<Waiter>;
  abandoned: AbortController;
}

export class PermissionChecks {
  readonly #upstream: Pick<ProxyUpstream, 'layer'>;
  readonly #ranges = new Map<string, RangeWaiters>();
  readonly #retries = new RetryLimiter({ clock: clientClock, pauseMs: retryMs, concurrentMax: concurrentRetriesMax });

  constructor(upstream: Pick<ProxyUpstream, 'layer'>) {
    this.#upstream = upstream;
  }

  /**
   * Calls `waiter` later with the result. Concurrent requests share a check.
   * @returns a function that withdraws the request
   */
  request(identity: CallerIdentity, key: Uint8Array, end: Uint8Array, waiter: Waiter): () => void {
    const id = `${identity.key}\n${key.length}:${Buffer.from(key).toString('latin1')}${Buffer.from(end).toString('latin1')}`;
    const known = this.#ranges.get(id);
    const range = known ?? { running: new Set(), next: new Set(), abandoned: new AbortController() };
    range.next.add(waiter);
    if (known === undefined) void this.#serve(id, range, (signal) => this.#check(identity, key, end, signal));
    return () => {
      range.next.delete(waiter);
      if (range.running.delete(waiter) && range.running.size === 0) range.abandoned.abort();
    };
  }

  async #serve(
    id: string,
    range: RangeWaiters,
    check: (signal: AbortSignal) => Promise<PermissionCheck>,
  ): Promise<void> {
    this.#ranges.set(id, range);
    while (range.next.size > 0) {
      range.running = range.next;
      range.next = new Set();
      if (range.abandoned.signal.aborted) range.abandoned = new AbortController();
      const result = await check(range.abandoned.signal);
      for (const waiter of range.running) waiter(result);
    }
    this.#ranges.delete(id);
  }

  async #check(
    identity: CallerIdentity,
    key: Uint8Array,
    end: Uint8Array,
    signal: AbortSignal,
  ): Promise<PermissionCheck> {
    const { layer } = this.#upstream;
    // The filter keeps the leasing layer from answering for a single key, with a revision that may be compacted.
    const minModRevision = end.length === 0 ? 1 : 0;
    const request = { key, rangeEnd: end, serializable: true, countOnly: true, limit: 1, minModRevision };
    const options: PatientCallOptions = {
      metadata: identity.metadata,
      patience: { unsentMs: longWaitMs, refusal: noConnectionStatus },
      // A member closes a connection on which thousands of calls are cancelled at once, so a sent check finishes.
      waitSignal: signal,
    };
    // While the members are unreachable, the client waits, as it would without a proxy.
    const isUnreachable = (error: unknown): boolean =>
      error instanceof RpcError &&
      error.code === Code.Unavailable &&
      etcdErrorName(error.status) !== 'noLeader' &&
      !layer.closed;
    try {
      const { header } = await this.#retries.run(() => layer.call(KV.range, request, options), isUnreachable, signal);
      return { header };
    } catch (error) {
      return { error: error instanceof RpcError ? error.status : { code: Code.Unknown, message: String(error) } };
    }
  }
}
