/**
 * Renews leases on a stream each. A member ends a keepalive stream when the user may not write a key of one lease, and
 * drops the renewals behind it. So the leases of such a stream are kept apart until each has been renewed once.
 */

/** The number of renewals in progress. Proxies commonly allow 100 streams per connection, and calls need some too. */
const concurrentRenewalsMax = 64;

/** Renews a lease once, and resolves with whether a member accepted the request. Never rejects. */
type Renew = (id: bigint, signal: AbortSignal) => Promise<boolean>;

export class SeparateRenewals {
  readonly #renew: Renew;
  readonly #leases = new Set<bigint>();
  /** The leases that wait for a free stream, oldest first. */
  readonly #due = new Set<bigint>();
  readonly #running = new Map<bigint, AbortController>();

  constructor(renew: Renew) {
    this.#renew = renew;
  }

  has(id: bigint): boolean {
    return this.#leases.has(id);
  }

  /** Adds the lease, and renews it unless a renewal is already pending. */
  request(id: bigint): void {
    this.#leases.add(id);
    if (!this.#running.has(id)) this.#due.add(id);
    this.#startDue();
  }

  delete(id: bigint): void {
    this.#leases.delete(id);
    this.#due.delete(id);
    this.#running.get(id)?.abort();
  }

  #startDue(): void {
    for (const id of this.#due) {
      if (this.#running.size >= concurrentRenewalsMax) return;
      this.#due.delete(id);
      const abort = new AbortController();
      this.#running.set(id, abort);
      void this.#renew(id, abort.signal).then((isAccepted) => {
        this.#running.delete(id);
        if (isAccepted) this.#leases.delete(id);
        this.#startDue();
      });
    }
  }
}
