/**
 * `setup.sh --add-members`: makes the cluster list every member that has a directory. Each step first reads the
 * membership, so that another run resumes an interrupted one. The learners request their promotion themselves.
 */
import type { Member } from '../../api/gen/etcdserverpb.ts';
import { Cluster } from '../../api/gen/methods.ts';
import { Code, type ErrorName, RpcError } from '../../api/status.ts';
import type { OperationClock } from '../../base/clock.ts';
import { OperationError } from '../../base/operation-error.ts';
import { sleep } from '../../base/sleep.ts';
import { Client } from '../../client/client.ts';
import { etcdErrorName } from '../../client/errors.ts';
import { probeEndpoint, type ProbeOptions } from '../../client/health/endpoint-probe.ts';
import { metricsIfSameMember } from '../../client/health/observation.ts';
import { formatRpcError } from '../../client/rpc-error-text.ts';
import { toOperationError } from '../cluster-access.ts';
import { type DirectoryMember, type EndpointAnswer, type MembershipChange, planMembership } from './membership-plan.ts';

/** How long to wait for the next change to become possible, ms. The script waits as long for healthy members. */
const waitMsMax = 120_000;
const retryMs = 500;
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

export interface AddMembersOptions extends ProbeOptions {
  readonly clock: OperationClock;
  readonly log: (line: string) => void;
  /** Called before the first attempt at a change, with its description. Rejects to prevent it. */
  readonly confirm: (action: string) => Promise<void>;
}

/** Resolves when the cluster lists all of `wanted`; the last ones may still be learners. @throws OperationError */
export async function addMembers(wanted: readonly DirectoryMember[], options: AddMembersOptions): Promise<void> {
  const { clock, log, confirm } = options;
  const endpoints = wanted.flatMap(({ clientUrls }) => clientUrls);
  const [logged, confirmed] = [new Set<string>(), new Set<string>()];
  const logOnce = (line: string): void => {
    if (!logged.has(line)) log(line);
    logged.add(line);
  };
  const attempt = async (change: MembershipChange, endpoint: string): Promise<string | undefined> => {
    const action = describeChange(change);
    if (!confirmed.has(action)) await confirm(action);
    confirmed.add(action);
    return applyChange(change, endpoint, options);
  };
  let refusals = 0;
  for (let since = clock.mono(); ; await sleep(clock, retryMs)) {
    const responses = await Promise.all(endpoints.map((endpoint) => queryEndpoint(endpoint, options)));
    const { step, warnings } = planMembership(
      wanted,
      responses.filter((response) => typeof response !== 'string'),
    );
    for (const warning of warnings) logOnce(`Warning: ${warning}`);
    if (step.kind === 'done') return;
    refusals = step.kind === 'refuse' ? refusals + 1 : 0;
    if (step.kind === 'refuse') {
      if (refusals < refusalRounds) continue;
      throw new OperationError('failed', step.why, { reason: step.reason });
    }
    const obstacle = step.kind === 'wait' ? step.why : await attempt(step.change, step.endpoint);
    if (obstacle === undefined) since = clock.mono();
    else if (clock.mono() - since < waitMsMax) logOnce(`Waiting: ${obstacle}`);
    else {
      const failures = responses.filter((response) => typeof response === 'string');
      const message = [`${obstacle}. Then run this script again`, ...failures].join('\n  ');
      throw new OperationError('failed', message, { reason: 'membersNotAdded' });
    }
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
  try {
    const timeoutMs = options.probeTimeoutMs;
    return (await client.call(Cluster.memberList, { linearizable: true }, { timeoutMs })).members;
  } catch (error) {
    if (error instanceof RpcError) return undefined;
    throw error;
  } finally {
    client.close();
  }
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
