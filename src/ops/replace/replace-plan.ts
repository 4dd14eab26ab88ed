/**
 * Decides the next step of `cluster replace` from the cluster's current state, so that repeating the command resumes an
 * interrupted replacement.
 */
import type { Member } from '../../api/gen/etcdserverpb.ts';
import { Code, type ErrorName } from '../../api/status.ts';
import { leadsOwnCluster } from '../../client/health/cluster-health.ts';
import { etcdErrorName } from '../../client/errors.ts';
import { isForwardedPromoteError } from '../../client/failover/forwarded-promote-error.ts';
import { findEtcdErrorName, findRpcErrorCause } from '../../bulk/txn-splitter.ts';
import type { MemberHealth } from '../../client/health/presence.ts';
import type { ClusterHealth } from '../../client/health/cluster-check.ts';
import { quoteIfUnprintable, argumentToBytes } from '../../base/text/quote.ts';
import { listMembersRejectingProxy } from '../list-members.ts';
import { readRemovalRecordEndpoints, type MemberRemovalKey, readMemberRemovalRecord } from './removal-record.ts';
import { probeClusterHealth } from '../fault-tolerance-change.ts';
import { formatUnpaddedHexId } from '../../base/text/hex-id.ts';
import type { ActionPreview } from '../action-preview.ts';
import { OperationError } from '../../base/operation-error.ts';
import type { ClusterAccess } from '../cluster-access.ts';
import { sleep } from '../../base/sleep.ts';
import type { OperationClock } from '../../base/clock.ts';
import {
  electionGraceMs,
  type FaultToleranceChange,
  computeFaultToleranceChange,
} from '../../client/health/membership-checks.ts';

export const toPrintableText = (text: string): string => quoteIfUnprintable(argumentToBytes(text));

export const describeStrayMember = ({ ID, peerURLs }: Member): string =>
  `${formatUnpaddedHexId(ID)} at ${peerURLs.join(',')}, which was added before and never started`;

/** Names the learners that may keep the new member from being added. The API does not show the cluster's limit. */
export function describeOtherLearners(learners: readonly Member[]): string {
  const names = learners.map((m) => (m.name === '' ? formatUnpaddedHexId(m.ID) : toPrintableText(m.name))).join(', ');
  const [are, them] = learners.length === 1 ? ['is a learner', 'it'] : ['are learners', 'one'];
  return (
    `${names} ${are}, so the new member can be added only if --max-learners (default 1) is at least ${learners.length + 1} on all members. ` +
    `Otherwise raise that limit, or remove ${them} for now, unless it is about to be promoted`
  );
}

/** The learners that will still be members when the new one is added. */
export const listOtherLearners = ({ members, old, next, stray }: ReplacementPlan): Member[] =>
  next === undefined ? members.filter((m) => m.isLearner && m !== old && m !== stray) : [];

export interface ReplacementRequest {
  /** Name or id of the old member. */
  readonly old: string;
  /** Name and peer URLs of the new member. */
  readonly name: string;
  readonly urls: readonly string[];
  /** Continue even if fault tolerance is reduced. */
  readonly allowsLowerTolerance: boolean;
  /** Locates the user's cache directory, which has the removal records. */
  readonly env: NodeJS.ProcessEnv;
}

export interface MembershipView {
  readonly members: readonly Member[];
  readonly clusterId: bigint;
}

/** The next step, judging by the state of the members. */
export interface ReplacementPlan extends MembershipView {
  /** The old member; undefined if it was already removed. */
  readonly old: Member | undefined;
  /** The new member; undefined if it has not been added yet. */
  readonly next: Member | undefined;
  /** A member that an earlier attempt added at other URLs, and that never started. */
  readonly stray: Member | undefined;
  /** The id of the old member, in hexadecimal; empty when it is not known any more. */
  readonly oldId: string;
  /** Client URLs of the old member; none when they are not known any more. */
  readonly oldClientUrls: readonly string[];
  readonly health: readonly MemberHealth[];
  readonly was: MemberHealth | undefined;
  readonly change: FaultToleranceChange;
}

export class ReplacementPlanner {
  readonly #cluster: ClusterAccess;
  readonly #clock: OperationClock;
  readonly #request: ReplacementRequest;
  /** The old member as the user named it. */
  readonly old: string;
  /** Peer URLs of the new member. */
  readonly urls: readonly string[];
  readonly name: string;
  /** The endpoints from the command line. The endpoints actually in use may change. */
  given: readonly string[] = [];

  constructor(cluster: ClusterAccess, clock: OperationClock, request: ReplacementRequest) {
    this.#clock = clock;
    this.#cluster = cluster;
    this.#request = request;
    this.old = request.old;
    this.urls = request.urls;
    this.name = request.name;
  }

  removalKey({ clusterId }: MembershipView): MemberRemovalKey {
    return { cluster: formatUnpaddedHexId(clusterId), old: this.old, urls: this.urls };
  }

  async plan(): Promise<ReplacementPlan> {
    const { members, clusterId } = await this.#fetchInitialMembership();
    const last = readMemberRemovalRecord(this.removalKey({ members, clusterId }), this.#request.env);
    const named = this.#findOldMember(members);
    const isNoted = last?.urls.join() === this.urls.join();
    const isAnother =
      last !== undefined && last.id !== '' && named !== undefined && last.id !== formatUnpaddedHexId(named.ID);
    // Detect whether the member found under the old name is already the replacement from an earlier run: it has the new
    // URLs, and its id differs from the removed member's. If that replacement has gone down since, it is treated as the
    // old member and replaced again.
    const isNext =
      isNoted &&
      isAnother &&
      this.findSuccessor([named]) !== undefined &&
      !isMemberDown((await this.#probeHealth({ members, clusterId }, named)).members, named);
    const old = isNext ? undefined : named;
    // Ignore the saved removal record if it concerns an earlier member that had the same name.
    const noted = isNoted && (isNext || !isAnother) ? last : undefined;
    const next = this.findSuccessor(members.filter((m) => m !== old));
    const stray = isNoted
      ? undefined
      : members.find((m) => m.name === '' && m.clientURLs.length === 0 && m.peerURLs.join() === last?.urls.join());
    const seen = await this.#probeHealth({ members, clusterId }, old);
    this.#checkOneCluster(members, seen);
    const { members: health } = seen;
    if (old === undefined && next === undefined && noted === undefined && stray === undefined)
      throw this.#unknownMemberError(members);
    const was = health.find((m) => m.id === old?.ID);
    this.#checkNames(members, old, next, was);
    const oldId = old === undefined ? (last?.id ?? '') : formatUnpaddedHexId(old.ID);
    const oldClientUrls = old?.clientURLs ?? last?.clientUrls ?? [];
    return {
      members,
      clusterId,
      old,
      next,
      stray,
      oldId,
      oldClientUrls,
      health,
      was,
      change: computeToleranceChange(health, was, next),
    };
  }

  /** Probes twice before the old member counts as down. */
  async #probeHealth({ members, clusterId }: MembershipView, old: Member | undefined): Promise<ClusterHealth> {
    const sinceMs = this.#clock.mono();
    const health = await probeClusterHealth(this.#cluster, members, clusterId);
    const isDown = health.members.some((m) => m.id === old?.ID && !m.learner && m.takesPart === false);
    if (!isDown) return health;
    // Wait for the rest of the grace period. The first probe may have used it up, if the member's machine drops
    // packets.
    await sleep(this.#clock, Math.max(0, sinceMs + electionGraceMs - this.#clock.mono()));
    return probeClusterHealth(this.#cluster, members, clusterId);
  }

  /**
   * Checks again after the prompt: in the meantime, the old member may have come back, or another one may have stopped.
   * @throws OperationError if the situation has changed since the prompt
   */
  async checkAgain(plan: ReplacementPlan): Promise<void> {
    const describeSteps = (p: ReplacementPlan): string =>
      this.#listSteps(p)
        .map((item) => `  ${item}\n`)
        .join('');
    const now = describeSteps(await this.plan());
    if (now !== describeSteps(plan))
      throw new OperationError(
        'failed',
        `nothing was done: the cluster changed while the prompt was open. Run the command again; it would now\n${now.trimEnd()}`,
        { reason: 'clusterChangedMeanwhile' },
      );
  }

  async fetchMembership(): Promise<MembershipView> {
    const { members, header } = await listMembersRejectingProxy(this.#cluster);
    return { members, clusterId: header?.clusterId ?? 0n };
  }

  /**
   * Fetches the member list. If the endpoints on the command line no longer respond, falls back to those that an
   * earlier run of the same command recorded.
   */
  async #fetchInitialMembership(): Promise<MembershipView> {
    const client = await this.#cluster.client();
    if (this.given.length === 0) this.given = [...client.endpoints];
    try {
      return await this.fetchMembership();
    } catch (error) {
      const endpoints = isTransientMembershipError(error)
        ? readRemovalRecordEndpoints(this, this.given, this.#request.env)
        : [];
      if (endpoints.length === 0) throw error;
      client.endpoints = endpoints;
      return this.fetchMembership();
    }
  }

  #findOldMember(members: readonly Member[]): Member | undefined {
    const named = members.filter((m) => m.name === this.old);
    if (named.length > 1)
      throw new OperationError(
        'usage',
        `there are ${named.length} members called ${toPrintableText(this.old)}: specify the member by its ID`,
        { reason: 'ambiguousMemberName' },
      );
    return named[0] ?? members.find((m) => formatUnpaddedHexId(m.ID) === this.old.toLowerCase().replace(/^0+/, ''));
  }

  findSuccessor(members: readonly Member[]): Member | undefined {
    return members.find((m) => [...m.peerURLs].sort().join() === this.urls.join());
  }

  /**
   * Checks that the endpoints do not lead to two clusters, since any step could then change the wrong one. That can
   * happen after a member was rescued or forced into a new cluster, which keeps the same cluster id.
   *
   * @throws OperationError
   */
  #checkOneCluster(members: readonly Member[], { members: health, unknownEndpoints }: ClusterHealth): void {
    const led = unknownEndpoints.filter(({ status }) => status !== undefined && status.leader !== 0n);
    const elsewhere = [
      ...health.filter(leadsOwnCluster),
      ...led.filter((s) => !members.some((m) => m.ID === s.status?.leader)),
    ];
    const other = elsewhere.find(({ endpoint = '' }) => this.given.includes(endpoint));
    if (other === undefined) return;
    const names = members.map((m) => (m.name === '' ? formatUnpaddedHexId(m.ID) : toPrintableText(m.name))).join(', ');
    throw new OperationError(
      'failed',
      `nothing was done: the endpoints lead to two clusters, since a member was rescued or forced into a new cluster. ` +
        `${other.endpoint} belongs to one, and the other has the members ${names}. Give the endpoints of only one of them`,
      { reason: 'clusterSplit' },
    );
  }

  /**
   * Checks the requested names and peer URLs before anything is changed. Rejects those that would make a later step
   * fail, or affect a member other than the old one.
   * @throws OperationError
   */
  #checkNames(
    members: readonly Member[],
    old: Member | undefined,
    next: Member | undefined,
    was: MemberHealth | undefined,
  ): void {
    if (next !== undefined && next.name !== '' && next.name !== this.name)
      throw new OperationError(
        'usage',
        `${this.urls.join(',')} are the peer URLs of ${toPrintableText(next.name)}, which is a member already: give the peer URLs of ${toPrintableText(this.name)}`,
        { reason: 'peerUrlsTaken' },
      );
    const taken = members.find((m) => m !== next && m !== old && m.peerURLs.some((url) => this.urls.includes(url)));
    if (taken !== undefined)
      throw new OperationError(
        'usage',
        `${this.urls.join(',')}: some of these are peer URLs of ${toPrintableText(taken.name === '' ? formatUnpaddedHexId(taken.ID) : taken.name)}`,
        { reason: 'peerUrlsOverlap' },
      );
    const served = members.find((m) => m.clientURLs.some((url) => this.urls.includes(url)));
    if (served !== undefined)
      throw new OperationError(
        'usage',
        `${this.urls.join(',')}: clients reach ${toPrintableText(served.name)} there, so this is not a peer URL; give the address at which the other members reach ${toPrintableText(this.name)}`,
        { reason: 'peerUrlIsClientUrl' },
      );
    const namesake = members.find((m) => m.name === this.name && m !== next && m !== old);
    if (namesake !== undefined)
      throw new OperationError(
        'usage',
        `there is a member called ${toPrintableText(this.name)} already, at ${namesake.peerURLs.join(',')}: give the new one another --name`,
        { reason: 'nameTaken' },
      );
    if (old === undefined || was?.mayLive !== true) return;
    const isSameAddress = old.peerURLs.some((url) => this.urls.includes(url));
    if (!isSameAddress && (old.name !== this.name || mustRemoveOldMemberFirst(was))) return;
    const same = isSameAddress
      ? `${this.urls.join(',')} are the peer URLs of the old member itself`
      : `the old member itself is called ${toPrintableText(this.name)}`;
    throw new OperationError(
      'usage',
      `${same}, which may still be running${was.why === '' ? '' : ` (${was.why})`}: stop it first if you are replacing its machine or its disk; otherwise give the new member its own --name and --peer-urls`,
      { reason: 'oldMemberMayBeRunning' },
    );
  }

  checkFaultTolerance({ isWorse, text }: FaultToleranceChange): void {
    if (isWorse && !this.#request.allowsLowerTolerance)
      throw new OperationError('failed', `nothing was done: ${text}. To proceed anyway, pass --fewer-may-fail`);
  }

  #unknownMemberError(members: readonly Member[]): OperationError {
    const names = members.map((m) => (m.name === '' ? formatUnpaddedHexId(m.ID) : toPrintableText(m.name))).join(', ');
    return new OperationError(
      'failed',
      `no member ${toPrintableText(this.old)}; the cluster has ${names}. If it was already removed, start the new one with tsetcd server --join, which does the rest`,
      { reason: 'memberToReplaceUnknown' },
    );
  }

  previewAction(plan: ReplacementPlan): ActionPreview {
    const learners = listOtherLearners(plan);
    const warnings = learners.length === 0 ? [] : [`Warning: ${describeOtherLearners(learners)}`];
    const action = `change a cluster of ${plan.members.length}, in this order`;
    return { action, items: [...this.#listSteps(plan), ...warnings] };
  }

  #listSteps({ was: old, stray, change }: ReplacementPlan): string[] {
    const add = `add ${toPrintableText(this.name)} at ${this.urls.join(',')} as a learner, and promote it when it has caught up`;
    const why =
      old === undefined || old.why === ''
        ? ''
        : old.presence === 'gone'
          ? ', which does not answer'
          : ` (${toPrintableText(old.why)})`;
    const remove = `remove ${toPrintableText(this.old)}${why}`;
    const anew = stray === undefined ? [add] : [`remove ${describeStrayMember(stray)}`, add];
    const steps = old === undefined ? anew : mustRemoveOldMemberFirst(old) ? [remove, ...anew] : [...anew, remove];
    return [...steps, change.text];
  }
}

/**
 * Whether the old member must be removed before the new one is added. This is the case if it is down: with both as
 * members, a three-member cluster would need all its running members for a quorum. A member in an unknown state counts
 * as running.
 */
export const mustRemoveOldMemberFirst = (old: MemberHealth | undefined): boolean =>
  old !== undefined && (old.takesPart === false || old.learner);

const isMemberDown = (health: readonly MemberHealth[], { ID }: Member): boolean =>
  health.some((m) => m.id === ID && !m.learner && m.presence === 'gone');

function computeToleranceChange(
  members: readonly MemberHealth[],
  old: MemberHealth | undefined,
  next: Member | undefined,
): FaultToleranceChange {
  return computeFaultToleranceChange(members, [
    ...members.filter((m) => m !== old && m.id !== next?.ID),
    { learner: false, takesPart: true },
  ]);
}

/** An etcd that shuts down, for example because it was removed, cancels its pending calls. */
const unreachableCodes: readonly Code[] = [Code.Unavailable, Code.DeadlineExceeded, Code.Canceled];

/** Transient errors, in addition to every Unavailable. */
const transientErrors: readonly (ErrorName | 'unknown')[] = [
  'memberNotEnoughStarted',
  'memberNotEnoughStartedUnknown',
  'tooManyLearners',
  'learnerNotReady',
  // Another program made the change in the meantime, or a response was lost. The next check will show it.
  'memberNotLearner',
  'memberNotFound',
  'notLeader',
];

/** Whether an error may be transient. */
export function isTransientMembershipError(error: unknown): boolean {
  const cause = findRpcErrorCause(error);
  return (
    cause !== undefined &&
    (transientErrors.includes(etcdErrorName(cause.status)) ||
      unreachableCodes.includes(cause.code) ||
      isForwardedPromoteError(cause))
  );
}

/** Whether the cluster refuses a new member because some of its members are not connected. */
export const isUnhealthyClusterError = (error: unknown): boolean => findEtcdErrorName(error) === 'unhealthy';
