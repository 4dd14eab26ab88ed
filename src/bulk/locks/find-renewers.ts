/** Asks the members from which address the leases of locks are renewed. Each knows only its own clients. */
import { Cluster } from '../../api/gen/methods.ts';
import { type LeaseRenewer, Usage } from '../../api/gen/tsetcdpb.ts';
import { RpcError } from '../../api/status.ts';
import type { Client } from '../../client/client.ts';
import type { LockState } from './describe-locks.ts';

/** Short, because a member may be down. */
const callOptions = { timeoutMs: 1000 };
/** A member reports no more leases at once. */
const leasesPerCallMax = 1000;

type Connect = (urls: readonly string[]) => Client;

/** Like `findLeaseRenewers`, for the holders and waiters of locks. */
export function findRenewers(
  client: Client,
  connect: Connect,
  locks: readonly LockState[],
): Promise<Map<bigint, string>> {
  return findLeaseRenewers(client, connect, [
    ...new Set(locks.flatMap(({ queue }) => queue.map(({ kv }) => kv.lease))),
  ]);
}

/**
 * Returns the addresses by lease. Empty with etcd, and for users without the root role.
 * @param connect  returns a client for a member's URLs, which the caller closes
 * @param clientTimeoutMs  for the report through `client`, if its member is known to be up
 */
export async function findLeaseRenewers(
  client: Client,
  connect: Connect,
  leases: readonly bigint[],
  clientTimeoutMs = callOptions.timeoutMs,
): Promise<Map<bigint, string>> {
  const found: LeaseRenewer[] = [];
  const ask = async (member: Client, options = callOptions): Promise<void> => {
    for (let at = 0; at < leases.length; at += leasesPerCallMax) {
      const request = { lease: leases.slice(at, at + leasesPerCallMax) };
      found.push(...(await member.call(Usage.report, request, options)).renewers);
    }
  };
  if (leases.length === 0) return new Map();
  try {
    await ask(client, { timeoutMs: clientTimeoutMs });
    const { members } = await client.call(Cluster.memberList, {}, callOptions);
    const started = members.filter(({ clientURLs }) => clientURLs.length > 0);
    if (started.length > 1) await Promise.allSettled(started.map(async ({ clientURLs }) => ask(connect(clientURLs))));
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
  }
  // A client that has moved to another member is known to both. The latest renewal comes last, and wins.
  return new Map(found.sort((a, b) => b.ageMs - a.ageMs).map(({ lease, address }) => [lease, address]));
}
