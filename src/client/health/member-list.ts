/**
 * Lists the members of a cluster. Tries several endpoints, since a member that is partitioned from its peers accepts
 * the call but cannot verify the caller's token.
 */
import type { Member } from '../../api/gen/etcdserverpb.ts';
import { Cluster } from '../../api/gen/methods.ts';
import { RpcError } from '../../api/status.ts';
import { Client } from '../client.ts';
import { hedgeAttempts } from '../failover/hedge.ts';
import type { ClientOptions } from '../options.ts';
import { claimsLeadership, reportsHavingLeader, type Observation } from './observation.ts';

/** How long to wait for one endpoint before also trying the next, ms. */
const hedgeDelayMs = 1000;

export interface ClusterMemberList {
  readonly members: readonly Member[];
  readonly clusterId: bigint | undefined;
}

/** Whether a member list came from a gRPC proxy. A proxy lists itself, with id 0, instead of the real members. */
export const isGrpcProxyMemberList = (members: readonly Pick<Member, 'ID'>[]): boolean =>
  members.length > 0 && members.every((m) => m.ID === 0n);

/**
 * Fetches the member list. A gRPC proxy's list, which contains only the proxy, is returned only if no real member
 * responds.
 * @throws RpcError the first failure, if no endpoint responds
 */
export async function fetchMemberList(options: ClientOptions, timeoutMs: number): Promise<ClusterMemberList> {
  const { endpoints } = options;
  let failure: RpcError | undefined;
  let ofProxy: ClusterMemberList | undefined;
  const found = await hedgeAttempts(
    endpoints.length,
    hedgeDelayMs,
    async (i, signal): Promise<ClusterMemberList | undefined> => {
      const client = new Client({
        ...options,
        endpoints: endpoints.slice(i, i + 1),
        connectTimeoutMs: timeoutMs,
        failFast: true,
      });
      try {
        const { members, header } = await client.call(
          Cluster.memberList,
          { linearizable: false },
          { timeoutMs, signal },
        );
        const known = { members, clusterId: header?.clusterId };
        if (!isGrpcProxyMemberList(members)) return known;
        ofProxy ??= known;
        return undefined;
      } catch (error) {
        if (!(error instanceof RpcError)) throw error;
        failure ??= error;
        return undefined;
      } finally {
        client.close();
      }
    },
  );
  const known = found ?? ofProxy;
  if (known !== undefined) return known;
  throw failure ?? new Error('no endpoint is given');
}

/**
 * Fetches the member list again if a probed member is partitioned, since the first list may have come from that member
 * and be stale. Undefined if no member is partitioned, or no other member responds.
 */
export async function refetchMembersIfPartitioned(
  options: ClientOptions,
  clusterId: bigint | undefined,
  probes: readonly Pick<Observation, 'endpoint' | 'status' | 'metrics'>[],
  timeoutMs: number,
): Promise<ClusterMemberList | undefined> {
  const informed = probes.filter((v) => reportsHavingLeader(v) === true);
  if (informed.length === 0 || !probes.some((v) => reportsHavingLeader(v) === false)) return undefined;
  try {
    const now = await fetchMemberList({ ...options, endpoints: informed.map((v) => v.endpoint) }, timeoutMs);
    return now.clusterId === clusterId ? now : undefined;
  } catch (error) {
    if (error instanceof RpcError) return undefined;
    throw error;
  }
}

/** Asks each leader for the members that it knows, if there are several leaders: they may lead different clusters. */
export async function attachLeaderMemberLists<T extends Pick<Observation, 'endpoint' | 'status'>>(
  probes: readonly T[],
  options: ClientOptions,
  timeoutMs: number,
): Promise<readonly (T & Pick<Observation, 'knownMembers'>)[]> {
  if (new Set(probes.filter(claimsLeadership).map(({ status }) => status?.leader)).size < 2) return probes;
  const attachMemberList = async (probe: T): Promise<T & Pick<Observation, 'knownMembers'>> => {
    if (!claimsLeadership(probe)) return probe;
    try {
      const { members } = await fetchMemberList({ ...options, endpoints: [probe.endpoint] }, timeoutMs);
      return { ...probe, knownMembers: members.map((m) => m.ID) };
    } catch (error) {
      if (error instanceof RpcError) return probe;
      throw error;
    }
  };
  return Promise.all(probes.map(attachMemberList));
}
