/** Remembers which client last renewed each lease through this member. Nothing is stored or replicated. */
import type { LeaseRenewer } from '../../../api/gen/tsetcdpb.ts';
import type { MemberFacade } from '../../consensus/facade.ts';
import type { Lease } from '../../lease/lessor.ts';

/** Maximum number of leases in one report. Further ones are ignored. */
const reportedLeasesMax = 1000;

export class LeaseRenewers {
  readonly #member: Pick<MemberFacade, 'lessor' | 'clock'>;
  /** An entry disappears with its lease. */
  readonly #latest = new WeakMap<Lease, { address: string; atMs: number }>();

  constructor(member: Pick<MemberFacade, 'lessor' | 'clock'>) {
    this.#member = member;
  }

  /** @param atMs  the monotonic time of the renewal */
  record(id: bigint, address: string, atMs: number): void {
    const lease = this.#member.lessor.lookup(id);
    if (lease === undefined) return;
    const known = this.#latest.get(lease);
    if (known?.address === address) known.atMs = atMs;
    else this.#latest.set(lease, { address, atMs });
  }

  report(ids: readonly bigint[]): LeaseRenewer[] {
    const { lessor, clock } = this.#member;
    return ids.slice(0, reportedLeasesMax).flatMap((id) => {
      const lease = lessor.lookup(id);
      const known = lease && this.#latest.get(lease);
      return known === undefined
        ? []
        : { lease: id, address: known.address, ageMs: Math.round(clock.mono() - known.atMs) };
    });
  }
}
