/**
 * Determines which members of a cluster are running. Every operation that removes or replaces a member, or forces a new
 * cluster, checks here first.
 *
 * A member that does not respond may still be running: its name may not resolve here, it may require a login or a
 * certificate, or a firewall may block this machine. So the evidence is, in this order: the member's own response; a
 * rejection, which only a running member can send; its peers' connections to it; whether its peer URLs accept
 * connections. It is `gone` only if all of these are negative.
 */
import type { Member, StatusResponse } from '../../api/gen/etcdserverpb.ts';
import { type MemberState, reportsMissingFiles } from './cluster-health.ts';
import { urlHostname, isLoopback } from './hosts.ts';
import type { PeerPortProbe } from './peer-port-probe.ts';
import { findBrokenPeerLinks, clearStaleLearnerLeaders } from './peer-links.ts';
import { parseEndpoint } from '../options.ts';
import {
  observedMemberId,
  didEndpointRespond,
  claimsLeadership,
  reportsHavingLeader,
  reportsStalledDisk,
  metricsIfSameMember,
  type Observation,
  memberIdFromMetrics,
} from './observation.ts';
import { findSilentMembers } from './silent-members.ts';
import { canonicalEndpointAddress } from '../../wire/client/channel-options.ts';
import { findUndialableMemberUrls, type MemberUrlProblem } from '../../base/text/member-url.ts';

/** The health of one member. */
export interface MemberHealth {
  /** The member's id. Commands print it in hexadecimal. */
  readonly id: bigint;
  /** The member's name; empty if it has never started. */
  readonly name: string;
  /** Whether the member is a learner (non-voting). */
  readonly learner: boolean;
  /** The member's state. */
  readonly presence: MemberState;
  /** False only if the member is certainly not running. */
  readonly mayLive: boolean;
  /**
   * Whether the member currently participates in the cluster, and so counts towards the quorum; undefined if unknown.
   */
  readonly takesPart: boolean | undefined;
  /**
   * Whether the member accepts connections but never responds. It may be healthy behind a broken proxy, but the cluster
   * must not rely on it.
   */
  readonly hangs?: boolean | undefined;
  /**
   * The ids of running members to which this member has no connection. The cluster then depends on the members that are
   * connected to both.
   */
  readonly apartFrom?: readonly bigint[] | undefined;
  /** The member's peer and client URLs to which nobody can connect, such as mistyped ones; absent if there is none. */
  readonly invalidUrls?: readonly MemberUrlProblem[] | undefined;
  /** Why the member is not serving, in words; empty if it is. */
  readonly why: string;
  /** The endpoint at which the member responds to this client. */
  readonly endpoint?: string | undefined;
  /** The member's status, if it responds. */
  readonly status?: StatusResponse | undefined;
}

/** Whether peers report a connection with the member; undefined when no peer reports anything. */
function isConnectedToPeers(id: bigint, observations: readonly Observation[]): boolean | undefined {
  const views = observations.flatMap((s) => {
    const source = memberIdFromMetrics(s.metrics) ?? observedMemberId(s);
    // Find out whether the member that sent these metrics has a leader. Ignore the status if it came from a different
    // member, which can happen behind a load balancer: one of the two may be partitioned while the other is not.
    const leads = reportsHavingLeader(metricsIfSameMember(s) === undefined ? { metrics: s.metrics } : s) === true;
    if (source === id) return observedMemberId(s) === id ? [] : [{ active: leads, leads }];
    const series =
      s.metrics?.all('etcd_network_active_peers').filter((m) => m.labels.includes(`Remote="${id.toString(16)}"`)) ?? [];
    return series.length === 0 ? [] : [{ active: series.some((m) => m.value > 0), leads }];
  });
  // A partitioned member has no connection to the others, whether they are running or not. So only members that have a
  // leader can show that another one is down.
  const informed = views.filter((v) => v.leads);
  const others = observations.some((s) => reportsHavingLeader(s) === true) ? [] : views.filter((v) => v.active);
  return informed.length + others.length === 0 ? undefined : [...informed, ...others].some((v) => v.active);
}

/**
 * Whether a member leads a separate cluster, because it was rescued or forced to form a new cluster while the others
 * were down or unreachable. It no longer lists them, and they have a different leader.
 */
function hasDiverged(leader: Observation, members: readonly Member[], observations: readonly Observation[]): boolean {
  const { knownMembers } = leader;
  if (!claimsLeadership(leader) || knownMembers === undefined) return false;
  const lost = members.filter(({ ID }) => !knownMembers.includes(ID));
  return lost.some(({ ID }) =>
    observations.some(
      (s) =>
        observedMemberId(s) === ID && reportsHavingLeader(s) === true && s.status?.leader !== observedMemberId(leader),
    ),
  );
}

/**
 * Determines the state of each member.
 * @param later  a second round of observations, made a moment later. A connection counts as lost only if it is still
 * missing then, since a member that has just started has no connections yet. The second round also shows whether the
 * leader receives data from each member
 */
export function classifyMembers(
  members: readonly Member[],
  seenFirst: readonly Observation[],
  peerProbes: readonly PeerPortProbe[],
  later: readonly Observation[] = seenFirst,
): MemberHealth[] {
  const unheard = findSilentMembers(members, seenFirst, later);
  const ids = members.map((m) => m.ID).filter((id) => !unheard.includes(id));
  const observations = clearStaleLearnerLeaders(seenFirst);
  const [links, linksLater] = [
    findBrokenPeerLinks(ids, observations),
    findBrokenPeerLinks(ids, clearStaleLearnerLeaders(later)),
  ];
  const isSpread = members.some((m) => m.peerURLs.some((url) => !isLoopback(urlHostname(url))));
  return members.map((m) => {
    const addresses = new Set(m.clientURLs.map((url) => canonicalEndpointAddress(parseEndpoint(url, false))));
    const met = observations.filter((s) => observedMemberId(s) === m.ID);
    const perhaps = observations.filter((s) => observedMemberId(s) === undefined && addresses.has(s.address));
    const at = met.find((s) => s.status !== undefined) ?? met[0] ?? perhaps.find(didEndpointRespond);
    const seen = isConnectedToPeers(m.ID, observations);
    const apartFrom = links.get(m.ID)?.filter((id) => linksLater.get(m.ID)?.includes(id) === true) ?? [];
    const invalidUrls = findUndialableMemberUrls(m);
    const about = {
      id: m.ID,
      name: m.name,
      learner: m.isLearner,
      ...(apartFrom.length > 0 ? { apartFrom } : {}),
      ...(invalidUrls.length > 0 ? { invalidUrls } : {}),
    };
    const as = (presence: MemberState, takesPart: boolean | undefined, why: string): MemberHealth => ({
      ...about,
      presence,
      takesPart,
      why,
      mayLive: presence !== 'gone' && presence !== 'unstarted',
      ...(at !== undefined && didEndpointRespond(at) ? { endpoint: at.endpoint, status: at.status } : {}),
    });

    if (at !== undefined && didEndpointRespond(at)) {
      if (reportsMissingFiles(at.status)) return as('stalled', false, 'its data files were removed or replaced');
      if (reportsStalledDisk(at)) return as('stalled', false, 'its disk completes no writes');
      const leads = reportsHavingLeader(at);
      if (leads === false) return as('cut-off', false, 'it has no leader');
      if (hasDiverged(at, members, observations)) return as('cut-off', false, 'it leads a cluster of its own');
      if (at.status !== undefined) return as('serves', true, '');
      return as('refuses', leads ?? seen, at.failure?.text ?? '');
    }
    const isUnheard = unheard.includes(m.ID);
    // etcd peers report a hung process as connected, since its OS still accepts connections.
    if (seen !== false && perhaps.some((s) => s.failure?.hangs === true))
      return {
        ...as('unknown', isUnheard ? false : undefined, 'it accepts connections, but does not answer'),
        hangs: true,
      };
    if (seen === true && isUnheard)
      return as('unknown', false, 'it does not respond, and the leader receives no messages from it');
    if (seen === true)
      return as('unreachable', true, 'it cannot be reached from here, but its peers are connected with it');
    return classifyByPeerPort(m, { peerProbes, isSpread, seen, clientFailure: perhaps[0]?.failure?.text }, as);
  });
}

interface PeerPortEvidence {
  readonly peerProbes: readonly PeerPortProbe[];
  /** The members run on several machines. */
  readonly isSpread: boolean;
  /** False if the member's peers report no connection to it; undefined if they report nothing. */
  readonly seen: false | undefined;
  readonly clientFailure: string | undefined;
}

/** Classifies a member that does not answer clients, and with which no peer reports a connection. */
function classifyByPeerPort(
  m: Member,
  { peerProbes, isSpread, seen, clientFailure }: PeerPortEvidence,
  as: (presence: MemberState, takesPart: boolean | undefined, why: string) => MemberHealth,
): MemberHealth {
  const doors = peerProbes.filter((k) => m.peerURLs.includes(k.url));
  // If the members run on several machines, ignore loopback URLs: they lead to this machine, not to the member's.
  const tried = doors.filter((k) => !(isSpread && isLoopback(urlHostname(k.url))));
  const open = tried.find((k) => k.portState === 'open');
  if (open !== undefined) {
    const why = `it does not answer clients, but ${open.url} accepts connections`;
    return as(
      seen === false ? 'unknown' : 'unreachable',
      seen,
      seen === false ? `${why}; no peer is connected with it` : why,
    );
  }
  if (m.name === '' && m.clientURLs.length === 0) return as('unstarted', false, 'it has never started');
  const why = clientFailure ?? tried[0]?.why ?? 'no answer';
  if (seen === false) return as('gone', false, why);
  const silent = tried.find((k) => k.portState === 'silent');
  if (silent === undefined && tried.some((k) => k.portState === 'closed')) return as('gone', false, why);
  // A probe without a response is inconclusive: the member may be running on the other side of a network partition.
  if (silent !== undefined)
    return as('unknown', undefined, `${silent.url}: ${silent.why}; its machine is off, or cannot be reached from here`);
  return as(
    'unknown',
    undefined,
    `it cannot be probed from this machine: ${doors.find((k) => k.why !== '')?.why ?? why}`,
  );
}

/**
 * Whether the quorum can safely depend on this member, as it would after promoting it or removing another member. False
 * if it is down, partitioned or hung.
 */
export const canCountOnForQuorum = (m: MemberHealth | undefined): boolean =>
  m?.takesPart !== false && m?.hangs !== true;
