/** Replaces a member step by step: add a learner, wait for it, promote it, remove the old member. */
import type { Member } from '../../api/gen/etcdserverpb.ts';
import { Auth, Cluster, Maintenance } from '../../api/gen/methods.ts';
import { RpcError } from '../../api/status.ts';
import { type MemberHealth, canCountOnForQuorum } from '../../client/health/presence.ts';
import { findEtcdErrorName } from '../../bulk/txn-splitter.ts';
import { isMemberUnreachableError } from '../list-members.ts';
import { completeMemberRemovalRecord, saveMemberRemovalRecord } from './removal-record.ts';
import {
  mustRemoveOldMemberFirst,
  isTransientMembershipError,
  isUnhealthyClusterError,
  ReplacementPlanner,
  toPrintableText,
  describeOtherLearners,
  describeStrayMember,
  listOtherLearners,
  type ReplacementRequest,
} from './replace-plan.ts';
import { promoteLearner } from '../promote.ts';
import { peersMissingFromSuccessor, probeMemberPresence } from '../fault-tolerance-change.ts';
import { formatMemberStartCommands, formatMemberStartSettings, planNewMember } from '../start-commands.ts';
import { formatUnpaddedHexId } from '../../base/text/hex-id.ts';
import type { ActionPreview } from '../action-preview.ts';
import { OperationError } from '../../base/operation-error.ts';
import { type ClusterAccess, callCluster } from '../cluster-access.ts';
import type { Reporter } from '../reporter.ts';
import { sleep } from '../../base/sleep.ts';
import type { OperationClock } from '../../base/clock.ts';

/**
 * How long to retry a step that the cluster rejects, ms. Members that have just connected need five seconds before they
 * count as healthy.
 */
const retryTimeoutMs = 30_000;
const retryMs = 500;
/** Timeout for probing one member, ms. */
const probeMs = 3000;

export interface ReplacementOptions extends ReplacementRequest {
  readonly cluster: ClusterAccess;
  readonly clock: OperationClock;
  readonly reporter: Reporter;
  /** How long to wait for the new member, ms. With 0, the command does not wait for it to start. */
  readonly waitMs: number;
  readonly isDryRun: boolean;
  /** Resolves to whether the replacement should proceed. Calls `preview` only if it shows the steps to the user. */
  confirm(preview: () => Promise<ActionPreview>): Promise<boolean>;
  /**
   * Returns how this command authenticated to the cluster. The printed start command of the new member needs the same.
   */
  login(): { readonly user: string; readonly certificate: boolean };
  /** Prints a result, as opposed to progress. */
  print(text: string): void;
}

export class Replacement {
  readonly #options: ReplacementOptions;
  readonly #cluster: ClusterAccess;
  readonly #reporter: Reporter;
  readonly #planner: ReplacementPlanner;
  /** Whether the old member is the only one whose client endpoint is reachable from here. */
  #knowsNobodyElse = false;
  #isBlockerReported = false;
  /** The new member's client endpoint; undefined if it is unreachable from here or not known yet. */
  #nextEndpoint: string | undefined;

  constructor(options: ReplacementOptions) {
    this.#options = options;
    this.#cluster = options.cluster;
    this.#reporter = options.reporter;
    this.#planner = new ReplacementPlanner(options.cluster, options.clock, options);
  }

  get #old(): string {
    return toPrintableText(this.#planner.old);
  }

  get #name(): string {
    return toPrintableText(this.#planner.name);
  }

  async run(): Promise<void> {
    const { env } = this.#options;
    const plan = await this.#planner.plan();
    const { old, next, stray, was, health, change } = plan;
    let wasPrompted = false;
    const preview = (): Promise<ActionPreview> => {
      wasPrompted = true;
      return Promise.resolve(this.#planner.previewAction(plan));
    };
    if (!(await this.#options.confirm(preview))) {
      if (this.#options.isDryRun) this.#planner.checkFaultTolerance(change);
      return;
    }
    if (wasPrompted) await this.#planner.checkAgain(plan);
    this.#planner.checkFaultTolerance(change);
    this.#reporter.log(change.text);
    const learners = listOtherLearners(plan);
    if (learners.length > 0 && !wasPrompted) this.#reporter.log(`Warning: ${describeOtherLearners(learners)}`);
    if (old === undefined && plan.oldId === '' && next?.isLearner === false)
      this.#reporter.log(
        `Warning: there is no member ${this.#old}, and ${this.#name} is a voter already, so nothing is changed: check the name, unless an earlier run has replaced it`,
      );

    // Skip stalled members, and partitioned ones, which may be leading a cluster of their own.
    const others = health
      .filter((m) => m.id !== old?.ID && m.presence !== 'cut-off' && m.presence !== 'stalled')
      .flatMap((m) => m.endpoint ?? []);
    const client = await this.#cluster.client();
    // Add the other members' endpoints, since the user may have given only the old member's, which is about to go away.
    client.endpoints = [...new Set([...client.endpoints, ...others])];
    this.#knowsNobodyElse = others.length === 0;
    const note = this.#planner.removalKey(plan);
    const { given } = this.#planner;
    const takeNote = (): void =>
      saveMemberRemovalRecord(note, { id: plan.oldId, endpoints: others, given, clientUrls: plan.oldClientUrls }, env);
    // Keep the saved removal record while a `stray` member exists: one that an earlier attempt added at other URLs, and
    // that never started. Only the saved record identifies that member.
    if (old !== undefined && stray === undefined) takeNote();
    if (old !== undefined && mustRemoveOldMemberFirst(was)) {
      await this.#remove(
        old,
        old.name === '' ? formatUnpaddedHexId(old.ID) : `${toPrintableText(old.name)} (${formatUnpaddedHexId(old.ID)})`,
      );
      if (was?.presence === 'cut-off' || was?.presence === 'stalled')
        this.#reporter.log(
          `${this.#old} is still running, and may not learn of its removal: stop it, or its clients will read stale data`,
        );
    }
    if (stray !== undefined) {
      await this.#remove(stray, describeStrayMember(stray));
      takeNote();
    }
    if (next === undefined && !(await this.#add())) return this.run();
    if (!(await this.#waitUntilStarted(plan.oldClientUrls, health, next !== undefined)))
      return this.#printNextSteps(old !== undefined && !mustRemoveOldMemberFirst(was));
    const stays = old === undefined || mustRemoveOldMemberFirst(was) ? undefined : old;
    await this.#promote(stays);
    if (stays !== undefined) {
      await this.#waitForSuccessor();
      await this.#waitForSuccessorPeers(stays);
      if (this.#nextEndpoint !== undefined) {
        // Add the new member's endpoint, so that it can confirm the removal once the old member stops responding.
        client.endpoints = [...new Set([...client.endpoints, this.#nextEndpoint])];
        if (!others.includes(this.#nextEndpoint)) others.push(this.#nextEndpoint);
        this.#knowsNobodyElse = false;
        takeNote();
      }
      await this.#retire(stays, health);
    }
    const isLeftBehind = others.length > 0 && !given.some((endpoint) => others.includes(endpoint));
    completeMemberRemovalRecord(note, env, isLeftBehind ? { id: plan.oldId, endpoints: others, given } : undefined);
    this.#options.print(`${this.#name} has replaced ${this.#old}\n`);
  }

  async #remove(old: Member, text: string): Promise<void> {
    await this.#retryUntil(`the cluster to remove ${text}`, retryTimeoutMs, async () => {
      const { members } = await this.#planner.fetchMembership();
      if (!members.some((m) => m.ID === old.ID)) return true;
      try {
        await callCluster(this.#cluster, Cluster.memberRemove, { ID: old.ID });
      } catch (error) {
        // If the old member was the only one reachable from here, losing the connection means success, since a removed
        // member stops.
        if (!this.#knowsNobodyElse || !isMemberUnreachableError(error)) throw error;
      }
      return true;
    });
    this.#reporter.log(`removed ${text}`);
  }

  /**
   * Adds the new member as a learner.
   * @returns false if the old member has gone down in the meantime. The caller must then plan again, since the old
   * member has to be removed first
   */
  async #add(): Promise<boolean> {
    let isToGoFirst = false;
    let blockers: readonly Member[] = [];
    const add = async (): Promise<boolean> => {
      const { members } = await this.#planner.fetchMembership();
      if (this.#planner.findSuccessor(members) !== undefined) return true;
      try {
        await callCluster(this.#cluster, Cluster.memberAdd, { peerURLs: [...this.#planner.urls], isLearner: true });
      } catch (error) {
        blockers = findEtcdErrorName(error) === 'tooManyLearners' ? members.filter((m) => m.isLearner) : [];
        if (!isUnhealthyClusterError(error)) throw error;
        const { old, was, health } = await this.#planner.plan();
        if (old === undefined || !mustRemoveOldMemberFirst(was)) {
          this.#reportBlockingMember(health.find((m) => m.id !== old?.ID && !m.learner && m.takesPart === false));
          throw error;
        }
        isToGoFirst = true;
      }
      return true;
    };
    const advise = (): string => (blockers.length === 0 ? '' : `${describeOtherLearners(blockers)}. Then `);
    await this.#retryUntil('the cluster to accept a new member', retryTimeoutMs, add, advise);
    if (!isToGoFirst) this.#reporter.log(`added ${this.#name} as a learner`);
    return !isToGoFirst;
  }

  /**
   * Logs, only once, that the cluster accepts no new member because the member `down` is down. The user may have meant
   * to replace that member.
   */
  #reportBlockingMember(down: MemberHealth | undefined): void {
    if (down === undefined || this.#isBlockerReported) return;
    this.#isBlockerReported = true;
    const name = down.name === '' ? formatUnpaddedHexId(down.id) : toPrintableText(down.name);
    this.#reporter.log(
      `${name} is down (${toPrintableText(down.why)}), and until it is running the cluster accepts no new member: start it, or replace that one first`,
    );
  }

  /**
   * Prints the command to start the new member, unless already done, and waits until it runs.
   * @param wasAdded  whether an earlier run has added the member, and so has printed that command
   */
  async #waitUntilStarted(
    replaced: readonly string[],
    health: readonly MemberHealth[],
    wasAdded: boolean,
  ): Promise<boolean> {
    const { members } = await this.#planner.fetchMembership();
    const next = this.#planner.findSuccessor(members);
    if (next === undefined)
      throw new OperationError('failed', `${this.#name} was removed by another client during the replacement`);
    if (next.name !== '') return true;
    const how = this.#options.login();
    const quotas = health.map((m) => m.status?.dbSizeQuota ?? 0);
    // A negative quota is no limit.
    const quotaBytes = quotas.find((bytes) => bytes < 0) ?? Math.max(0, ...quotas);
    const { name, urls } = this.#planner;
    // Scripts read the commands, so they are omitted only where the exact TLS settings decide who can log in.
    const auth = how.certificate && how.user === '' && callCluster(this.#cluster, Auth.authStatus, {});
    const hasCertificateUsers = auth !== false && (await auth.catch(() => undefined))?.enabled !== false;
    const limitMs = this.#options.waitMs;
    if (hasCertificateUsers && wasAdded && limitMs > 0)
      this.#reporter.log(`${this.#name} is not ready yet; to see how to start it, run this command with --for 0s`);
    else
      this.#options.print(
        hasCertificateUsers
          ? formatMemberStartSettings(planNewMember(name, urls, members, how, replaced), members)
          : formatMemberStartCommands(name, urls, members, how, replaced, quotaBytes),
      );
    if (limitMs <= 0) return false;
    return this.#retryUntil(
      `${this.#name} to start`,
      limitMs,
      async () => (this.#planner.findSuccessor((await this.#planner.fetchMembership()).members)?.name ?? '') !== '',
    );
  }

  #printNextSteps(oldStays: boolean): void {
    this.#reporter.log(
      oldStays
        ? `once the new member is running, run this command again: ${this.#old} stays until then`
        : 'once the new member is running, run this command again; a member that was started with --join is promoted automatically',
    );
  }

  /**
   * Waits while the new member is down or hung. It may have stopped since it caught up; promoting it would then raise
   * the quorum size without adding a working voter, while the old member is still needed.
   */
  async #waitForSuccessor(): Promise<void> {
    await this.#retryUntil(`${this.#name} to run`, Math.max(retryTimeoutMs, this.#options.waitMs), async () => {
      const { members, clusterId } = await this.#planner.fetchMembership();
      const next = this.#planner.findSuccessor(members);
      const present = await probeMemberPresence(this.#cluster, members, clusterId);
      const found = present.find((m) => m.id === next?.ID);
      this.#nextEndpoint = found?.status === undefined ? undefined : found.endpoint;
      return canCountOnForQuorum(found);
    });
  }

  /**
   * Waits while the new member is connected to other members only through the old one. Removing the old one would then
   * partition it, and the cluster would lose a member.
   */
  async #waitForSuccessorPeers(old: Member): Promise<void> {
    if (this.#options.allowsLowerTolerance) return;
    const missed = async (): Promise<readonly MemberHealth[]> => {
      const { members, clusterId } = await this.#planner.fetchMembership();
      const present = await probeMemberPresence(this.#cluster, members, clusterId, true);
      const next = present.find((m) => m.id === this.#planner.findSuccessor(members)?.ID);
      return next === undefined ? [] : peersMissingFromSuccessor(next, old.ID, present);
    };
    const first = await missed();
    if (first.length === 0) return;
    const names = first.map((m) => (m.name === '' ? formatUnpaddedHexId(m.id) : toPrintableText(m.name))).join(' and ');
    await this.#retryUntil(
      `${this.#name} to be connected with ${names}, since ${this.#old} is still needed for the quorum until then: each has to reach the peer URL of the other`,
      retryTimeoutMs,
      async () => (await missed()).length === 0,
    );
  }

  /**
   * Promotes the new member, unless it was started with `--join` and has already requested its own promotion.
   * @param old  the old member, if it keeps running until the new one is promoted
   */
  async #promote(old: Member | undefined): Promise<void> {
    await this.#waitForSuccessor();
    if (old !== undefined) await this.#waitForSuccessorPeers(old);
    await this.#retryUntil(`${this.#name} to catch up`, Math.max(retryTimeoutMs, this.#options.waitMs), async () => {
      const next = this.#planner.findSuccessor((await this.#planner.fetchMembership()).members);
      if (next?.isLearner === true) await promoteLearner(this.#cluster, next.ID);
      return next !== undefined;
    });
  }

  /**
   * Removes a running member. A leader first transfers its leadership, so that clients need not
   * wait for an election.
   */
  async #retire(old: Member, health: readonly MemberHealth[]): Promise<void> {
    const endpoint = health.find((m) => m.id === old.ID)?.endpoint ?? old.clientURLs[0];
    // Without an endpoint, the member cannot be asked to transfer the leadership; the others then
    // elect a leader.
    if (endpoint !== undefined) await this.#transferLeadership(old, endpoint);
    await this.#remove(old, `${this.#old} (${formatUnpaddedHexId(old.ID)})`);
  }

  async #transferLeadership(old: Member, endpoint: string): Promise<void> {
    const to = this.#planner.findSuccessor((await this.#planner.fetchMembership()).members);
    const client = await this.#cluster.connect(endpoint);
    try {
      const { leader } = await client.call(Maintenance.status, {}, { timeoutMs: probeMs });
      if (leader === old.ID)
        await client.call(Maintenance.moveLeader, { targetID: to?.ID ?? 0n }, { timeoutMs: this.#cluster.timeoutMs });
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      // A failed leadership transfer is harmless, since the other members then elect a new leader.
    } finally {
      client.close();
    }
  }

  /**
   * Retries `attempt` until it succeeds or fails permanently.
   * @param advise  returns what the user must do before repeating the command
   * @throws OperationError with the last reason on timeout
   */
  async #retryUntil(
    what: string,
    limitMs: number,
    attempt: () => Promise<boolean>,
    advise = (): string => '',
  ): Promise<true> {
    const spinner = await this.#reporter.startProgress(what);
    spinner.say(`waiting for ${what}`);
    const { clock } = this.#options;
    const end = clock.mono() + limitMs;
    let reason = '';
    try {
      for (;;) {
        try {
          if (await attempt()) return true;
        } catch (error) {
          if (!isTransientMembershipError(error)) throw error;
          reason = `: ${(error as Error).message}`;
        }
        if (clock.mono() > end)
          throw new OperationError(
            'failed',
            `waited ${Math.round(limitMs / 1000)} s for ${what}${reason}; ${advise()}run the same command again to continue`,
            { reason: 'replacementTimedOut' },
          );
        await sleep(clock, retryMs);
      }
    } finally {
      spinner.end();
    }
  }
}
