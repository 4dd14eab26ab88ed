/**
 * Leases. Every member stores their id, TTL and checkpointed remaining TTL in the bucket `lease`. Only the leader knows
 * when each one expires, by its monotonic clock.
 *
 * Bucket: key = lease id as int64, 8 bytes big-endian; value = `leasepb.Lease` (1 ID, 2 TTL, 3 RemainingTTL).
 *
 * The leader has a heap with one item per lease, which is due when the lease expires, or earlier. A renewal only
 * changes the lease's expiry time; the item is rescheduled when it is due. So a keepalive takes constant time. On other
 * members, leases never expire.
 *
 * There may be millions of leases, so no event-loop turn touches all of them: they are listed (`lease-list.ts`) and
 * loaded from a received snapshot in time slices. Fields that are valid for only one period of leadership are tagged
 * with its epoch (`reign`), and are ignored in the next one. A new leader assigns the expiry times in time slices
 * (`expiry-scheduler.ts`).
 */
import { type Status, errors } from '../../api/status.ts';
import { Lease as LeaseCodec } from '../../api/gen/leasepb.ts';
import { ProtoReader } from '../../api/proto-io.ts';
import { emptyBytes } from '../../base/bytes.ts';
import type { Clock } from '../../base/clock.ts';
import { invariant } from '../../base/invariant.ts';
import { CooperativeScheduler, type CooperativeTask } from '../../base/slicing/cooperative-scheduler.ts';
import { runInTimeSlices, runStepsToCompletion } from '../../base/slicing/time-slices.ts';
import type { Backend } from '../../store/backend.ts';
import { LeaseHeap, type LeaseHeapItem } from './lease-heap.ts';
import { SortedLeaseLister } from './lease-list.ts';
import { LeaseExpiryScheduler } from './expiry-scheduler.ts';

/** The maximum TTL in seconds; a longer grant is rejected. */
export const leaseTtlMax = 9_000_000_000;
/** If an expired lease still exists this long after `due` returned it, `due` returns it again. */
export const leaseRevokeRetryMs = 3000;
/** Number of leases that a new leader assigns an expiry time to between clock checks. */
const takeOverStep = 256;
/** Number of leases read from the store between clock checks. */
const readStep = 512;
/** The remaining TTL that followers report: Go's maximum duration in seconds, as in etcd. */
const foreverSeconds = 9_223_372_036;

export interface LessorOptions {
  readonly clock: Pick<Clock, 'mono' | 'defer'>;
  readonly backend: Pick<Backend, 'put' | 'delete' | 'eachValue'>;
  /** The minimum TTL in seconds; shorter TTLs are raised to it. See `minLeaseTtl`. */
  readonly minTtl: number;
  /** Time between checkpoints of one lease; undefined = no checkpoints are made. Etcd: 5 min. */
  readonly checkpointIntervalMs?: number | undefined;
  /**
   * Whether lease checkpoints are persisted: from cluster version 3.6 on, or if a flag enables it. All members must
   * decide the same at a given log entry. Default: true.
   */
  readonly persistCheckpoints?: (() => boolean) | undefined;
}

/**
 * The minimum TTL in seconds: one and a half election timeouts, rounded up to whole heartbeats. 2
 * with etcd's defaults.
 */
export function minLeaseTtl(electionMs: number, heartbeatMs: number): number {
  const electionTicks = Math.floor(electionMs / heartbeatMs);
  return Math.ceil((Math.floor((3 * electionTicks) / 2) * heartbeatMs) / 1000);
}

interface Checkpoint extends LeaseHeapItem {
  readonly lease: LeaseState;
}

class LeaseState implements Lease, LeaseHeapItem {
  readonly id: bigint;
  readonly ttl: number;
  remainingTtl: number;
  /** A sequence number, which increases with each grant. */
  readonly number: number;
  /**
   * The value of `Lessor.#leaderEpoch` when the fields below were set. They become stale when this member gains or
   * loses leadership, so read them through `Lessor.#current`, which resets them.
   */
  reign = 0;
  /** The expiry time; Infinity on a new leader that has not assigned it yet. */
  endsAt = Infinity;
  /** A counter that orders leases with equal `endsAt` by their last grant or renewal. */
  turn = 0;
  wakeAt = Infinity;
  heapIndex = -1;
  checkpoint: Checkpoint | undefined;
  isCheckpointComing = false;

  constructor(id: bigint, ttl: number, remainingTtl: number, number: number) {
    this.number = number;
    this.id = id;
    this.ttl = ttl;
    this.remainingTtl = remainingTtl;
  }

  /** Seconds for which a new leader must keep the lease. */
  get owedTtl(): number {
    return this.remainingTtl > 0 ? this.remainingTtl : this.ttl;
  }
}

export interface Lease {
  readonly id: bigint;
  /** Granted TTL in seconds. */
  readonly ttl: number;
  /** Checkpointed remaining TTL in seconds; 0 = none. */
  readonly remainingTtl: number;
  /** Whether this member has proposed a checkpoint that is not applied yet. */
  readonly isCheckpointComing: boolean;
}

export class Lessor {
  readonly #clock: Pick<Clock, 'mono' | 'defer'>;
  readonly #backend: Pick<Backend, 'put' | 'delete' | 'eachValue'>;
  readonly #minTtl: number;
  readonly #checkpointIntervalMs: number | undefined;
  readonly #persistCheckpoints: () => boolean;
  readonly #turns: CooperativeScheduler;
  /** All leases by ID, in the order of their sequence numbers. */
  #leases: Map<bigint, LeaseState>;
  #lastNumber = 0;
  /** Lease listings that are in progress over several event-loop turns. */
  readonly #lists = new Set<SortedLeaseLister<LeaseState>>();
  #expiries = new LeaseHeap<LeaseState>();
  #checkpoints = new LeaseHeap<Checkpoint>();
  /** Renewal requests for expired leases. They wait until the lease is revoked, or this member loses leadership. */
  readonly #revokeWaiters = new Map<bigint, (() => void)[]>();
  #turn = 0;
  #primary = false;
  /** Incremented when this member gains or loses leadership. */
  #leaderEpoch = 1;
  #promotedMs = 0;
  #extendMs = 0;

  constructor(options: LessorOptions) {
    this.#clock = options.clock;
    this.#backend = options.backend;
    this.#minTtl = options.minTtl;
    this.#checkpointIntervalMs = options.checkpointIntervalMs;
    this.#persistCheckpoints = options.persistCheckpoints ?? (() => true);
    this.#turns = new CooperativeScheduler(options.clock);
    this.#leases = new Map();
    // At startup, this runs without yielding, since nothing else is running yet.
    runStepsToCompletion(this.#read(this.#leases));
  }

  /** Cancels work that spans several event-loop turns. */
  close(): void {
    this.#turns.close();
  }

  get count(): number {
    return this.#leases.size;
  }

  get isPrimary(): boolean {
    return this.#primary;
  }

  grant(id: bigint, ttl: number): { error: Status | undefined; lease: Lease | undefined } {
    if (id === 0n) return { error: errors.leaseNotFound, lease: undefined };
    if (ttl > leaseTtlMax) return { error: errors.leaseTTLTooLarge, lease: undefined };
    if (this.#leases.has(id)) return { error: errors.leaseExist, lease: undefined };
    const lease = new LeaseState(id, Math.max(ttl, this.#minTtl), 0, ++this.#lastNumber);
    this.#leases.set(id, lease);
    this.#persist(lease);
    if (this.#primary) {
      this.#refresh(lease, lease.ttl * 1000);
      this.#scheduleCheckpoint(lease);
    }
    return { error: undefined, lease };
  }

  /**
   * Removes only the lease itself. The applier deletes its keys (`backend.leaseKeys`) in the same event-loop turn, in
   * key order and in one revision.
   */
  revoke(id: bigint): Status | undefined {
    const lease = this.#leases.get(id);
    if (lease === undefined) return errors.leaseNotFound;
    for (const list of this.#lists) list.revoked(lease);
    this.#leases.delete(id);
    this.#current(lease);
    this.#expiries.remove(lease);
    // If this member has just become leader, it may still be assigning expiry times. -Infinity makes it skip this
    // lease.
    lease.endsAt = -Infinity;
    if (lease.checkpoint !== undefined) this.#checkpoints.remove(lease.checkpoint);
    this.#backend.delete('lease', leaseKey(id));
    this.notifyRevokeWaiters(id);
    return undefined;
  }

  checkpoint(id: bigint, remainingTtl: number): Status | undefined {
    const lease = this.#leases.get(id);
    if (lease === undefined) return undefined;
    lease.remainingTtl = remainingTtl;
    lease.isCheckpointComing = false;
    if (this.#persistCheckpoints()) this.#persist(lease);
    if (this.#primary) this.#scheduleCheckpoint(lease);
    return undefined;
  }

  has(id: bigint): boolean {
    return this.#leases.has(id);
  }

  lookup(id: bigint): Lease | undefined {
    return this.#leases.get(id);
  }

  /**
   * Renews a lease; only on the leader. Returns the TTL in seconds; undefined if the lease does not exist or has
   * expired (see `isEnded`). A lease with a checkpointed or pending `remainingTtl` must first get a checkpoint of 0
   * through raft. Otherwise the next leader would expire it earlier than this renewal promises (rule G-L-1).
   */
  renew(id: bigint): number | undefined {
    const lease = this.#leases.get(id);
    if (!this.#primary || lease === undefined || this.#expiryTime(lease) <= this.#clock.mono()) return undefined;
    this.#refresh(lease, lease.ttl * 1000);
    this.#scheduleCheckpoint(lease);
    return lease.ttl;
  }

  /**
   * Whether a lease has expired, but its revoke is not applied yet; only on the leader. A renewal
   * then waits with `whenRevokedOrDemoted`, and tries again.
   */
  isEnded(id: bigint): boolean {
    const lease = this.#leases.get(id);
    return lease !== undefined && this.#expiryTime(lease) <= this.#clock.mono();
  }

  /**
   * Runs `fn` when the lease is revoked, or when this member loses leadership; immediately if that has already
   * happened.
   */
  whenRevokedOrDemoted(id: bigint, fn: () => void): void {
    if (!this.#primary || !this.#leases.has(id)) {
      fn();
      return;
    }
    this.#revokeWaiters.getOrInsert(id, []).push(fn);
  }

  /** Remaining seconds by the leader's clock, rounded as in etcd. */
  remaining(id: bigint): number | undefined {
    const lease = this.#leases.get(id);
    if (lease === undefined) return undefined;
    const end = this.#expiryTime(lease);
    // Truncate towards zero, as Go does when it converts a duration to an integer. `+ 0` turns −0 into 0.
    return end === Infinity ? foreverSeconds : Math.trunc((end - this.#clock.mono()) / 1000) + 0;
  }

  /** The ids of all leases, in no particular order. */
  ids(): Iterable<bigint> {
    return this.#leases.keys();
  }

  /**
   * Lists the current leases, sorted by expiry. Calls `done` at once if there are few, and in a
   * later turn if there are very many.
   */
  list(done: (leases: readonly Lease[]) => void): void {
    const list = new SortedLeaseLister(this.#leases, this.#lastNumber, (lease) => this.#current(lease));
    this.#lists.add(list);
    this.#turns.run(
      list.steps((sorted) => {
        this.#lists.delete(list);
        done(sorted);
      }),
    );
  }

  /**
   * Call this when the member becomes leader. Extends every lease, since this member may not know of the latest
   * renewals (rule G-L-4).
   */
  promote(extendMs: number): void {
    this.#beginLeaderEpoch(true);
    this.#promotedMs = this.#clock.mono();
    this.#extendMs = extendMs;
    const takeOver = new LeaseExpiryScheduler(this.#leases, extendMs, (lease, ms) => {
      // Skip a lease that was renewed or revoked since this member became leader.
      if (this.#current(lease).endsAt !== Infinity) return;
      this.#refresh(lease, ms, this.#promotedMs);
      this.#scheduleCheckpoint(lease, this.#promotedMs);
    });
    const epoch = this.#leaderEpoch;
    runInTimeSlices(this.#clock, {
      slice: (budget) => {
        if (epoch !== this.#leaderEpoch) return true;
        while (!takeOver.advance(takeOverStep)) if (budget.isOver()) return false;
        return true;
      },
    });
  }

  demote(): void {
    this.#beginLeaderEpoch(false);
    for (const id of [...this.#revokeWaiters.keys()]) this.notifyRevokeWaiters(id);
    invariant(this.#revokeWaiters.size === 0, 'only the leader has renewals that wait for a revocation');
  }

  #beginLeaderEpoch(primary: boolean): void {
    this.#primary = primary;
    this.#leaderEpoch++;
    this.#expiries = new LeaseHeap();
    this.#checkpoints = new LeaseHeap();
  }

  /** Returns the lease, after resetting any fields left from an earlier leader epoch. */
  #current(lease: LeaseState): LeaseState {
    if (lease.reign === this.#leaderEpoch) return lease;
    lease.reign = this.#leaderEpoch;
    lease.endsAt = lease.wakeAt = Infinity;
    lease.heapIndex = -1;
    lease.checkpoint = undefined;
    return lease;
  }

  /** The time at which a lease expires; Infinity unless this member is the leader. */
  #expiryTime(lease: LeaseState): number {
    if (!this.#primary) return Infinity;
    const { endsAt } = this.#current(lease);
    return endsAt === Infinity ? this.#promotedMs + lease.owedTtl * 1000 + this.#extendMs : endsAt;
  }

  /**
   * Returns up to `limit` expired leases, which the leader then revokes through raft. A lease that
   * still exists after 3 s is returned again.
   */
  due(limit: number): bigint[] {
    const ids: bigint[] = [];
    const now = this.#clock.mono();
    while (ids.length < limit) {
      const lease = this.#expiries.peek();
      if (lease === undefined || lease.wakeAt > now) break;
      this.#assertScheduled(lease);
      if (lease.endsAt > now) {
        // The lease was renewed after it was scheduled, so reschedule it for its new expiry time.
        this.#expiries.set(lease, lease.endsAt);
      } else {
        ids.push(lease.id);
        this.#expiries.set(lease, now + leaseRevokeRetryMs);
      }
    }
    return ids;
  }

  /** A stale item in a heap would revoke or checkpoint a later lease with the same id. */
  #assertScheduled(lease: LeaseState): void {
    const values = { id: lease.id, reign: lease.reign, epoch: this.#leaderEpoch };
    invariant(this.#leases.get(lease.id) === lease, 'a scheduled lease exists', values);
    invariant(lease.reign === this.#leaderEpoch, 'a lease is scheduled within the current leadership', values);
  }

  /** Leases whose remaining TTL is due for a checkpoint, at most `limit`. */
  checkpointsDue(limit: number): { id: bigint; remainingTtl: number }[] {
    const out: { id: bigint; remainingTtl: number }[] = [];
    const now = this.#clock.mono();
    while (out.length < limit) {
      const item = this.#checkpoints.peek();
      if (item === undefined || item.wakeAt > now) break;
      const lease = item.lease;
      this.#assertScheduled(lease);
      invariant(lease.checkpoint === item, 'a lease has at most one scheduled checkpoint', { id: lease.id });
      this.#checkpoints.remove(item);
      lease.checkpoint = undefined;
      if (lease.endsAt <= now) continue;
      const remainingTtl = Math.ceil((lease.endsAt - now) / 1000);
      // A lease that was just renewed needs no checkpoint. The next checkpoint is scheduled from now, even if the
      // proposal for this one gets lost.
      if (remainingTtl < lease.ttl) {
        out.push({ id: lease.id, remainingTtl });
        lease.isCheckpointComing = true;
      }
      this.#scheduleCheckpoint(lease);
    }
    return out;
  }

  /**
   * Reads all leases from the backend, which must not change meanwhile. `done` runs in the event-loop turn in which
   * they replace the old ones.
   */
  restore(done: () => void): void {
    this.#turns.run(this.#restore(done));
  }

  *#restore(done: () => void): CooperativeTask {
    const leases = new Map<bigint, LeaseState>();
    yield* this.#read(leases);
    const wasPrimary = this.#primary;
    if (wasPrimary) this.demote();
    this.#leases = leases;
    if (wasPrimary) this.promote(0);
    done();
  }

  *#read(into: Map<bigint, LeaseState>): CooperativeTask {
    // Decoded by hand for speed: a store may contain hundreds of thousands of leases, and startup waits for them.
    let reader = new ProtoReader(emptyBytes);
    const take = (bytes: Uint8Array, from: number, to: number): void => {
      if (reader.buf !== bytes) reader = new ProtoReader(bytes);
      reader.pos = from;
      let id = 0n;
      let ttl = 0;
      let remainingTtl = 0;
      while (reader.pos < to) {
        const tag = reader.varint32();
        if (tag === 8) id = reader.bigInt64();
        else if (tag === 16) ttl = reader.int64();
        else if (tag === 24) remainingTtl = reader.int64();
        else reader.skip(tag);
      }
      into.set(id, new LeaseState(id, Math.max(ttl, this.#minTtl), remainingTtl, ++this.#lastNumber));
    };
    let from: Uint8Array | undefined = emptyBytes;
    for (;;) {
      from = this.#backend.eachValue('lease', from, readStep, take);
      if (from === undefined) return;
      yield;
    }
  }

  /** Sets the expiry time to `ms` from now. */
  #refresh(lease: LeaseState, ms: number, now = this.#clock.mono()): void {
    invariant(this.#primary, 'only the leader sets expiry times');
    this.#current(lease);
    invariant(lease.endsAt !== -Infinity, 'a revoked lease gets no expiry time');
    lease.endsAt = now + ms;
    lease.turn = ++this.#turn;
    // The heap item may be due before the lease expires, but never after.
    if (lease.heapIndex < 0 || lease.wakeAt > lease.endsAt) this.#expiries.set(lease, lease.endsAt);
  }

  #scheduleCheckpoint(lease: LeaseState, now?: number): void {
    const interval = this.#checkpointIntervalMs;
    if (interval === undefined || lease.owedTtl * 1000 <= interval || this.#current(lease).checkpoint !== undefined)
      return;
    invariant(this.#primary, 'only the leader schedules checkpoints');
    lease.checkpoint = { lease, wakeAt: 0, heapIndex: -1 };
    this.#checkpoints.set(lease.checkpoint, (now ?? this.#clock.mono()) + interval);
  }

  #persist(lease: LeaseState): void {
    this.#backend.put(
      'lease',
      leaseKey(lease.id),
      LeaseCodec.encode({ ID: lease.id, TTL: lease.ttl, RemainingTTL: lease.remainingTtl }),
    );
  }

  notifyRevokeWaiters(id: bigint): void {
    const waiting = this.#revokeWaiters.get(id);
    if (waiting === undefined) return;
    this.#revokeWaiters.delete(id);
    for (const fn of waiting) fn();
  }
}

function leaseKey(id: bigint): Uint8Array {
  const key = Buffer.allocUnsafe(8);
  key.writeBigInt64BE(id, 0);
  return key;
}
