/**
 * Assigns expiry times to leases on a new leader.
 *
 * A new leader does not know when leases were last renewed, so each lease gets its full TTL again plus an extension.
 * All leases with the same TTL would then expire together. To spread out their revocations, only a limited number may
 * expire within one second, and the others expire later.
 *
 * There may be millions of leases. They are grouped by TTL, and then each is assigned its expiry time, the earliest
 * first. The caller decides how many steps to run at a time.
 */

/** Expiry times are spread out if there are at least this many leases: as many as etcd revokes per second. */
const spreadLeasesMin = 1000;
/** Leases that may expire per second after spreading: three quarters of etcd's revoke rate. */
const spreadPerSecond = 750;

export class LeaseExpiryScheduler<T extends { readonly owedTtl: number }> {
  readonly #extendMs: number;
  readonly #spreads: boolean;
  /** Called for each lease with its expiry time, in ms after this member became leader. */
  readonly #setExpiry: (lease: T, ms: number) => void;
  /** Leases that are not grouped by TTL yet. Leases may be granted or revoked during the iteration. */
  readonly #unsorted: Iterator<T>;
  /** The leases, grouped by TTL in seconds. */
  readonly #groups = new Map<number, T[]>();
  /** TTLs whose leases still need an expiry time, the lowest last; undefined while leases are being grouped. */
  #ttls: number[] | undefined;
  #group: readonly T[] = [];
  #at = 0;
  /**
   * These three fields describe the current series of leases that would expire at almost the same time, and so must be
   * spread out. `#base` is the expiry time of the first lease, `#next` is the latest expiry time that still belongs to
   * the series, and `#inRun` is the number of leases in it.
   */
  #base = 0;
  #next = -Infinity;
  #inRun = 0;

  constructor(leases: ReadonlyMap<unknown, T>, extendMs: number, ends: (lease: T, ms: number) => void) {
    this.#extendMs = extendMs;
    this.#spreads = leases.size >= spreadLeasesMin;
    this.#setExpiry = ends;
    this.#unsorted = leases.values();
  }

  /** Handles the next `count` leases. @returns true when all leases have an expiry time */
  advance(count: number): boolean {
    for (let n = 0; n < count; n++)
      if (!(this.#ttls === undefined ? this.#sortOne() : this.#scheduleOne(this.#ttls))) return true;
    return false;
  }

  #sortOne(): boolean {
    const { done, value: lease } = this.#unsorted.next();
    if (done === true) {
      this.#ttls = [...this.#groups.keys()].sort((a, b) => b - a);
      return true;
    }
    const group = this.#groups.get(lease.owedTtl);
    if (group === undefined) this.#groups.set(lease.owedTtl, [lease]);
    else group.push(lease);
    return true;
  }

  /** @returns false when no lease is left */
  #scheduleOne(ttls: number[]): boolean {
    while (this.#at === this.#group.length) {
      const ttl = ttls.pop();
      if (ttl === undefined) return false;
      this.#group = this.#groups.get(ttl) ?? [];
      this.#groups.delete(ttl);
      this.#at = 0;
      this.#ttl = ttl;
    }
    const ms = this.#ttl * 1000 + this.#extendMs;
    this.#setExpiry(this.#group[this.#at++] as T, this.#spreads ? ms + this.#delay(ms) : ms);
    return true;
  }
  /** TTL of every lease in the group, in seconds. */
  #ttl = 0;

  #delay(ms: number): number {
    if (ms > this.#next) {
      this.#base = ms;
      this.#next = ms + 1000;
      this.#inRun = 1;
      return 0;
    }
    this.#inRun++;
    if (this.#inRun <= spreadPerSecond) return 0;
    // Delay this lease so that only `spreadPerSecond` leases expire per second, counted from `#base`. Subtract the time
    // by which it already expires after `#base`.
    const delay = (1000 * this.#inRun) / spreadPerSecond - (ms - this.#base);
    this.#next = this.#base + delay;
    return delay;
  }
}
