/** Gives written keys new leases, so that they never join a lease that another program owns. */
import { Lease } from '../api/gen/methods.ts';
import type { Client } from '../client/client.ts';
import type { KeptLease } from '../client/lease.ts';
import type { PlannedChange } from './planned-change.ts';
import type { RpcCaller } from './txn-splitter.ts';

export interface RemapOptions {
  /** The leases to replace, with their TTL in seconds. By default, each lease is replaced, with its remaining time. */
  readonly seconds?: ReadonlyMap<bigint, number>;
  /** Renews the new leases until `end`, since a plan may take longer than their TTL. */
  readonly renewer?: Pick<Client, 'keepLease'>;
  /** The new lease for each old one. A resumed plan passes the map of its first run. */
  readonly granted?: Map<bigint, bigint>;
}

export class LeaseRemapper {
  readonly #caller: RpcCaller;
  readonly #options: RemapOptions;
  readonly #granted: Map<bigint, bigint>;
  readonly #kept: KeptLease[] = [];

  constructor(caller: RpcCaller, options: RemapOptions) {
    this.#caller = caller;
    this.#options = options;
    this.#granted = options.granted ?? new Map<bigint, bigint>();
  }

  async #grantFor(lease: bigint): Promise<bigint> {
    const { seconds, renewer } = this.#options;
    const wanted = seconds?.get(lease) ?? (await this.#caller.call(Lease.leaseTimeToLive, { ID: lease })).TTL;
    const { ID, TTL } = await this.#caller.call(Lease.leaseGrant, { TTL: Math.max(1, wanted) });
    if (renewer !== undefined) this.#kept.push(renewer.keepLease(ID, TTL));
    this.#granted.set(lease, ID);
    return ID;
  }

  /** The changes with their leases replaced by the new ones. */
  async remapLeases(changes: readonly PlannedChange[]): Promise<PlannedChange[]> {
    const out: PlannedChange[] = [];
    for (const change of changes) {
      const put = change.operations[0]?.requestPut;
      const old = put?.lease ?? 0n;
      if (old === 0n || this.#options.seconds?.has(old) === false) out.push(change);
      else {
        const lease = this.#granted.get(old) ?? (await this.#grantFor(old));
        out.push({ ...change, operations: [{ requestPut: { ...put, lease } }] });
      }
    }
    return out;
  }

  /** Stops renewing the new leases. */
  end(): void {
    for (const kept of this.#kept) kept.stop();
  }

  get size(): number {
    return this.#granted.size;
  }
}
