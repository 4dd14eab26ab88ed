/** Asks endpoints for the members of their cluster. */
import type { Member, MemberListResponse } from '../../api/gen/etcdserverpb.ts';
import { Cluster } from '../../api/gen/methods.ts';
import { RpcError } from '../../api/status.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { Client } from '../client.ts';
import { hedgeAttempts } from '../failover/hedge.ts';
import type { ClientOptions } from '../options.ts';
import { claimsLeadership, reportsHavingLeader, type Observation } from './observation.ts';
import { ignoreRpcError } from '../errors.ts';

/** How long to wait for one endpoint before also trying the next, ms. */
const hedgeDelayMs = 1000;

export interface ClusterMemberList {
  readonly members: readonly Member[];
  readonly clusterId: bigint | undefined;
}

/** Whether a member list came from a gRPC proxy. A proxy lists itself, with id 0, instead of the real members. */
export const isGrpcProxyMemberList = (members: readonly Pick<Member, 'ID'>[]): boolean =>
  members.length > 0 && members.every((m) => m.ID === 0n);

/** Asks the endpoint of `client`, and then closes the client. @throws RpcError */
export function askForMembers(client: Client, linearizable: boolean, call: CallOptions): Promise<MemberListResponse> {
  return client.call(Cluster.memberList, { linearizable }, call).finally(() => client.close());
}

/**
 * Fetches the member list from the first endpoint that answers. A member that is partitioned from its peers accepts the
 * call, but cannot verify the caller's token. A gRPC proxy's list is returned only if no real member responds.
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
        const { members, header } = await askForMembers(client, false, { timeoutMs, signal });
        const known = { members, clusterId: header?.clusterId };
        if (!isGrpcProxyMemberList(members)) return known;
        ofProxy ??= known;
        return undefined;
      } catch (error) {
        if (!(error instanceof RpcError)) throw error;
        failure ??= error;
        return undefined;
      }
    },
  );
  const known = found ?? ofProxy;
  if (known !== undefined) return known;
  throw failure ?? new Error('no endpoint is given');
}

/** Reads the member list linearizably or, without a leader, from one member's local state. */
export async function fetchCurrentMembers(client: Client, options: CallOptions): Promise<Member[]> {
  const list = (linearizable: boolean): Promise<MemberListResponse> =>
    client.call(Cluster.memberList, { linearizable }, options);
  // A member without a leader blocks the linearizable request until it times out.
  const withoutLeader = async (): Promise<MemberListResponse> => {
    const { leader } = await client.status(options);
    if (leader !== 0n) throw new Error('there is a leader');
    return list(false);
  };
  const { members } = await Promise.any([list(true), withoutLeader()]).catch(() => list(false));
  return members;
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
  const endpoints = informed.map((v) => v.endpoint);
  const now = await fetchMemberList({ ...options, endpoints }, timeoutMs).catch(ignoreRpcError);
  return now?.clusterId === clusterId ? now : undefined;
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
    const list = await fetchMemberList({ ...options, endpoints: [probe.endpoint] }, timeoutMs).catch(ignoreRpcError);
    return list === undefined ? probe : { ...probe, knownMembers: list.members.map((m) => m.ID) };
  };
  return Promise.all(probes.map(attachMemberList));
}
