/** Finds the TTLs of leases, and leases without keys. A watch reports neither. */
import { Lease } from '../../api/gen/methods.ts';
import { RpcError } from '../../api/status.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Client } from '../../client/client.ts';
import { markerLeaseTtlSeconds } from '../lineage/containment-proof.ts';
import { type LeaseRecord, SegmentRecordType } from './segment-records.ts';

/**
 * Maximum number of concurrent TTL requests. Even with an intercontinental round trip of 0.2 s, this keeps up with 300
 * new leases per second.
 */
const concurrentRequestsMax = 64;
/**
 * How long changes wait for the TTLs of their leases, ms. Changes must not fall behind when leases are granted faster
 * than their TTLs can be fetched. A late TTL is stored with later changes.
 */
const waitMsMax = 1000;
/**
 * Maximum number of TTL requests per batch for leases that no changed key uses. Limits the load on the cluster when a
 * backup job resumes a chain and has to fetch every lease.
 */
const keylessLeasesMax = 500;

export class LeaseTtlCollector {
  readonly #client: Client;
  readonly #timeoutMs: number;
  readonly #clock: Clock;
  /** Leases whose TTLs are stored in the chain or will be. */
  readonly #known = new Set<bigint>();
  /** Known leases that were absent from the cluster's last lease list. */
  #missing: ReadonlySet<bigint> = new Set();
  /** Leases attached to changed keys, whose TTLs have not been requested yet. */
  #wanted: bigint[] = [];
  /** Leases that no changed key uses, whose TTLs have not been requested yet. */
  readonly #keyless = new Set<bigint>();
  /** Leases without changed keys whose TTLs are being requested. */
  readonly #keylessRequested = new Set<bigint>();
  /** The next batch of `#keyless` leases whose TTLs will be requested. Each call of `take` refills it. */
  #keylessNext: bigint[] = [];
  /** A request has failed since the last call of `prefetchTtls`. */
  #hasFailed = false;
  /** Workers, each of which sends its requests sequentially. */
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
   * Fetches the cluster's lease list, to find new leases and those that have expired or were revoked.
   * @param inBase  the next base backup will contain the new leases, so their TTLs need not be requested
   */
  async collect(inBase = false): Promise<void> {
    const { leases } = await this.#client.call(Lease.leaseLeases, {}, { timeoutMs: this.#timeoutMs });
    const alive = new Set(leases.map(({ ID }) => ID));
    for (const id of alive) {
      if (this.#known.has(id)) continue;
      this.#known.add(id);
      if (!inBase) this.#keyless.add(id);
    }
    const missing = new Set([...this.#known].filter((id) => !alive.has(id)));
    // A lease is reported as expired or revoked only if it is missing from two consecutive lists. Its keys are deleted
    // at the same revision, but that deletion may not have arrived yet.
    for (const id of missing)
      if (this.#missing.has(id)) {
        this.#known.delete(id);
        this.#keyless.delete(id);
        missing.delete(id);
        this.#found.push({ type: SegmentRecordType.lease, id, ttlSeconds: 0 });
      }
    this.#missing = missing;
    // Drop leases that no longer exist from the request queue, or it would grow without bound when the cluster responds
    // slowly.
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
   * Returns the lease records collected since the last call, after a short wait for pending ones. Failed requests are
   * retried by the next call.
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
        // Do not record marker leases. A backup job grants such a lease after each snapshot, as proof that any store
        // with the lease has all data of that snapshot. A store restored from this chain may have less data, so the
        // proof would be false.
        const isMarker = this.#keylessRequested.delete(id) && grantedTTL === markerLeaseTtlSeconds;
        // The TTL of an expired lease stays unknown, so that a restore warns that it guessed the TTL.
        if (!isMarker && grantedTTL > 0)
          this.#found.push({ type: SegmentRecordType.lease, id, ttlSeconds: grantedTTL });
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
    // Skip leases that have since gained a key, expired or been revoked.
    while (bare !== undefined && !this.#keyless.delete(bare)) bare = this.#keylessNext.pop();
    if (bare !== undefined) this.#keylessRequested.add(bare);
    return bare;
  }
}
