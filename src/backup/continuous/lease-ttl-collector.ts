/** Finds the TTLs of leases, and leases without keys. A watch reports neither. */
import { Lease } from '../../api/gen/methods.ts';
import { RpcError } from '../../api/status.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Client } from '../../client/client.ts';
import { markerLeaseTtlSeconds } from '../lineage/containment-proof.ts';
import { type LeaseRecord, SegmentRecordType } from './segment-records.ts';

/**
 * Number of concurrent requests to the cluster. To another continent, each takes 0.2 s, so this is
 * enough for 300 new leases a second.
 */
const concurrentRequestsMax = 64;
/**
 * How long changes wait for the TTLs of their leases, ms. If more leases are granted than the cluster
 * answers for, the changes must not fall behind. A TTL that comes later is stored with later changes.
 */
const waitMsMax = 1000;
/**
 * How many leases without changed keys are requested at a time. When a run continues a line, all
 * leases of the cluster are new to it, and the cluster has other work.
 */
const keylessLeasesMax = 500;

export class LeaseTtlCollector {
  readonly #client: Client;
  readonly #timeoutMs: number;
  readonly #clock: Clock;
  /** Leases whose TTLs the line has or will have. */
  readonly #known = new Set<bigint>();
  /** Leases that were missing in the last list. */
  #missing: ReadonlySet<bigint> = new Set();
  /** Leases of changed keys, still to be requested. */
  #wanted: bigint[] = [];
  /** Leases without changed keys, still to be requested. */
  readonly #keyless = new Set<bigint>();
  /** Leases without changed keys whose TTLs are being requested. */
  readonly #keylessRequested = new Set<bigint>();
  /** The next leases without changed keys to request. Each call of `take` chooses some. */
  #keylessNext: bigint[] = [];
  /** A request has failed since the last call of `prefetchTtls`. */
  #hasFailed = false;
  /** Each sends one request after the other. */
  readonly #fetchers = new Set<Promise<void>>();
  #found: LeaseRecord[] = [];

  constructor(client: Client, timeoutMs: number, clock: Clock) {
    this.#clock = clock;
    this.#client = client;
    this.#timeoutMs = timeoutMs;
  }

  /** Records the lease of a change; 0 = no lease. */
  see(id: bigint): void {
    if (id === 0n) return;
    this.#keylessRequested.delete(id);
    if (!this.#keyless.delete(id) && this.#known.has(id)) return;
    this.#known.add(id);
    this.#wanted.push(id);
  }

  /**
   * Lists all leases. @param inBase  the next base will contain them, so their TTLs need not be
   * requested
   */
  async look(inBase = false): Promise<void> {
    const { leases } = await this.#client.call(Lease.leaseLeases, {}, { timeoutMs: this.#timeoutMs });
    const alive = new Set(leases.map(({ ID }) => ID));
    for (const id of alive) {
      if (this.#known.has(id)) continue;
      this.#known.add(id);
      if (!inBase) this.#keyless.add(id);
    }
    const missing = new Set([...this.#known].filter((id) => !alive.has(id)));
    // A lease is reported as ended only if it is missing in two consecutive lists. Its keys are
    // deleted at the same revision, but that deletion may not have arrived yet.
    for (const id of missing)
      if (this.#missing.has(id)) {
        this.#known.delete(id);
        this.#keyless.delete(id);
        missing.delete(id);
        this.#found.push({ type: SegmentRecordType.lease, id, ttlSeconds: 0 });
      }
    this.#missing = missing;
    // If the cluster answers too slowly, these would become more and more.
    this.#wanted = this.#wanted.filter((id) => this.#known.has(id));
  }

  /** Requests the missing TTLs without waiting for them. A lease may expire long before its changes can be stored. */
  prefetchTtls(): void {
    this.#hasFailed = false;
    while (this.#fetchers.size < concurrentRequestsMax && this.#wanted.length + this.#keylessNext.length > 0) {
      const asker: Promise<void> = this.#fetchTtls().finally(() => this.#fetchers.delete(asker));
      this.#fetchers.add(asker);
    }
  }

  /**
   * Returns everything learned since the last call, and waits a moment for more. If the cluster does
   * not answer, the next call tries again.
   */
  async take(): Promise<readonly LeaseRecord[]> {
    this.#keylessNext = [...this.#keyless].slice(0, keylessLeasesMax);
    this.prefetchTtls();
    let timer: Timer | undefined;
    const late = new Promise<void>((resolve) => (timer = this.#clock.after(waitMsMax, resolve)));
    await Promise.race([Promise.all(this.#fetchers), late]).finally(() => timer?.cancel());
    const found = this.#found;
    this.#found = [];
    return found;
  }

  async #fetchTtls(): Promise<void> {
    for (let id = this.#next(); id !== undefined; id = this.#next())
      try {
        const { grantedTTL } = await this.#client.call(
          Lease.leaseTimeToLive,
          { ID: id },
          { timeoutMs: this.#timeoutMs },
        );
        // Leave out the marks of backups. A mark proves that the cluster has everything written
        // before it, and a store restored from this line may have less.
        const isMark = this.#keylessRequested.delete(id) && grantedTTL === markerLeaseTtlSeconds;
        // The TTL of an expired lease stays unknown, so that a restore reports its guess.
        if (!isMark && grantedTTL > 0) this.#found.push({ type: SegmentRecordType.lease, id, ttlSeconds: grantedTTL });
      } catch (error) {
        if (this.#keylessRequested.delete(id)) this.#keyless.add(id);
        else this.#wanted.push(id);
        this.#hasFailed = true;
        if (!(error instanceof RpcError)) throw error;
      }
  }

  /** The next lease to request. Those of changed keys come first. */
  #next(): bigint | undefined {
    if (this.#hasFailed) return undefined;
    const wanted = this.#wanted.pop();
    if (wanted !== undefined) return wanted;
    let bare = this.#keylessNext.pop();
    // The lease has got a key since, or has ended.
    while (bare !== undefined && !this.#keyless.delete(bare)) bare = this.#keylessNext.pop();
    if (bare !== undefined) this.#keylessRequested.add(bare);
    return bare;
  }
}
