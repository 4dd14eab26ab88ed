import { setTimeout as pause } from 'node:timers/promises';
import type { Member } from '../../api/gen/etcdserverpb.ts';
import { Cluster, Maintenance } from '../../api/gen/methods.ts';
import { RpcError } from '../../api/status.ts';
import { type MemberPresence, canCountOnForQuorum } from '../../client/health/presence.ts';
import { confirmationFlags, confirmWithPreview, type ActionPreview } from '../cli/confirm.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { startProgressIndicator } from '../cli/progress.ts';
import type { CommandSpec } from '../cli/spec.ts';
import { formatUnpaddedHexId } from '../printers/simple.ts';
import { badArgsError, CommandError, ExitCode } from '../process/exit.ts';
import { writeStderr, writeStdout } from '../process/output.ts';
import { createEndpointClient } from './each-endpoint.ts';
import { isMemberUnreachableError } from '../../ops/list-members.ts';
import { completeMemberRemovalRecord, saveMemberRemovalRecord } from '../../ops/replace/removal-record.ts';
import {
  mustRemoveOldMemberFirst,
  isTransientMembershipError,
  isUnhealthyClusterError,
  ReplacementPlanner,
  toPrintableText,
  describeStrayMember,
} from '../../ops/replace/replace-plan.ts';
import { promoteLearner } from '../../ops/promote.ts';
import { peersMissingFromSuccessor, probeMemberPresence } from '../../ops/fault-tolerance-change.ts';
import { formatMemberStartCommands } from '../../ops/start-commands.ts';
import { checkPeerUrls } from './peer-urls.ts';

/**
 * How long to repeat a step that the cluster refuses, ms. Members that have just connected need
 * five seconds before they count as healthy.
 */
const retryTimeoutMs = 30_000;
const retryMs = 500;
/** How long to wait for the answer of one member, ms. */
const probeMs = 3000;

export const clusterReplaceCommand: CommandSpec = {
  name: 'replace',
  args: '<old>',
  tsetcdOnly: true,
  summary: 'Put a new member in the place of an old one',
  about: [
    'Adds the new member as a learner, prints the command to start it with, waits until it has caught up, gives it its vote, and takes the old one out.',
    'A member that is gone, or cut off from the others, is taken out first: beside it and one more, a cluster of three would need all of its members. One that only this machine does not reach stays until its successor has its vote. The old one is named by its name or its id; when only its disk is new, the new one may have its name and URLs.',
    'Each step looks first at what there is: after an interruption give the same command again.',
  ],
  examples: [
    {
      command: 'cluster replace m2 --name=m4 --peer-urls=http://10.0.0.4:2380',
      about: 'm4 on another machine instead of m2',
    },
    {
      command: 'cluster replace m2 --name=m4 --peer-urls=http://10.0.0.4:2380 --dry-run',
      about: 'only says in which order',
    },
  ],
  flags: [
    { name: 'name', type: 'string', value: 'NAME', usage: 'name of the new member' },
    { name: 'peer-urls', type: 'string', value: 'URLS', usage: 'peer URLs of the new member, separated by commas' },
    {
      name: 'for',
      type: 'duration',
      default: '15m',
      value: 'TIME',
      usage: 'wait so long for the new member; 0s: not at all',
    },
    { name: 'fewer-may-fail', type: 'bool', usage: 'go on although fewer members than now may fail afterwards' },
    ...confirmationFlags,
  ],
  required: ['name', 'peer-urls'],
  complete: ['members'],
  async run(inv) {
    const [old] = inv.args;
    // Members that have not started have an empty name, and a variable that is not set is empty,
    // too.
    if (inv.args.length !== 1 || old === undefined || old === '')
      throw badArgsError('cluster replace needs one argument: the name or the id of the old member');
    const { format } = await inv.printer();
    if (format !== 'simple') throw new CommandError(ExitCode.BadFeature, `${format} not supported as output format`);
    const urls = checkPeerUrls(inv.flags.string('peer-urls').split(','));
    return new Replacement(inv, new ReplacementPlanner(inv, old, urls)).run();
  },
};

class Replacement {
  readonly #inv: CommandInvocation;
  readonly #planner: ReplacementPlanner;
  /** Whether the old member is the only one that answers clients here. */
  #knowsNobodyElse = false;
  #isBlockerReported = false;
  /** Where the new member answers clients here; undefined when it does not, or is not known yet. */
  #nextEndpoint: string | undefined;

  constructor(inv: CommandInvocation, planner: ReplacementPlanner) {
    this.#inv = inv;
    this.#planner = planner;
  }

  get #old(): string {
    return toPrintableText(this.#planner.old);
  }

  get #name(): string {
    return toPrintableText(this.#planner.name);
  }

  async run(): Promise<void> {
    const inv = this.#inv;
    const { env } = inv.program;
    const plan = await this.#planner.plan();
    const { old, next, stray, was, health, change } = plan;
    let isAsked = false;
    const outlook = (): Promise<ActionPreview> => {
      isAsked = true;
      return Promise.resolve(this.#planner.previewAction(plan));
    };
    if (!(await confirmWithPreview(inv, outlook))) {
      if (inv.flags.bool('dry-run')) this.#planner.checkFaultTolerance(change);
      return;
    }
    if (isAsked) await this.#planner.checkAgain(plan);
    this.#planner.checkFaultTolerance(change);
    writeStderr(`${change.text}\n`);

    // A member that is cut off may lead a cluster of its own.
    const others = health.filter((m) => m.id !== old?.ID && m.presence !== 'cut-off').flatMap((m) => m.endpoint ?? []);
    const client = await inv.client();
    // The old member's endpoint may be the only given one, and will disappear with it.
    client.endpoints = [...new Set([...client.endpoints, ...others])];
    this.#knowsNobodyElse = others.length === 0;
    const note = this.#planner.removalKey(plan);
    const { given } = this.#planner;
    const takeNote = (): void =>
      saveMemberRemovalRecord(note, { id: plan.oldId, endpoints: others, given, clientUrls: plan.oldClientUrls }, env);
    // The earlier note leads to the stray member, so keep it until that is removed.
    if (old !== undefined && stray === undefined) takeNote();
    if (old !== undefined && mustRemoveOldMemberFirst(was)) {
      await this.#remove(
        old,
        old.name === '' ? formatUnpaddedHexId(old.ID) : `${toPrintableText(old.name)} (${formatUnpaddedHexId(old.ID)})`,
      );
      if (was?.presence === 'cut-off')
        writeStderr(`${this.#old} still runs, and may not hear of it: stop it, or clients read old data there\n`);
    }
    if (stray !== undefined) {
      await this.#remove(stray, describeStrayMember(stray));
      takeNote();
    }
    if (next === undefined && !(await this.#add())) return this.run();
    if (!(await this.#waitUntilStarted(plan.oldClientUrls, health)))
      return this.#printNextSteps(old !== undefined && !mustRemoveOldMemberFirst(was));
    const stays = old === undefined || mustRemoveOldMemberFirst(was) ? undefined : old;
    await this.#promote(stays);
    if (stays !== undefined) {
      await this.#waitForSuccessor();
      await this.#waitForSuccessorPeers(stays);
      if (this.#nextEndpoint !== undefined) {
        // If the old member no longer answers, this one can tell whether it was removed.
        client.endpoints = [...new Set([...client.endpoints, this.#nextEndpoint])];
        if (!others.includes(this.#nextEndpoint)) others.push(this.#nextEndpoint);
        this.#knowsNobodyElse = false;
        takeNote();
      }
      await this.#retire(stays, health);
    }
    const isLeftBehind = others.length > 0 && !given.some((endpoint) => others.includes(endpoint));
    completeMemberRemovalRecord(note, env, isLeftBehind ? { id: plan.oldId, endpoints: others, given } : undefined);
    writeStdout(`${this.#name} is in the place of ${this.#old}\n`);
  }

  async #remove(old: Member, text: string): Promise<void> {
    await this.#retryUntil(`the cluster to let ${text} go`, retryTimeoutMs, async () => {
      const { members } = await this.#planner.look();
      if (!members.some((m) => m.ID === old.ID)) return true;
      try {
        await this.#inv.call(Cluster.memberRemove, { ID: old.ID });
      } catch (error) {
        // A removed member stops, and it was the only one that can be reached from here. So this
        // error means success.
        if (!this.#knowsNobodyElse || !isMemberUnreachableError(error)) throw error;
      }
      return true;
    });
    writeStderr(`removed ${text}\n`);
  }

  /**
   * @returns false when the old member has gone down in the meantime. It must then be removed
   * first, so plan again
   */
  async #add(): Promise<boolean> {
    let isToGoFirst = false;
    await this.#retryUntil('the cluster to take a new member', retryTimeoutMs, async () => {
      if (this.#planner.findSuccessor((await this.#planner.look()).members) !== undefined) return true;
      try {
        await this.#inv.call(Cluster.memberAdd, { peerURLs: [...this.#planner.urls], isLearner: true });
      } catch (error) {
        if (!isUnhealthyClusterError(error)) throw error;
        const { old, was, health } = await this.#planner.plan();
        if (old === undefined || !mustRemoveOldMemberFirst(was)) {
          this.#reportBlockingMember(health.find((m) => m.id !== old?.ID && !m.learner && m.takesPart === false));
          throw error;
        }
        isToGoFirst = true;
      }
      return true;
    });
    if (!isToGoFirst) writeStderr(`added ${this.#name} as a learner\n`);
    return !isToGoFirst;
  }

  /** Says once which member keeps the cluster from taking a new one: it may be the one that was meant. */
  #reportBlockingMember(away: MemberPresence | undefined): void {
    if (away === undefined || this.#isBlockerReported) return;
    this.#isBlockerReported = true;
    const name = away.name === '' ? formatUnpaddedHexId(away.id) : toPrintableText(away.name);
    writeStderr(
      `${name} is away (${toPrintableText(away.why)}), and until it runs the cluster takes no new member: start it, or replace that one first\n`,
    );
  }

  /** Prints the command to start the new member, unless already done, and waits until it runs. */
  async #waitUntilStarted(replaced: readonly string[], health: readonly MemberPresence[]): Promise<boolean> {
    const { members } = await this.#planner.look();
    const next = this.#planner.findSuccessor(members);
    if (next === undefined) throw new CommandError(ExitCode.Error, `${this.#name} was removed again by somebody else`);
    if (next.name !== '') return true;
    const { flags } = this.#inv;
    const how = { user: flags.string('user').replace(/:.*/s, ''), certificate: flags.string('cert') !== '' };
    const quotas = health.map((m) => m.status?.dbSizeQuota ?? 0);
    // A negative quota is no limit.
    const quotaBytes = quotas.find((bytes) => bytes < 0) ?? Math.max(0, ...quotas);
    writeStdout(formatMemberStartCommands(this.#planner.name, this.#planner.urls, members, how, replaced, quotaBytes));
    const limitMs = this.#inv.flags.duration('for');
    if (limitMs <= 0) return false;
    return this.#retryUntil(
      `${this.#name} to start`,
      limitMs,
      async () => (this.#planner.findSuccessor((await this.#planner.look()).members)?.name ?? '') !== '',
    );
  }

  #printNextSteps(oldStays: boolean): void {
    writeStderr(
      oldStays
        ? `when it runs, give this command again: ${this.#old} stays until then\n`
        : 'when it runs, give this command again; a member that was started with --join gets its vote by itself\n',
    );
  }

  /**
   * Waits while the new member is down or hangs. It may have stopped since it caught up: its vote
   * would then count against the cluster, and the old member would be missed.
   */
  async #waitForSuccessor(): Promise<void> {
    await this.#retryUntil(
      `${this.#name} to run`,
      Math.max(retryTimeoutMs, this.#inv.flags.duration('for')),
      async () => {
        const { members, clusterId } = await this.#planner.look();
        const next = this.#planner.findSuccessor(members);
        const present = await probeMemberPresence(this.#inv, members, clusterId);
        const found = present.find((m) => m.id === next?.ID);
        this.#nextEndpoint = found?.status === undefined ? undefined : found.endpoint;
        return canCountOnForQuorum(found);
      },
    );
  }

  /**
   * Waits while the new member is connected with others only through the old one. Without that, it
   * would be cut off, and the cluster would have lost a member.
   */
  async #waitForSuccessorPeers(old: Member): Promise<void> {
    if (this.#inv.flags.bool('fewer-may-fail')) return;
    const missed = async (): Promise<readonly MemberPresence[]> => {
      const { members, clusterId } = await this.#planner.look();
      const present = await probeMemberPresence(this.#inv, members, clusterId, true);
      const next = present.find((m) => m.id === this.#planner.findSuccessor(members)?.ID);
      return next === undefined ? [] : peersMissingFromSuccessor(next, old.ID, present);
    };
    const first = await missed();
    if (first.length === 0) return;
    const names = first.map((m) => (m.name === '' ? formatUnpaddedHexId(m.id) : toPrintableText(m.name))).join(' and ');
    await this.#retryUntil(
      `${this.#name} to be connected with ${names}, since ${this.#old} would be missed: each has to reach the peer URL of the other`,
      retryTimeoutMs,
      async () => (await missed()).length === 0,
    );
  }

  /**
   * A member started with `--join` asks for its vote itself, so this may already be done.
   * @param old  the old member, if it runs until the new one has its vote
   */
  async #promote(old: Member | undefined): Promise<void> {
    await this.#waitForSuccessor();
    if (old !== undefined) await this.#waitForSuccessorPeers(old);
    await this.#retryUntil(
      `${this.#name} to catch up`,
      Math.max(retryTimeoutMs, this.#inv.flags.duration('for')),
      async () => {
        const next = this.#planner.findSuccessor((await this.#planner.look()).members);
        if (next?.isLearner === true) await promoteLearner(this.#inv, next.ID);
        return next !== undefined;
      },
    );
  }

  /**
   * Removes a running member. A leader first transfers its leadership, so that clients need not
   * wait for an election.
   */
  async #retire(old: Member, health: readonly MemberPresence[]): Promise<void> {
    const endpoint = health.find((m) => m.id === old.ID)?.endpoint ?? old.clientURLs[0];
    // Without an endpoint, the member cannot be asked to transfer the leadership; the others then
    // elect a leader.
    if (endpoint !== undefined) await this.#transferLeadership(old, endpoint);
    await this.#remove(old, `${this.#old} (${formatUnpaddedHexId(old.ID)})`);
  }

  async #transferLeadership(old: Member, endpoint: string): Promise<void> {
    const to = this.#planner.findSuccessor((await this.#planner.look()).members);
    const client = await createEndpointClient(this.#inv, endpoint);
    try {
      const { leader } = await client.call(Maintenance.status, {}, { timeoutMs: probeMs });
      if (leader === old.ID)
        await client.call(
          Maintenance.moveLeader,
          { targetID: to?.ID ?? 0n },
          { timeoutMs: this.#inv.commandTimeoutMs },
        );
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      // The others elect a new leader.
    } finally {
      client.close();
    }
  }

  /**
   * Repeats `attempt` until it succeeds or is refused for good.
   * @throws CommandError with the last reason when the time is over
   */
  async #retryUntil(what: string, limitMs: number, attempt: () => Promise<boolean>): Promise<true> {
    const spinner = await startProgressIndicator(this.#inv, what);
    spinner.say(`waiting for ${what}`);
    const end = performance.now() + limitMs;
    let reason = '';
    try {
      for (;;) {
        try {
          if (await attempt()) return true;
        } catch (error) {
          if (!isTransientMembershipError(error)) throw error;
          reason = `: ${(error as Error).message}`;
        }
        if (performance.now() > end)
          throw new CommandError(
            ExitCode.Error,
            `waited ${Math.round(limitMs / 1000)} s for ${what}${reason}; give the same command again to go on`,
          );
        await pause(retryMs);
      }
    } finally {
      spinner.end();
    }
  }
}
