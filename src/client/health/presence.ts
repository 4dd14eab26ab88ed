/**
 * Finds out which members of a cluster are running. Everything that removes, replaces or forces a
 * member asks here first.
 *
 * A member that does not answer may still run: its name may have no address here, it may require a
 * login or a certificate, or a firewall may block this machine. So the evidence is, in this order:
 * the member's own answer; a refusal, which only a running member can send; its peers' connections
 * with it; whether anything listens at its peer URLs. Only when all of them say no, it is `gone`.
 */
import type { Member, StatusResponse } from '../../api/gen/etcdserverpb.ts';
import type { MemberState } from './cluster-health.ts';
import { urlHostname, isLoopback } from './hosts.ts';
import type { PeerPortProbe } from './peer-port-probe.ts';
import { findBrokenPeerLinks, clearStaleLearnerLeaders } from './peer-links.ts';
import { parseEndpoint } from '../options.ts';
import {
  observedMemberId,
  didEndpointRespond,
  claimsLeadership,
  reportsHavingLeader,
  metricsIfSameMember,
  type Observation,
  memberIdFromMetrics,
} from './observation.ts';
import { findSilentMembers } from './silent-members.ts';
import { canonicalEndpointAddress } from './endpoint-probe.ts';

/** A member, and whether it runs. */
export interface MemberHealth {
  /** Its id; commands print it in hexadecimal. */
  readonly id: bigint;
  /** Its name; empty when it was never started. */
  readonly name: string;
  /** Whether it is a learner, which has no vote. */
  readonly learner: boolean;
  /** Whether it serves clients, or how far it can be reached. */
  readonly presence: MemberState;
  /** False only when it certainly does not run. */
  readonly mayLive: boolean;
  /**
   * Whether it takes part in the cluster now, and so counts towards a majority; undefined when
   * unknown.
   */
  readonly takesPart: boolean | undefined;
  /**
   * Whether it accepts connections without ever answering. It may serve behind a broken proxy, but
   * the cluster must not rely on it.
   */
  readonly hangs?: boolean | undefined;
  /**
   * Ids of running members with which it has no connection. They reach each other only through
   * others, which the cluster therefore needs.
   */
  readonly apartFrom?: readonly bigint[] | undefined;
  /** Why it does not serve, as text; empty when it does. */
  readonly why: string;
  /** The endpoint at which it answers this client. */
  readonly endpoint?: string | undefined;
  /** The status it reports, when it answers. */
  readonly status?: StatusResponse | undefined;
}

/** Whether peers report a connection with the member; undefined when no peer reports anything. */
function isConnectedToPeers(id: bigint, sightings: readonly Observation[]): boolean | undefined {
  const views = sightings.flatMap((s) => {
    const source = memberIdFromMetrics(s.metrics) ?? observedMemberId(s);
    // Status and metrics may come from two members, of which only one is cut off.
    const leads = reportsHavingLeader(metricsIfSameMember(s) === undefined ? { metrics: s.metrics } : s) === true;
    if (source === id) return observedMemberId(s) === id ? [] : [{ active: leads, leads }];
    const series =
      s.metrics?.all('etcd_network_active_peers').filter((m) => m.labels.includes(`Remote="${id.toString(16)}"`)) ?? [];
    return series.length === 0 ? [] : [{ active: series.some((m) => m.value > 0), leads }];
  });
  // A member that is cut off has lost the others, whether they run or not: only those that know a
  // leader can tell that another one is away.
  const informed = views.filter((v) => v.leads);
  const others = sightings.some((s) => reportsHavingLeader(s) === true) ? [] : views.filter((v) => v.active);
  return informed.length + others.length === 0 ? undefined : [...informed, ...others].some((v) => v.active);
}

/**
 * Whether a member leads a cluster of its own: it was rescued, or forced to go on alone, while the others
 * were down or out of reach. It does not know them any more, and they have another leader.
 */
function hasDiverged(leader: Observation, members: readonly Member[], sightings: readonly Observation[]): boolean {
  const { knownMembers } = leader;
  if (!claimsLeadership(leader) || knownMembers === undefined) return false;
  const lost = members.filter(({ ID }) => !knownMembers.includes(ID));
  return lost.some(({ ID }) =>
    sightings.some(
      (s) =>
        observedMemberId(s) === ID && reportsHavingLeader(s) === true && s.status?.leader !== observedMemberId(leader),
    ),
  );
}

/**
 * @param later  what was seen a moment later: only a connection that is still missing then is lost. A
 * member that was just started has none yet. It also shows whether the leader hears a member
 */
export function classifyMembers(
  members: readonly Member[],
  seenFirst: readonly Observation[],
  knocks: readonly PeerPortProbe[],
  later: readonly Observation[] = seenFirst,
): MemberHealth[] {
  const unheard = findSilentMembers(members, seenFirst, later);
  const ids = members.map((m) => m.ID).filter((id) => !unheard.includes(id));
  const sightings = clearStaleLearnerLeaders(seenFirst);
  const [links, linksLater] = [
    findBrokenPeerLinks(ids, sightings),
    findBrokenPeerLinks(ids, clearStaleLearnerLeaders(later)),
  ];
  const isSpread = members.some((m) => m.peerURLs.some((url) => !isLoopback(urlHostname(url))));
  return members.map((m) => {
    const addresses = new Set(m.clientURLs.map((url) => canonicalEndpointAddress(parseEndpoint(url, false))));
    const met = sightings.filter((s) => observedMemberId(s) === m.ID);
    const perhaps = sightings.filter((s) => observedMemberId(s) === undefined && addresses.has(s.address));
    const at = met.find((s) => s.status !== undefined) ?? met[0] ?? perhaps.find(didEndpointRespond);
    const seen = isConnectedToPeers(m.ID, sightings);
    const apartFrom = links.get(m.ID)?.filter((id) => linksLater.get(m.ID)?.includes(id) === true) ?? [];
    const about = { id: m.ID, name: m.name, learner: m.isLearner, ...(apartFrom.length > 0 ? { apartFrom } : {}) };
    const as = (presence: MemberState, takesPart: boolean | undefined, why: string): MemberHealth => ({
      ...about,
      presence,
      takesPart,
      why,
      mayLive: presence !== 'gone' && presence !== 'unstarted',
      ...(at !== undefined && didEndpointRespond(at) ? { endpoint: at.endpoint, status: at.status } : {}),
    });

    if (at !== undefined && didEndpointRespond(at)) {
      const leads = reportsHavingLeader(at);
      if (leads === false) return as('cut-off', false, 'it knows no leader');
      if (hasDiverged(at, members, sightings)) return as('cut-off', false, 'it leads a cluster of its own');
      if (at.status !== undefined) return as('serves', true, '');
      return as('refuses', leads ?? seen, at.trouble?.text ?? '');
    }
    const isUnheard = unheard.includes(m.ID);
    // etcd's peers report a hung process as connected, since its system still accepts connections.
    if (seen !== false && perhaps.some((s) => s.trouble?.hangs === true))
      return {
        ...as('unknown', isUnheard ? false : undefined, 'it accepts connections, but does not answer'),
        hangs: true,
      };
    if (seen === true && isUnheard)
      return as('unknown', false, 'it does not answer, and the leader hears nothing from it');
    if (seen === true)
      return as('unreachable', true, 'it cannot be reached from here, but its peers are connected with it');
    return classifyByPeerPort(m, { knocks, isSpread, seen, clientFailure: perhaps[0]?.trouble?.text }, as);
  });
}

interface PeerPortEvidence {
  readonly knocks: readonly PeerPortProbe[];
  /** The members run on several machines. */
  readonly isSpread: boolean;
  /** False if its peers report no connection with it; undefined if they report nothing. */
  readonly seen: false | undefined;
  readonly clientFailure: string | undefined;
}

/** Classifies a member that does not answer clients, and with which no peer reports a connection. */
function classifyByPeerPort(
  m: Member,
  { knocks, isSpread, seen, clientFailure }: PeerPortEvidence,
  as: (presence: MemberState, takesPart: boolean | undefined, why: string) => MemberHealth,
): MemberHealth {
  const doors = knocks.filter((k) => m.peerURLs.includes(k.url));
  // When the members run on several machines, a loopback address leads to this machine, and says
  // nothing about the member.
  const tried = doors.filter((k) => !(isSpread && isLoopback(urlHostname(k.url))));
  const open = tried.find((k) => k.door === 'open');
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
  const silent = tried.find((k) => k.door === 'silent');
  if (silent === undefined && tried.some((k) => k.door === 'closed')) return as('gone', false, why);
  // The member may serve on the other side of a broken network.
  if (silent !== undefined)
    return as('unknown', undefined, `${silent.url}: ${silent.why}; its machine is off, or cannot be reached from here`);
  return as('unknown', undefined, `it cannot be asked from here: ${doors.find((k) => k.why !== '')?.why ?? why}`);
}

/**
 * Whether a learner may get its vote, or a member be removed in favour of this one: not when it is
 * down, cut off or hangs, since the cluster would wait for it from then on.
 */
export const canCountOnForQuorum = (m: MemberHealth | undefined): boolean =>
  m?.takesPart !== false && m?.hangs !== true;
