/**
 * Checks all members of a cluster: at the given endpoints, at the client URLs that members
 * advertise, and at the peer URLs of members that do not answer.
 */
import type { Member } from '../../api/gen/etcdserverpb.ts';
import { Code, RpcError } from '../../api/status.ts';
import { type PeerPortProbe, probePeerPort } from './peer-port-probe.ts';
import {
  isGrpcProxyMemberList,
  refetchMembersIfPartitioned,
  fetchMemberList,
  attachLeaderMemberLists,
} from './member-list.ts';
import { type ClientOptions, parseEndpoint } from '../options.ts';
import { faultTolerance } from './fault-tolerance.ts';
import { type MemberHealth, classifyMembers } from './presence.ts';
import { observedMemberId, didEndpointRespond, type Observation } from './observation.ts';
import { loginToAnyMember } from '../shared-login.ts';
import { findSuspectedSilentMembers, memberSilenceMsMax } from './silent-members.ts';
import { type ProbeOptions, type EndpointProbe, probeEndpoint } from './endpoint-probe.ts';
import { canonicalEndpointAddress } from '../../wire/client/channel-options.ts';
import { clientClock, waitAtMost } from '../timers.ts';
import { sleep } from '../../base/sleep.ts';
import { findHostAddresses } from '../../wire/dial/host-lookup.ts';

/** Timeout of one probe, ms. */
const probeTimeoutMsDefault = 3_000;
/**
 * How long to wait for responses at the client URLs before also probing the peer URLs of members that have not
 * responded, in ms. Probing them one after the other would cost two full timeouts for a machine that drops packets.
 */
const graceMs = 500;
/** How long two disconnected members are given to reconnect, ms. */
const reconnectMs = 1_000;
/**
 * The interval between two scrapes of the leader's metrics, in ms. Comparing them shows whether the leader receives
 * data from each member, so the interval spans a few heartbeats.
 */
const metricsSampleGapMs = 250;
/** Maximum number of addresses that are checked; a longer list is a mistake. */
const addressesMax = 64;

const proxyStatus = {
  code: Code.FailedPrecondition,
  message: 'a gRPC proxy answers at the endpoint and hides the member list: give the endpoints of members',
} as const;

/** The options of `clusterHealth`. */
export interface HealthOptions {
  /** The timeout of one probe, in ms. Default 3000. A check may take two timeouts in a row. */
  readonly timeoutMs?: number | undefined;
  /** The members, if already known; otherwise they are read from the endpoints. */
  readonly members?: readonly Member[] | undefined;
  /**
   * The expected cluster id; responses from other clusters are ignored. Default: the cluster that returned the member
   * list.
   */
  readonly clusterId?: bigint | undefined;
  /**
   * If true, a missing peer connection is reported even for a member that has just started and may connect soon.
   * @internal
   */
  readonly includeJustStarted?: boolean | undefined;
  /** Looks up a host name; default: the system's resolver. @internal */
  readonly lookup?: ProbeOptions['lookup'] | undefined;
}

/** The result of `clusterHealth`. */
export interface ClusterHealth {
  /** Every member of the cluster. */
  readonly members: readonly MemberHealth[];
  /** The leader's member id; 0 when no member knows a leader. */
  readonly leader: bigint;
  /**
   * How many more voters can fail, in the worst case, without the cluster losing its quorum. Negative if the quorum is
   * already lost.
   */
  readonly faultTolerance: number;
  /**
   * The given endpoints whose response does not come from a member of this cluster, or does not identify the member.
   */
  readonly unknownEndpoints: readonly Pick<MemberHealth, 'endpoint' | 'why' | 'status'>[];
}

/**
 * Checks the cluster without changing anything.
 * @throws EtcdError when `members` is not given and no endpoint lists them
 */
export async function checkCluster(options: ClientOptions, more: HealthOptions = {}): Promise<ClusterHealth> {
  const probeTimeoutMs = more.timeoutMs ?? probeTimeoutMsDefault;
  const { client } = await loginToAnyMember(options, probeTimeoutMs);
  const probeOptions: ProbeOptions = { client, probeTimeoutMs, lookup: more.lookup ?? findHostAddresses };
  const known =
    more.members === undefined
      ? await fetchMemberList(client, probeTimeoutMs)
      : { members: more.members, clusterId: more.clusterId };
  if (more.members === undefined && isGrpcProxyMemberList(known.members)) throw new RpcError(proxyStatus);
  const early: EndpointProbe[] = [];
  const beganMs = performance.now();
  const pendingProbes = probeAllMembers(known.members, probeOptions, (v) => early.push(v));
  await waitAtMost(graceMs, pendingProbes);
  const ofCluster = (v: EndpointProbe): boolean => belongsToCluster(known.clusterId, v);
  const pendingPeerProbes = probeSilentMembersPeerPorts(known.members, early.filter(ofCluster), probeOptions);
  const aged = (v: EndpointProbe): EndpointProbe =>
    more.includeJustStarted === true && v.upMs !== undefined ? { ...v, upMs: Infinity } : v;
  const probes = (await attachLeaderMemberLists((await pendingProbes).filter(ofCluster), client, probeTimeoutMs)).map(
    aged,
  );
  const now =
    more.members === undefined
      ? await refetchMembersIfPartitioned(client, known.clusterId, probes, probeTimeoutMs)
      : undefined;
  if (now !== undefined && memberIdsKey(now.members) !== memberIdsKey(known.members))
    return checkCluster(options, { ...more, ...now });
  const others = (await pendingProbes).filter((v) => !ofCluster(v));
  const peerProbes = await pendingPeerProbes;
  const probeAgain = async (afterMs: number): Promise<EndpointProbe[]> => {
    await sleep(clientClock, afterMs);
    const shown = probes.filter((v) => v.metrics !== undefined);
    return (await Promise.all(shown.map((v) => probeEndpoint(v.endpoint, v.given, probeOptions)))).map(aged);
  };
  const isApart = computeClusterHealth(known.members, probes, peerProbes).members.some(
    (m) => m.apartFrom !== undefined,
  );
  let later = isApart ? await probeAgain(reconnectMs) : probes;
  while (findSuspectedSilentMembers(known.members, probes, later).length > 0) {
    const isLast = performance.now() - beganMs > memberSilenceMsMax;
    later = await probeAgain(metricsSampleGapMs);
    if (isLast) break;
  }
  return annotateForeignClusters(computeClusterHealth(known.members, probes, peerProbes, later), known.members, others);
}

/** For each member that does not respond, notes whether another cluster responds at its address. */
function annotateForeignClusters(
  health: ClusterHealth,
  members: readonly Member[],
  others: readonly EndpointProbe[],
): ClusterHealth {
  const explained = health.members.map((m): MemberHealth => {
    const addresses = members
      .find(({ ID }) => ID === m.id)
      ?.clientURLs.map((url) => canonicalEndpointAddress(parseEndpoint(url, false)));
    const other = m.status === undefined ? others.find(({ address }) => addresses?.includes(address)) : undefined;
    return other === undefined
      ? m
      : { ...m, why: `another cluster answers at ${other.endpoint}${m.why === '' ? '' : `; ${m.why}`}` };
  });
  return { ...health, members: explained };
}

const memberIdsKey = (members: readonly Member[]): string =>
  members
    .map((m) => m.ID)
    .sort()
    .join();

/**
 * Computes the cluster's health from probe results that were already collected.
 * @param later  a second round of probe results, taken a moment later; see `classifyMembers`
 */
export function computeClusterHealth(
  members: readonly Member[],
  probes: readonly (Observation & Pick<EndpointProbe, 'given'>)[],
  peerProbes: readonly PeerPortProbe[],
  later?: readonly Observation[],
): ClusterHealth {
  const found = classifyMembers(members, probes, peerProbes, later);
  // When two members claim to be leader, the one with the newer term is right: the other has not
  // yet learned of its replacement.
  const newest = found
    .flatMap(({ status, presence }) =>
      status === undefined || status.leader === 0n || presence === 'cut-off' ? [] : [status],
    )
    .sort((a, b) => b.raftTerm - a.raftTerm);
  const isKnown = (id: bigint | undefined): boolean => members.some((m) => m.ID === id);
  const unknownEndpoints = probes
    .filter((v) => v.given && didEndpointRespond(v) && !isKnown(observedMemberId(v)))
    .map(({ endpoint, failure, status }) => ({
      endpoint,
      status,
      why: failure?.text ?? 'it is not one of the known members',
    }));
  const tolerance = faultTolerance(found);
  return {
    members: found,
    leader: newest[0]?.leader ?? 0n,
    faultTolerance: tolerance,
    unknownEndpoints,
  };
}

function belongsToCluster(clusterId: bigint | undefined, { status }: EndpointProbe): boolean {
  const reportedClusterId = status?.header?.clusterId ?? 0n;
  return clusterId === undefined || reportedClusterId === 0n || reportedClusterId === clusterId;
}

/** @param each  called with each probe result as soon as it is available */
function probeAllMembers(
  members: readonly Member[],
  probeOptions: ProbeOptions,
  each: (onProbe: EndpointProbe) => void,
): Promise<EndpointProbe[]> {
  const { endpoints, tls } = probeOptions.client;
  const queried = new Set<string>();
  const isNew = (endpoint: string, secure: boolean): boolean => {
    const address = canonicalEndpointAddress(parseEndpoint(endpoint, secure));
    return !queried.has(address) && queried.add(address).size <= addressesMax;
  };
  const given = endpoints.filter((e) => isNew(e, tls !== undefined));
  const advertised = members.flatMap((m) => m.clientURLs).filter((url) => isNew(url, false));
  const go = async (endpoint: string, isGiven: boolean): Promise<EndpointProbe> => {
    const found = await probeEndpoint(endpoint, isGiven, probeOptions);
    each(found);
    return found;
  };
  return Promise.all([...given.map((e) => go(e, true)), ...advertised.map((url) => go(url, false))]);
}

/** Tries the peer URLs of members whose client URLs did not answer. */
export function probeSilentMembersPeerPorts(
  members: readonly Member[],
  probes: readonly Observation[],
  probeOptions: ProbeOptions,
): Promise<PeerPortProbe[]> {
  const met = new Set(probes.map(observedMemberId));
  const urls = members.filter((m) => !met.has(m.ID)).flatMap((m) => m.peerURLs);
  return Promise.all([...new Set(urls)].slice(0, addressesMax).map((url) => probePeerPort(url, probeOptions)));
}
