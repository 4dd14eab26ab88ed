/**
 * `setup.sh --add-members`: adds members that have a directory, and updates peer URLs. Each step first reads the
 * membership, so that another run resumes an interrupted one. The learners request their promotion themselves.
 */
import type { Member } from '../../api/gen/etcdserverpb.ts';
import { Cluster } from '../../api/gen/methods.ts';
import { Code, type ErrorName, RpcError } from '../../api/status.ts';
import type { OperationClock } from '../../base/clock.ts';
import { OperationError } from '../../base/operation-error.ts';
import { sleep } from '../../base/sleep.ts';
import { areSameMemberUrls } from '../../base/text/member-url.ts';
import { quoteShellWord } from '../../base/text/shell-word.ts';
import { Client } from '../../client/client.ts';
import { etcdErrorName, ignoreRpcError } from '../../client/errors.ts';
import { probeEndpoint, type ProbeOptions } from '../../client/health/endpoint-probe.ts';
import { metricsIfSameMember } from '../../client/health/observation.ts';
import { reportsReachedUrls } from '../../client/health/peer-links.ts';
import { formatRpcError } from '../../client/rpc-error-text.ts';
import { toOperationError } from '../cluster-access.ts';
import {
  type DirectoryMember,
  type EndpointAnswer,
  type MembershipChange,
  type MembershipRequest,
  planMembership,
  previewMembership,
} from './membership-plan.ts';
import { askForMembers } from '../../client/health/member-list.ts';

/** How long to wait for the next change to become possible, ms. The script waits as long for healthy members. */
const waitMsMax = 120_000;
const retryMs = 500;
/** How long the peers may take to reach a new peer URL, ms. They probe it at once, and then every 4 s. */
const reachMsMax = 10_000;
/** A refusal counts after this many rounds in a row, since members that answer around a change seem to disagree. */
const refusalRounds = 3;

/** Refusals that may end by themselves, with advice for when they do not. */
const temporaryRefusals: Partial<Record<ErrorName | 'unknown', string>> = {
  unhealthy: 'all voters must have been connected for five seconds. Start or replace those that are down',
  memberNotEnoughStarted: 'start or remove the members that were added before',
  tooManyLearners: 'wait for their promotion, or remove those that are not needed: tsetcd member list shows them',
  memberExist: 'somebody else is adding it',
  peerURLExist: 'tsetcd member list shows the member that has this URL',
};

export interface AddMembersOptions extends ProbeOptions, MembershipRequest {
  readonly clock: OperationClock;
  readonly log: (line: string) => void;
  /** Called before the first attempt at a change, with its description. Rejects to prevent it. */
  readonly confirm: (action: string) => Promise<void>;
}

/**
 * Resolves when the cluster lists the requested members; the last ones may still be learners.
 * @returns the names of the directories whose members are not in the cluster
 * @throws OperationError
 */
export async function addMembers(
  wanted: readonly DirectoryMember[],
  options: AddMembersOptions,
): Promise<readonly string[]> {
  const { clock, log, confirm } = options;
  const [logged, confirmed] = [new Set<string>(), new Set<string>()];
  const logOnce = (line: string): void => {
    if (!logged.has(line)) log(line);
    logged.add(line);
  };
  const attempt = async (change: MembershipChange, endpoint: string): Promise<string | undefined> => {
    const action = describeChange(change);
    if (!confirmed.has(action)) await confirm(action);
    confirmed.add(action);
    const obstacle = await applyChange(change, endpoint, options);
    if (change.kind === 'add' || !change.isChecked) return obstacle;
    // An update without a response may have been applied, and the next round would then not check it.
    const isListed = (m: Member): boolean =>
      m.ID === change.id && areSameMemberUrls(m.peerURLs, change.member.peerUrls);
    if (obstacle !== undefined && (await listMembersAt(endpoint, options))?.some(isListed) !== true) return obstacle;
    const isReached = await waitUntilReached(change, wanted, options);
    if (isReached === undefined)
      log(
        `Warning: the members do not report whether they reach ${change.member.name} at its new peer URL; look for connection errors in their logs before you restart one`,
      );
    if (isReached === false) throw await restoreFormerUrls(change, endpoint, options);
    return undefined;
  };
  let refusals = 0;
  for (let since = clock.mono(); ; await sleep(clock, retryMs)) {
    const { answers, failures } = await queryMembers(wanted, options);
    const { step, warnings } = planMembership(wanted, answers, options);
    for (const warning of warnings) logOnce(`Warning: ${warning}`);
    if (step.kind === 'done') return step.skipped;
    refusals = step.kind === 'refuse' ? refusals + 1 : 0;
    if (step.kind === 'refuse') {
      if (refusals < refusalRounds) continue;
      throw new OperationError('failed', step.why, { reason: step.reason });
    }
    const obstacle = step.kind === 'wait' ? step.why : await attempt(step.change, step.endpoint);
    if (obstacle === undefined) since = clock.mono();
    else if (clock.mono() - since < waitMsMax) logOnce(`Waiting: ${obstacle}`);
    else {
      const message = [`${obstacle}. Then run this script again`, ...failures].join('\n  ');
      throw new OperationError('failed', message, { reason: 'membersNotAdded' });
    }
  }
}

/** Returns the lines of a dry run. @throws OperationError if the script would refuse */
export async function describePlan(wanted: readonly DirectoryMember[], options: AddMembersOptions): Promise<string[]> {
  const { answers, failures } = await queryMembers(wanted, options);
  const { changes, step, warnings } = previewMembership(wanted, answers, options);
  for (const warning of warnings) options.log(`Warning: ${warning}`);
  if (step.kind === 'refuse') throw new OperationError('failed', step.why, { reason: step.reason });
  if (step.kind === 'wait' && answers.every(({ members }) => members === undefined))
    throw new OperationError('failed', [step.why, ...failures].join('\n  '), { reason: 'membersNotAdded' });
  const lines = changes.map((change) => `Would ${describeChange(change)}.`);
  if (step.kind === 'wait') lines.push(`Would wait: ${step.why}`);
  return lines.length > 0 ? lines : ['Would change no member.'];
}

type UrlUpdate = Extract<MembershipChange, { kind: 'update' }>;

/** Whether all other voters that answer and have a leader reach the new URLs; undefined if none of them reports that. */
async function waitUntilReached(
  { id, member }: UrlUpdate,
  wanted: readonly DirectoryMember[],
  options: AddMembersOptions,
): Promise<boolean | undefined> {
  const { clock } = options;
  const endpoints = wanted.filter((other) => other !== member).flatMap(({ clientUrls }) => clientUrls);
  for (const since = clock.mono(); ; await sleep(clock, retryMs)) {
    const isLast = clock.mono() - since >= reachMsMax;
    const probes = await Promise.all(endpoints.map((endpoint) => probeEndpoint(endpoint, true, options)));
    const reports = probes.flatMap(({ status }) =>
      status?.header === undefined || status.isLearner || status.leader === 0n
        ? []
        : [reportsReachedUrls(status.header.memberId, { ID: id, peerURLs: member.peerUrls }, probes)],
    );
    if (reports.length > 0 && !reports.includes(false)) return reports.includes(true) ? true : undefined;
    if (isLast) return reports.length > 0 ? false : undefined;
  }
}

/** Returns the error with which the script stops. */
async function restoreFormerUrls(
  update: UrlUpdate,
  endpoint: string,
  options: AddMembersOptions,
): Promise<OperationError> {
  const { id, member, formerUrls } = update;
  const undo = { ...update, member: { ...member, peerUrls: formerUrls } };
  const obstacle = await applyChange(undo, endpoint, options).catch((error: Error) => error.message);
  const target = options.context === undefined ? '' : ` --context=${quoteShellWord(options.context)}`;
  const outcome =
    obstacle === undefined
      ? 'The former URL was restored. Correct that, install the member again, and run this script again'
      : `The former URL could not be restored: ${obstacle}. Before you restart any member, run: tsetcd member update ${id.toString(16)} --peer-urls=${quoteShellWord(formerUrls.join(','))}${target}`;
  return new OperationError(
    'failed',
    `the other members do not reach ${member.name} at ${member.peerUrls.join(',')}. Their logs say why, such as a firewall, or a peer certificate without that host. ${outcome}`,
    { reason: 'peerUrlUnreachable' },
  );
}

/** Returns the answers at the directories' client URLs, and why the others are missing. */
async function queryMembers(
  wanted: readonly DirectoryMember[],
  options: AddMembersOptions,
): Promise<{ answers: EndpointAnswer[]; failures: string[] }> {
  const asked = new Set(wanted.flatMap(({ clientUrls }) => clientUrls));
  const responses = await Promise.all([...asked].map((endpoint) => queryEndpoint(endpoint, options)));
  const answers = responses.filter((response) => typeof response !== 'string');
  for (;;) {
    const { step } = planMembership(wanted, answers, options);
    const endpoint = step.kind === 'wait' ? step.alsoAsk?.find((url) => !asked.has(url)) : undefined;
    if (endpoint === undefined)
      return { answers, failures: responses.filter((response) => typeof response === 'string') };
    asked.add(endpoint);
    const response = await queryEndpoint(endpoint, options);
    // Another cluster may have that address by now, so its member list does not count.
    if (typeof response !== 'string') answers.push({ ...response, members: undefined });
  }
}

const describeChange = ({ kind, member: { name, peerUrls } }: MembershipChange): string =>
  kind === 'add'
    ? `add ${name} at ${peerUrls.join(',')} as a learner`
    : `change the peer URL of ${name} to ${peerUrls.join(',')}`;

/** Returns the answer, or why there is none. */
async function queryEndpoint(endpoint: string, options: ProbeOptions): Promise<EndpointAnswer | string> {
  const probe = await probeEndpoint(endpoint, true, options);
  const { status, failure } = probe;
  if (status?.header === undefined) return `${endpoint}: ${failure?.text ?? 'no status'}`;
  const samples = metricsIfSameMember(probe)?.all('tsetcd_advertised_peer_url_info') ?? [];
  return {
    endpoint,
    clusterId: status.header.clusterId,
    memberId: status.header.memberId,
    advertisedPeerUrls: samples.flatMap(({ labels }) => /url="([^"]*)"/.exec(labels)?.[1] ?? []),
    members: status.isLearner || status.leader === 0n ? undefined : await listMembersAt(endpoint, options),
  };
}

async function listMembersAt(endpoint: string, options: ProbeOptions): Promise<readonly Member[] | undefined> {
  const client = new Client({ ...options.client, endpoints: [endpoint] });
  return (await askForMembers(client, true, { timeoutMs: options.probeTimeoutMs }).catch(ignoreRpcError))?.members;
}

/** Returns the obstacle if the change may succeed later. @throws OperationError */
async function applyChange(
  change: MembershipChange,
  endpoint: string,
  { client: clientOptions, probeTimeoutMs: timeoutMs, log }: AddMembersOptions,
): Promise<string | undefined> {
  const { name, peerUrls } = change.member;
  const peerURLs = [...peerUrls];
  const client = new Client({ ...clientOptions, endpoints: [endpoint] });
  try {
    if (change.kind === 'add') {
      await client.call(Cluster.memberAdd, { peerURLs, isLearner: true }, { timeoutMs });
      log(`Added ${name} at ${peerUrls.join(',')} as a learner.`);
    } else {
      await client.call(Cluster.memberUpdate, { ID: change.id, peerURLs }, { timeoutMs });
      log(`Changed the peer URL of ${name} to ${peerUrls.join(',')}.`);
    }
    return undefined;
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    const advice = temporaryRefusals[etcdErrorName(error.status)];
    const isUnanswered = error.code === Code.Unavailable || error.code === Code.DeadlineExceeded;
    if (advice === undefined && !isUnanswered) throw toOperationError(error);
    return `cannot ${describeChange(change)} yet (${formatRpcError(error)}): ${advice ?? 'check the cluster with tsetcd doctor'}`;
  } finally {
    client.close();
  }
}
