/**
 * Common code for the rules of `doctor`: the facts sorted by member, and the commands for remedies.
 */
import type { Member, StatusResponse } from '../../api/gen/etcdserverpb.ts';
import type { MemberOverview } from '../../client/health/cluster-health.ts';
import { parseEndpoint } from '../../client/options.ts';
import { quoteIfUnprintable, argumentToBytes } from '../../base/text/quote.ts';
import type { MemberHealth } from '../../client/health/presence.ts';
import type { EndpointProbe } from '../../client/health/endpoint-probe.ts';
import { canonicalEndpointAddress } from '../../wire/client/channel-options.ts';
import { type ClusterHealth, computeClusterHealth } from '../../client/health/cluster-check.ts';
import type { DoctorFacts } from './facts.ts';
import { probesWithLatestMetrics } from './latency.ts';
import { formatRemedyCommand } from './remedy-command.ts';
import { describeUrlProblem } from '../../base/text/member-url.ts';

export type FindingSeverity = 'warning' | 'critical';

export interface DoctorFinding {
  readonly id: string;
  readonly severity: FindingSeverity;
  /** The member's id, hexadecimal. */
  readonly member?: string | undefined;
  readonly endpoint?: string | undefined;
  readonly what: string;
  readonly remedy: string;
}

/** A member that responded, and its endpoint. */
export interface RespondingMember {
  readonly id: bigint;
  readonly name: string;
  readonly probe: EndpointProbe;
  readonly status: StatusResponse;
}

export class RuleContext {
  readonly facts: DoctorFacts;
  readonly responding: readonly RespondingMember[];
  readonly health: ClusterHealth;
  readonly revision: number;
  readonly #program: string;

  constructor(facts: DoctorFacts, program: string) {
    this.facts = facts;
    this.#program = program;
    const responding = new Map<bigint, RespondingMember>();
    for (const probe of facts.probes) {
      const id = probe.status?.header?.memberId;
      if (id !== undefined && probe.status !== undefined && !responding.has(id))
        responding.set(id, { id, name: this.nameOf(id), probe, status: probe.status });
    }
    this.responding = [...responding.values()];
    const members =
      facts.members ?? this.responding.map(({ id, status, probe }) => memberFromStatus(id, status, probe));
    this.health = computeClusterHealth(
      members,
      facts.probes,
      facts.peerProbes ?? [],
      probesWithLatestMetrics(facts.probes, facts.latencies ?? []),
    );
    this.revision = Math.max(0, ...this.responding.map(({ status }) => status.header?.revision ?? 0));
  }

  nameOf(id: bigint): string {
    const name = this.facts.members?.find((m) => m.ID === id)?.name ?? '';
    return name === '' ? `member ${id.toString(16)}` : quoteIfUnprintable(argumentToBytes(name));
  }

  memberHealth(id: bigint): MemberHealth | undefined {
    return this.health.members.find((m) => m.id === id);
  }

  isPresent(id: bigint): boolean {
    return this.responding.some((m) => m.id === id);
  }

  isLearner(id: bigint | undefined): boolean {
    return this.responding.some((m) => m.id === id && m.status.isLearner);
  }

  /**
   * The members that advertise a probed endpoint. There may be several if the endpoint is a load balancer, or etcd's
   * default `localhost:2379`.
   */
  membersAdvertising({ address }: EndpointProbe): readonly Member[] {
    return (this.facts.members ?? []).filter((m) =>
      m.clientURLs.some((url) => canonicalEndpointAddress(parseEndpoint(url, false)) === address),
    );
  }

  /** The probe in which the member responded at a URL that no other member advertises. */
  probeAtAdvertisedUrl(id: bigint): EndpointProbe | undefined {
    return this.facts.probes.find((v) => {
      const [owner, another] = this.membersAdvertising(v);
      return v.status?.header?.memberId === id && owner?.ID === id && another === undefined;
    });
  }

  /**
   * Formats a remedy command that addresses the whole cluster. If `doctor` was given the endpoint of a learner (which
   * rejects most commands) or of a partitioned member (where they hang), other endpoints are added explicitly.
   */
  command(words: string): string {
    const fit = this.responding.filter(({ status }) => !status.isLearner && status.leader !== 0n);
    const given = this.responding.filter(({ probe }) => probe.given);
    const isGivenFit = fit.some((m) => given.includes(m)) && given.every(({ status }) => status.leader !== 0n);
    if (this.facts.called !== undefined && (isGivenFit || fit.length === 0))
      return this.#formatCommand(words, undefined);
    return this.#formatCommand(words, fit.length === 0 ? this.#voterEndpoints() : fit.map((m) => m.probe.endpoint));
  }

  /** Formats a remedy command that addresses one member, or all voters that responded. */
  commandAt(words: string, at?: bigint): string {
    const wanted =
      at === undefined
        ? this.#voterEndpoints()
        : this.responding.filter(({ id }) => id === at).map((m) => this.#exclusiveEndpoint(m));
    const given = this.facts.probes.filter((v) => v.given).map((v) => v.endpoint);
    const isSame = wanted.length === given.length && wanted.every((endpoint) => given.includes(endpoint));
    return this.#formatCommand(words, isSame && this.facts.called !== undefined ? undefined : wanted);
  }

  /** An endpoint at which only this member responds. The given endpoint may be a load balancer. */
  #exclusiveEndpoint({ id, probe }: RespondingMember): string {
    return (this.health.members.length > 1 ? (this.probeAtAdvertisedUrl(id) ?? probe) : probe).endpoint;
  }

  /** The endpoints of all voters that responded; if none did, the endpoints that `doctor` was called with. */
  #voterEndpoints(): string[] {
    const voters = this.responding.filter(({ status }) => !status.isLearner).map((m) => this.#exclusiveEndpoint(m));
    return voters.length === 0 ? this.facts.probes.filter((v) => v.given).map((v) => v.endpoint) : voters;
  }

  #formatCommand(words: string, endpoints: readonly string[] | undefined): string {
    return formatRemedyCommand(this.#program, words, this.facts.called ?? { flags: [], byVariable: false }, endpoints);
  }

  /**
   * Returns the commands that free the space of old revisions: a compaction, then a defragmentation. If there are no
   * old revisions, the compaction is rejected, which is harmless. `--physical` makes sure that the old revisions are
   * deleted before the defragmentation. A learner gets only the compaction, since it refuses to defragment.
   */
  freeSpaceCommand(at?: bigint): string {
    const compact = this.command(`compaction ${this.revision} --physical`);
    return this.isLearner(at) ? compact : `${compact}; ${this.commandAt('defrag', at)}`;
  }

  /** The members in the form that `diagnoseClusterHealth` needs. */
  lines(): MemberOverview[] {
    return this.health.members.map((m): MemberOverview => {
      const answer = this.responding.find(({ id }) => id === m.id);
      const known = this.facts.members?.find(({ ID }) => ID === m.id);
      return {
        id: m.id.toString(16),
        name: m.name,
        peerUrls: known?.peerURLs ?? [],
        clientUrls: known?.clientURLs ?? (answer === undefined ? [] : [answer.probe.endpoint]),
        urlProblems: known && m.invalidUrls?.map(describeUrlProblem),
        learner: m.learner,
        status: answer === undefined ? undefined : statusLine(answer),
        presence: m.presence,
        takesPart: m.takesPart,
        apartFrom: m.apartFrom?.map((id) => id.toString(16)),
        unreachable: m.why,
      };
    });
  }
}

/** Builds a member from its status, for when the members could not be listed. */
function memberFromStatus(ID: bigint, { isLearner }: StatusResponse, { endpoint }: EndpointProbe): Member {
  return { ID, name: '', peerURLs: [], clientURLs: [endpoint], isLearner };
}

/** A member's status for the overview. Releases before 3.6 report their quota only in their metrics. */
function statusLine({ status: s, probe }: RespondingMember): MemberOverview['status'] {
  return {
    version: s.version,
    storageVersion: s.storageVersion,
    dbSize: s.dbSize,
    dbSizeInUse: s.dbSizeInUse,
    quota: s.dbSizeQuota > 0 ? s.dbSizeQuota : (probe.metrics?.sum('etcd_server_quota_backend_bytes') ?? 0),
    leader: s.leader === 0n ? '' : s.leader.toString(16),
    raftTerm: s.raftTerm,
    raftIndex: s.raftIndex,
    appliedIndex: s.raftAppliedIndex,
    errors: s.errors,
    tookMs: 0,
  };
}
