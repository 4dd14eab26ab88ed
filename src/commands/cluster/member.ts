import { consistencyFlag } from '../cli/flags/globals.ts';
import type { Member } from '../../api/gen/etcdserverpb.ts';
import { Cluster, Maintenance } from '../../api/gen/methods.ts';
import { errors, RpcError } from '../../api/status.ts';
import { etcdErrorName } from '../../client/errors.ts';
import { isGrpcProxyMemberList } from '../../client/health/member-list.ts';
import { isTimeoutOrUnavailable, findRpcErrorCause } from '../../bulk/txn-splitter.ts';
import { type MemberHealth } from '../../client/health/presence.ts';
import { confirmationFlags, confirmWithPreview, type ConfirmationFlags } from '../cli/terminal/confirm.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { rpcErrorToCommandError } from '../cli/errors/rpc-failure.ts';
import { isTerminal } from '../process/caller.ts';
import { badArgsError, CommandError, ExitCode } from '../process/exit.ts';
import { writeStderr, writeStdout } from '../process/output.ts';
import { type FlagSpec, defineCommand } from '../cli/spec.ts';
import { type ResponseWithMessage, responseWithMessage } from '../printers/response-kinds.ts';
import { resolveMemberArgument } from './member-argument.ts';
import { quote } from '../../base/text/quote.ts';
import { createEndpointClient } from './each-endpoint.ts';
import { isMemberUnreachableError, listMembers, listMembersRejectingProxy } from '../../ops/list-members.ts';
import { probeMemberPresence } from '../../ops/fault-tolerance-change.ts';
import { checkPeerUrls, warnOfUnusablePeerUrls } from './peer-urls.ts';
import { formatRpcError } from '../../client/rpc-error-text.ts';
import { formatUnpaddedHexId } from '../../base/text/hex-id.ts';
import type { ActionPreview } from '../../ops/action-preview.ts';
import { clusterAccess } from './engine-access.ts';
import { processClock } from '../../host/process-clock.ts';
import {
  assessMembershipChange,
  checkPromotion,
  checkRemoval,
  type MembershipAssessment,
  type MembershipChange,
  type MembershipRefusal,
  probeLearner,
  refusePromotionThroughProxy,
} from '../../client/health/membership-checks.ts';

const pad16 = (id: bigint): string => formatUnpaddedHexId(id).padStart(16, ' ');

/** Prints `Member CHANGE cluster ID`. @param change  the middle of that sentence, such as `ID removed from` */
const reportMemberChange = (
  inv: CommandInvocation,
  change: string,
  response: ResponseWithMessage['message'],
  type: string,
): void =>
  inv.print(
    'member',
    responseWithMessage(`Member ${change} cluster ${pad16(response.header?.clusterId ?? 0n)}`, response, type),
  );

/** @throws CommandError */
function resolveMember(inv: CommandInvocation): Promise<bigint> {
  return resolveMemberArgument(inv, inv.onlyArg('member ID is not provided'), (why) =>
    badArgsError(`bad member ID arg (${why}), expecting ID in Hex`),
  );
}

function memberLabel(members: readonly Member[], id: bigint): string {
  const found = members.find((m) => m.ID === id);
  return found === undefined
    ? ', which does not exist'
    : found.name === ''
      ? ', which has not started'
      : `, called ${found.name}`;
}

/** A planned change of the membership. */
interface MemberCommandPlan {
  readonly action: (members: readonly Member[]) => string;
  readonly items?: (members: readonly Member[]) => readonly string[];
  readonly change: MembershipChange;
  /**
   * The member id and peer URLs that the change refers to. A dry run checks that the member exists and that no other
   * member uses the URLs.
   */
  readonly claims?: ClaimedMemberIdentity;
  /** A safety check that throws to refuse the change. It also runs in non-interactive use. @throws CommandError */
  readonly check?: (present: readonly MemberHealth[]) => void;
}

interface ClaimedMemberIdentity {
  readonly id?: bigint;
  readonly peerURLs?: readonly string[];
}

/**
 * Makes a dry run reject what the cluster would reject: an unknown id, or another member's peer URL.
 * @throws CommandError
 */
function checkDryRun(
  inv: CommandInvocation<ConfirmationFlags>,
  members: readonly Member[],
  { id, peerURLs = [] }: ClaimedMemberIdentity = {},
): void {
  if (!inv.flags.bool('dry-run')) return;
  if (id !== undefined && !members.some((m) => m.ID === id))
    throw rpcErrorToCommandError(new RpcError(errors.memberNotFound));
  if (members.some((m) => m.ID !== id && m.peerURLs.some((url) => peerURLs.includes(url))))
    throw rpcErrorToCommandError(new RpcError(errors.peerURLExist));
}

/** Excludes the endpoints of partitioned members, since a change sent there would only time out. */
async function excludePartitionedEndpoints(inv: CommandInvocation, present: readonly MemberHealth[]): Promise<void> {
  const client = await inv.client();
  const others = client.endpoints.filter(
    (endpoint) => !present.some((m) => m.presence === 'cut-off' && m.endpoint === endpoint),
  );
  if (others.length > 0 && others.length < client.endpoints.length) client.endpoints = others;
}

function notListed(error: unknown): CommandError {
  const cause = findRpcErrorCause(error);
  return new CommandError(
    ExitCode.Error,
    `nothing was done: the members could not be listed: ${formatRpcError(cause)}`,
    { cause },
  );
}

/**
 * Asks for confirmation of a membership change if necessary. A prompt always shows the fault tolerance before and after
 * the change. Without a prompt, the fault tolerance is shown only on a terminal, and only if it decreases.
 */
async function confirmMembershipChange(
  inv: CommandInvocation<ConfirmationFlags>,
  { action, items, change: planned, claims, check }: MemberCommandPlan,
): Promise<boolean> {
  const survey = async (): Promise<{
    members: readonly Member[];
    present: readonly MemberHealth[];
    change: MembershipAssessment;
  }> => {
    const { members, header } = await listMembersRejectingProxy(clusterAccess(inv));
    checkDryRun(inv, members, claims);
    const present = await probeMemberPresence(clusterAccess(inv), members, header?.clusterId ?? 0n);
    const change = assessMembershipChange(present, planned);
    const advice = planned.what === 'add' && change.isWorse ? '. --learner adds it without a vote' : '';
    return { members, present, change: { ...change, text: `${change.text}${advice}` } };
  };
  const isWatched = isTerminal(2);
  const looksFirst = inv.isTsetcd && (isWatched || check !== undefined);
  // Log in first, so that a failed login stops the command. A failure of the health check below normally does not stop
  // it, since the cluster also validates the change.
  if (looksFirst) await inv.client();
  const surveyed = looksFirst ? survey() : undefined;
  const found = await surveyed?.catch((error: unknown) => {
    // If the change has a safety check and the members cannot be listed, fail now. Otherwise the cluster might elect a
    // leader a moment later and accept the change without that check.
    if (check !== undefined && isTimeoutOrUnavailable(error)) throw notListed(error);
    return undefined;
  });
  if (found !== undefined) {
    check?.(found.present);
    await excludePartitionedEndpoints(inv, found.present);
  }
  let isReported = false;
  const preview = async (): Promise<ActionPreview> => {
    isReported = true;
    const { members, change } = await (surveyed ?? survey());
    return { action: action(members), items: [...(items?.(members) ?? []), change.text] };
  };
  if (
    !(await confirmWithPreview(inv, preview, {
      weight: found?.change.needsConfirmation === true ? 'large' : 'usual',
    }))
  )
    return false;
  if (!isReported && isWatched && found?.change.isWorse === true) writeStderr(`Warning: ${found.change.text}\n`);
  return true;
}

/** @param override  how to proceed anyway @throws CommandError if there is a refusal */
function throwIfRefused(refusal: MembershipRefusal | undefined, override = ''): void {
  if (refusal !== undefined)
    throw new CommandError(ExitCode.Error, `nothing was done: ${refusal.text}${override}`, { reason: refusal.reason });
}

const peerUrls = {
  name: 'peer-urls',
  type: 'string',
  value: 'URLS',
  usage: 'peer URLs of the member, separated by commas',
} as const satisfies FlagSpec;

const add = defineCommand({
  name: 'add',
  args: '<name>',
  summary: 'Add a member',
  about: [
    'Adds a member to the cluster, as a voter or with --learner as a learner, and prints the settings to start it with.',
    'Add and start one member at a time: a new voter counts toward the quorum immediately. On a terminal, tsetcd asks for confirmation if writes would stop until the new member runs.',
  ],
  examples: [
    { command: 'member add m4 --peer-urls=http://10.0.0.4:2380', about: 'a voter' },
    {
      command: 'member add m4 --learner --peer-urls=http://10.0.0.4:2380',
      about: 'a learner, to be promoted when it has caught up',
    },
  ],
  flags: [
    { name: 'learner', type: 'bool', usage: 'add it as a learner, which has no vote' },
    peerUrls,
    ...confirmationFlags,
  ],
  async run(inv) {
    const [name] = inv.args;
    if (name === undefined) throw badArgsError('member name not provided');
    if (inv.args.length > 1)
      throw badArgsError(
        /^https?:/.test(inv.args[1] ?? '')
          ? `too many arguments, did you mean --peer-urls=${inv.args[1]}`
          : 'too many arguments',
      );
    const urls = inv.flags.string('peer-urls');
    if (urls === '') throw badArgsError('member peer urls not provided');
    const learner = inv.flags.bool('learner');
    await inv.client();
    // Validate before the preview, so that a dry run rejects what a real run would.
    const peerURLs = checkPeerUrls(urls.split(','));
    warnOfUnusablePeerUrls(peerURLs);
    const plan: MemberCommandPlan = {
      action: () => `add ${name} at ${urls} as a ${learner ? 'learner' : 'voter'}`,
      change: { what: 'add', learner },
      claims: { peerURLs },
    };
    if (!(await confirmMembershipChange(inv, plan))) return;
    const response = await inv.call(Cluster.memberAdd, { peerURLs, isLearner: learner });
    const id = response.member?.ID ?? 0n;
    const { format } = await inv.printer();
    reportMemberChange(inv, `${pad16(id)} added ${learner ? 'as learner ' : ''}to`, response, 'MemberAddResponse');
    if (format !== 'simple') return;
    const initial = response.members.flatMap((m) => m.peerURLs.map((u) => `${m.ID === id ? name : m.name}=${u}`));
    writeStdout(
      `\nETCD_NAME=${quote(name)}\nETCD_INITIAL_CLUSTER=${quote(initial.join(','))}\n` +
        `ETCD_INITIAL_ADVERTISE_PEER_URLS=${quote(urls)}\nETCD_INITIAL_CLUSTER_STATE="existing"\n`,
    );
  },
});

const list = defineCommand({
  name: 'list',
  args: '',
  summary: 'List the members',
  about: [
    'Lists the members of the cluster: id, whether it has started, name, peer URLs, client URLs, whether it is a learner.',
  ],
  examples: [
    { command: 'member list -w table', about: 'as a table' },
    { command: 'member list --consistency=s', about: "from one member's local state, even without a quorum" },
  ],
  flags: [consistencyFlag],
  async run(inv) {
    const consistency = inv.flags.string('consistency');
    if (consistency !== 'l' && consistency !== 's')
      // Match etcdctl, whose error message always quotes "l" instead of the invalid value that was given.
      throw new CommandError(ExitCode.BadFeature, 'unknown consistency flag "l"');
    inv.print('memberList', await inv.call(Cluster.memberList, { linearizable: consistency === 'l' }));
  },
});

/** How far a learner lags behind its leader, as text. */
async function describeLearnerLag(inv: CommandInvocation, id: bigint): Promise<string> {
  const fetchRaftIndex = async (
    member: Member | undefined,
  ): Promise<{ readonly leader: bigint; readonly index: number }> => {
    const [endpoint] = member?.clientURLs ?? [];
    if (endpoint === undefined) throw new CommandError(ExitCode.BadConnection, 'it advertises no client URL');
    const client = await createEndpointClient(inv, endpoint);
    try {
      const { leader, raftIndex } = await client.call(Maintenance.status, {}, { timeoutMs: inv.commandTimeoutMs });
      return { leader, index: raftIndex };
    } finally {
      client.close();
    }
  };
  try {
    const { members } = await listMembers(clusterAccess(inv));
    const learner = await fetchRaftIndex(members.find((m) => m.ID === id));
    if (learner.leader === 0n)
      return 'it has no connection to the leader: check that the members can reach each other at their peer URLs';
    const leader = await fetchRaftIndex(members.find((m) => m.ID === learner.leader));
    return `it has ${learner.index} of the leader's ${leader.index} log entries: try again when it has nearly all`;
  } catch {
    return 'it does not answer: is it running? It can be promoted when it has caught up with the leader';
  }
}

/** @throws CommandError if the promotion is refused */
async function checkLearnerRunning(inv: CommandInvocation<ConfirmationFlags>, id: bigint): Promise<void> {
  const { members, header } = await listMembers(clusterAccess(inv));
  if (isGrpcProxyMemberList(members)) {
    if (inv.flags.bool('yes')) return;
    throwIfRefused(
      refusePromotionThroughProxy((await inv.client()).endpoints, id),
      ', or pass --yes if you are sure that the learner is running',
    );
  }
  const learner = members.find((m) => m.ID === id);
  if (learner?.isLearner !== true && inv.flags.bool('dry-run'))
    throw rpcErrorToCommandError(new RpcError(learner === undefined ? errors.memberNotFound : errors.memberNotLearner));
  if (learner?.name === '' && learner.clientURLs.length === 0 && inv.flags.bool('dry-run'))
    throw rpcErrorToCommandError(new RpcError(errors.learnerNotReady));
  const probe = (): Promise<readonly MemberHealth[]> =>
    probeMemberPresence(clusterAccess(inv), members, header?.clusterId ?? 0n);
  throwIfRefused(checkPromotion(await probeLearner(learner, probe, processClock)));
}

const promote = defineCommand({
  name: 'promote',
  args: '<member>',
  summary: 'Promote a learner to a voting member',
  longWork: { afterInterrupt: 'The learner may have been promoted: check with `member list`.' },
  about: ['Promotes a learner, given by name or ID, that has caught up with the leader to a voting member.'],
  examples: [
    { command: 'member promote 8e9e05c52164694d', about: 'by its ID' },
    { command: 'member promote 8e9e05c52164694d -w json', about: 'prints the resulting member list as JSON' },
  ],
  flags: [...confirmationFlags],
  complete: ['members'],
  async run(inv) {
    const id = await resolveMember(inv);
    const plan: MemberCommandPlan = {
      action: (members) => `promote member ${formatUnpaddedHexId(id)}${memberLabel(members, id)}, to a voter`,
      change: { what: 'promote', id },
    };
    // Check the learner in a dry run too, so that it fails whenever the real promotion would be refused.
    if (inv.flags.bool('dry-run')) await checkLearnerRunning(inv, id);
    if (!(await confirmMembershipChange(inv, plan))) return;
    if (inv.isTsetcd) await checkLearnerRunning(inv, id);
    const { promoteLearner } = await import('../../ops/promote.ts');
    const response = await promoteLearner(clusterAccess(inv), id).catch(async (error: unknown) => {
      const cause = findRpcErrorCause(error);
      if (inv.isTsetcd && cause !== undefined && etcdErrorName(cause.status) === 'learnerNotReady')
        Object.assign(cause, { hint: await describeLearnerLag(inv, id) });
      throw error;
    });
    reportMemberChange(inv, `${pad16(id)} promoted in`, response, 'MemberPromoteResponse');
  },
});

const removalOverride = '. `doctor` shows what to fix first. To proceed anyway, pass --writes-may-stop';

const remove = defineCommand({
  name: 'remove',
  args: '<member>',
  summary: 'Remove a member',
  about: [
    'Removes a member, given by name or ID, permanently. Its ID and its data directory cannot be used again.',
    'tsetcd refuses a removal that would leave the cluster without a quorum. When it is invoked as etcdctl, or through a gRPC proxy, it leaves that check to the cluster.',
  ],
  examples: [
    { command: 'member remove 8e9e05c52164694d', about: 'by its ID' },
    { command: 'member remove m2 --dry-run', about: 'only shows which member would be removed' },
  ],
  flags: [
    {
      name: 'writes-may-stop',
      type: 'bool',
      usage: 'proceed even if the remaining members have no quorum',
      tsetcdOnly: true,
    },
    ...confirmationFlags,
  ],
  complete: ['members'],
  async run(inv) {
    const id = await resolveMember(inv);
    const plan: MemberCommandPlan = {
      action: (members) =>
        `remove member ${formatUnpaddedHexId(id)}${memberLabel(members, id)}, from a cluster of ${members.length}`,
      items: (members) => members.find((m) => m.ID === id)?.peerURLs ?? [],
      change: { what: 'remove', id },
      claims: { id },
      ...(inv.flags.bool('writes-may-stop')
        ? {}
        : { check: (present) => throwIfRefused(checkRemoval(present, id), removalOverride) }),
    };
    if (!(await confirmMembershipChange(inv, plan))) return;
    const response = await inv.call(Cluster.memberRemove, { ID: id }).catch(async (error: unknown) => {
      // An etcd that is asked to remove itself often stops before it answers.
      if (!inv.isTsetcd || !isMemberUnreachableError(error)) throw error;
      const now = await listMembersRejectingProxy(clusterAccess(inv)).catch(() => undefined);
      if (now === undefined || now.members.some((m) => m.ID === id)) throw error;
      return now;
    });
    reportMemberChange(inv, `${pad16(id)} removed from`, response, 'MemberRemoveResponse');
  },
});

const update = defineCommand({
  name: 'update',
  args: '<member>',
  summary: 'Change the peer URLs of a member',
  about: ['Changes the URLs at which the other members reach this member, which is given by name or ID.'],
  examples: [
    { command: 'member update 8e9e05c52164694d --peer-urls=https://10.0.0.1:2380', about: 'a new address' },
    { command: 'member update 8e9e05c52164694d --peer-urls=http://a:2380,http://b:2380', about: 'several' },
  ],
  flags: [peerUrls, ...confirmationFlags],
  complete: ['members'],
  async run(inv) {
    const urls = inv.flags.string('peer-urls');
    // etcdctl reports a bad ID first. A name needs the cluster, which a usage error should not wait for.
    const id = urls === '' && inv.isTsetcd && inv.args.length === 1 ? undefined : await resolveMember(inv);
    if (id === undefined || urls === '') throw badArgsError('member peer urls not provided');
    await inv.client();
    const peerURLs = checkPeerUrls(urls.split(','));
    warnOfUnusablePeerUrls(peerURLs);
    const preview = async (): Promise<ActionPreview> => {
      const { members } = await listMembersRejectingProxy(clusterAccess(inv));
      checkDryRun(inv, members, { id, peerURLs });
      const before = members.find((m) => m.ID === id)?.peerURLs.join(',') ?? 'none';
      return {
        action: `change the peer URLs of member ${formatUnpaddedHexId(id)}${memberLabel(members, id)}, to ${urls} instead of ${before}`,
      };
    };
    if (!(await confirmWithPreview(inv, preview))) return;
    const response = await inv.call(Cluster.memberUpdate, { ID: id, peerURLs });
    reportMemberChange(inv, `${pad16(id)} updated in`, response, 'MemberUpdateResponse');
  },
});

export const memberCommand = defineCommand({
  name: 'member',
  group: 'Cluster maintenance commands',
  summary: 'Manage cluster membership',
  permission: 'root',
  about: [
    'Lists, adds, updates and removes members, and promotes learners. When invoked as etcdctl, the commands take only IDs, not names.',
  ],
  commands: [add, list, promote, remove, update],
});
