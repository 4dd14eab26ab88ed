/**
 * The marker lease: a lease without keys at the source, which the mirror's record names. A source that has it also has
 * all writes from before it was granted, even after a compaction. After changes it is replaced by its next generation,
 * so older backups of the source lack it.
 *
 * The generation is added to the TTL, and two lease ids take turns. So the record in a restored destination finds the
 * later generations too, and etcd, which remembers the id of a revoked lease until its expiry, does not grow.
 */
import type { Clock } from '../../base/clock.ts';
import type { CallOptions } from '../../wire/channel.ts';
import type { Marker } from './record.ts';
import { ContinuityLost, grantLease, type MirrorSide, readLeaseTtl, revokeLease } from './side.ts';

/** The TTL of generation 0. Longer than any outage after which a mirror should continue unattended. */
const ttlSeconds = 90 * 24 * 3600;
/** A mirror also works without a marker, so it does not wait long for one. */
const timeoutMs = 5000;
/** The marker is replaced at most this often, ms: after changes, and without any, which keeps the record's time current. */
const busyRenewalMs = 1000;
const idleRenewalMs = 60_000;

const ownId = ({ id }: Marker): bigint => BigInt(`0x${id}`);
const otherId = (marker: Marker): bigint => ownId(marker) ^ (1n << 62n);

type MarkerReader = (call: CallOptions) => Promise<Marker | undefined>;

export class MarkerLeases {
  readonly #side: MirrorSide;
  readonly #readRecorded: MarkerReader;
  /** A marker that may have been granted, but is not known to be recorded. It proves nothing: see `grantNext`. */
  #pending: Marker | undefined;
  #predecessorGeneration = 0;

  /** @param readRecorded  reads the marker that the destination's record names now; only needed to grant markers */
  constructor(side: MirrorSide, readRecorded: MarkerReader = async () => undefined) {
    this.#side = side;
    this.#readRecorded = readRecorded;
  }

  /** Whether the cluster has this marker, or a later generation of it. */
  async has(marker: Marker | undefined, call: CallOptions): Promise<boolean> {
    if (marker === undefined) return false;
    for (const id of [ownId(marker), otherId(marker)]) {
      const isPending = this.#pending !== undefined && id === ownId(this.#pending);
      if (!isPending && (await this.#readGeneration(id, call)) >= marker.generation) return true;
    }
    return false;
  }

  /**
   * Grants the next generation. Unless the source has exactly `current`, it grants a marker with a new id, since the
   * mirror of a cloned destination may be using the old one. A source that was wiped a moment ago grants a lease too, so
   * the caller must check `current` afterwards.
   *
   * @returns undefined if the source grants none, for example because it has no space left
   */
  async grantNext(current: Marker | undefined, signal: AbortSignal): Promise<Marker | undefined> {
    const call = { timeoutMs, signal };
    try {
      await this.dropPending(call);
      if (current && (await this.#readGeneration(ownId(current), call)) === current.generation) {
        const id = otherId(current);
        // An interrupted renewal may have left a lease with this id. A backup may have it, so its generation is skipped.
        const leftOver = await this.#readGeneration(id, call);
        const generation = Math.max(current.generation, leftOver) + 1;
        [this.#pending, this.#predecessorGeneration] = [{ id: id.toString(16), generation }, current.generation];
        if (leftOver >= 0) await revokeLease(this.#side, id, call);
        await grantLease(this.#side, { ID: id, TTL: ttlSeconds + generation }, call);
      } else {
        const id = await grantLease(this.#side, { TTL: ttlSeconds }, call);
        this.#pending = { id: id.toString(16), generation: 0 };
      }
      return this.#pending;
    } catch {
      return undefined;
    }
  }

  /** If the marker that was granted last is the `recorded` one, revokes its predecessor. */
  async retirePredecessor(recorded: Marker | undefined): Promise<void> {
    if (recorded === undefined || recorded !== this.#pending) return;
    this.#pending = undefined;
    await revokeLease(this.#side, otherId(recorded), { timeoutMs });
  }

  /** Revokes the marker that was granted last, if the source lacks its predecessor and no record names it. */
  async dropPending(call: CallOptions): Promise<void> {
    const pending = this.#pending;
    if (pending === undefined) return;
    // In this order, since a second mirror may record the same generation, and then revokes the predecessor.
    const isValid =
      (await this.#readGeneration(otherId(pending), call)) === this.#predecessorGeneration ||
      (await this.#readRecorded(call))?.id === pending.id;
    if (!isValid) await revokeLease(this.#side, ownId(pending), { timeoutMs });
    this.#pending = undefined;
  }

  /** Far below 0 if the lease does not exist. */
  async #readGeneration(id: bigint, call: CallOptions): Promise<number> {
    return (await readLeaseTtl(this.#side, id, call)) - ttlSeconds;
  }
}

interface RenewerOptions {
  readonly leases: MarkerLeases;
  readonly clock: Pick<Clock, 'mono'>;
  readonly call: CallOptions & { readonly signal: AbortSignal };
  /** Called when a new marker is ready to be recorded. */
  readonly wake: () => void;
}

/** Replaces the marker while a mirror follows its source. It works in the background, so that it delays no change. */
export class MarkerRenewer {
  readonly #options: RenewerOptions;
  #state: 'idle' | 'granting' | 'granted' | 'revoking' | 'lost' = 'idle';
  #marker: Marker | undefined;
  #renewedMs: number;
  #intervalMs = idleRenewalMs;

  constructor(options: RenewerOptions, recorded: Marker | undefined) {
    this.#options = options;
    this.#marker = recorded;
    this.#renewedMs = options.clock.mono() - busyRenewalMs;
  }

  /** Calls `write` with the marker for the record, unless there are neither changes nor a new marker. */
  async record(hasChanges: boolean, write: (marker: Marker | undefined) => Promise<void>): Promise<void> {
    const { leases, clock } = this.#options;
    if (this.#state === 'lost') throw new ContinuityLost('the source has not confirmed its marker lease');
    const isNew = this.#state === 'granted';
    if (hasChanges || isNew) await write(this.#marker);
    if (isNew) {
      this.#state = 'revoking';
      void leases.retirePredecessor(this.#marker).then(() => (this.#state = 'idle'));
    }
    if (hasChanges) this.#intervalMs = busyRenewalMs;
    if (this.#state === 'idle' && clock.mono() - this.#renewedMs >= this.#intervalMs) void this.#renew();
  }

  async #renew(): Promise<void> {
    const { leases, clock, call, wake } = this.#options;
    this.#state = 'granting';
    this.#renewedMs = clock.mono();
    this.#intervalMs = idleRenewalMs;
    const next = await leases.grantNext(this.#marker, call.signal);
    if (next === undefined) this.#state = 'idle';
    else if (await leases.has(this.#marker, call).catch(() => false)) {
      this.#marker = next;
      this.#state = 'granted';
    } else this.#state = 'lost';
    wake();
  }
}
