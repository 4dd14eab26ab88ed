/** `lease list` as a table for a person: each lease with its remaining time and its number of keys. */
import { Lease } from '../../api/gen/methods.ts';
import { formatPaddedHexId } from '../../base/text/hex-id.ts';
import { mapWithConcurrency } from '../../bulk/map-concurrently.ts';
import { findEtcdErrorName } from '../../bulk/txn-splitter.ts';
import type { CommandInvocation } from '../cli/invocation.ts';

/** Concurrent calls while the leases are read. */
const callsMax = 32;

async function describeLease(inv: CommandInvocation, ID: bigint): Promise<string[]> {
  const { TTL, grantedTTL, keys } = await inv
    .call(Lease.leaseTimeToLive, { ID, keys: true })
    .catch(async (error: unknown) => {
      // A user may see a lease's time without being allowed to read its keys.
      if (findEtcdErrorName(error) !== 'permissionDenied') throw error;
      return { ...(await inv.call(Lease.leaseTimeToLive, { ID })), keys: undefined };
    });
  const id = formatPaddedHexId(ID);
  return TTL < 0 ? [id, '', 'expired', ''] : [id, `${grantedTTL}s`, `${TTL}s`, String(keys?.length ?? '?')];
}

/** @throws CommandError */
export async function printLeaseTable(inv: CommandInvocation, ids: readonly bigint[]): Promise<void> {
  const rows = await mapWithConcurrency(ids, callsMax, (id) => describeLease(inv, id));
  inv.print('rows', { header: ['lease', 'granted', 'remaining', 'keys'], rows, isContinued: false });
}
