/** Fetches the members' data hashes at one revision, and determines which members that leaves uncompared. */
import type { StatusResponse } from '../../api/gen/etcdserverpb.ts';
import { Maintenance } from '../../api/gen/methods.ts';
import { RpcError } from '../../api/status.ts';
import type { OperationClock } from '../../base/clock.ts';
import { sleep } from '../../base/sleep.ts';
import { Client } from '../../client/client.ts';
import { etcdErrorName } from '../../client/errors.ts';
import { type EndpointProbe, probeEndpoint, type ProbeOptions } from '../../client/health/endpoint-probe.ts';
import { formatRpcError } from '../../client/rpc-error-text.ts';
import type { MemberDataHash } from './facts.ts';

/** Largest database whose hash is computed without `--deep`, in bytes. More would noticeably load the members. */
const hashedBytesMax = 64 * 1024 * 1024;
/** Timeout for the hash of a large database, ms. */
const deepHashTimeoutMs = 600_000;
/** Pause before the second attempt, ms, in which all members can apply a compaction. */
const retryPauseMs = 1000;

const sameData = 'whether the members hold the same data';
const readable = 'whether all records are readable';

interface HashOptions extends ProbeOptions {
  readonly clock: OperationClock;
  readonly deep: boolean;
}

interface Target {
  readonly endpoint: string;
  readonly status: StatusResponse;
}

/** A member's hash, or why it gave none. */
interface HashAnswer extends Target {
  readonly hash?: MemberDataHash;
  readonly error?: RpcError;
}

export interface DataHashes {
  readonly hashes: readonly MemberDataHash[];
  /** The members at which hashing ran into a corrupt record. */
  readonly corrupt: readonly bigint[];
  /** See `DoctorFacts.isUncompared`. */
  readonly isUncompared: boolean;
  readonly unseen: readonly string[];
}

/** @param memberCount  the size of the cluster, including members that do not respond */
export async function fetchDataHashes(
  probes: readonly EndpointProbe[],
  memberCount: number,
  options: HashOptions,
): Promise<DataHashes> {
  const responding = probes.flatMap(({ endpoint, status }) =>
    status?.header === undefined ? [] : [[status.header.memberId, { endpoint, status }] as const],
  );
  const targets = [...new Map(responding).values()];
  if (!options.deep && targets.some(({ status }) => status.dbSizeInUse > hashedBytesMax)) {
    const unseen =
      targets.length > 1
        ? `${sameData}: the database is large, so pass --deep to read and compare all of it`
        : `${readable}: the database is large, so pass --deep to read it`;
    return { hashes: [], corrupt: [], isUncompared: false, unseen: [unseen] };
  }
  const first = await hashAll(targets, commonRevision(targets), options);
  // A repetition must not replace an answer that already shows a problem.
  const isRetried = options.deep && first.some((a) => isMissed(a, first)) && !showsProblem(first);
  const second = isRetried ? await hashAgain(first, options) : [];
  const answers = showsProblem(second) || countCompared(second) > countCompared(first) ? second : first;
  const isAlone = options.deep && targets.length === 1 && memberCount > 1;
  return {
    hashes: answers.flatMap(({ hash }) => hash ?? []),
    corrupt: answers.filter(isCorrupt).map(({ status }) => status.header?.memberId ?? 0n),
    isUncompared: options.deep && countCompared(answers) === 0 && answers.some((a) => isMissed(a, answers)),
    unseen: [
      ...answers.flatMap((answer) => describeSkipped(answer, answers)),
      ...(isAlone ? [`${sameData}: only one member answers`] : []),
    ],
  };
}

const commonRevision = (targets: readonly Target[]): number =>
  Math.min(...targets.map(({ status }) => status.header?.revision ?? 0));

const errorName = ({ error }: HashAnswer): string => (error === undefined ? '' : etcdErrorName(error.status));

const isCorrupt = (answer: HashAnswer): boolean => ['damagedRow', 'awaitedRow'].includes(errorName(answer));

/** The other members' hashes that can be compared with this one. */
const counterparts = ({ hash }: HashAnswer, all: readonly HashAnswer[]): MemberDataHash[] =>
  all.flatMap((a) => a.hash ?? []).filter((h) => h.comparable === hash?.comparable && h.member !== hash.member);

const countCompared = (all: readonly HashAnswer[]): number => all.filter((a) => counterparts(a, all).length > 0).length;

const showsProblem = (all: readonly HashAnswer[]): boolean =>
  all.some((a) => isCorrupt(a) || counterparts(a, all).some(({ hash }) => hash !== a.hash?.hash));

/** Whether a member was not compared, although another one runs the same version. Learners never give a hash. */
const isMissed = (answer: HashAnswer, all: readonly HashAnswer[]): boolean =>
  !answer.status.isLearner &&
  counterparts(answer, all).length === 0 &&
  all.some((a) => a !== answer && !a.status.isLearner && a.status.version === answer.status.version);

function describeSkipped(answer: HashAnswer, all: readonly HashAnswer[]): string[] {
  const { endpoint, status, error } = answer;
  // A single member's corrupt record is a finding, and a compaction only prevented a comparison.
  if (all.length === 1)
    return error === undefined || isCorrupt(answer) || errorName(answer) === 'compacted'
      ? []
      : [`${readable}: ${formatRpcError(error)}`];
  if (error !== undefined) return [`a hash of the data at ${endpoint}: ${formatRpcError(error)}`];
  if (counterparts(answer, all).length > 0) return [];
  const why = isMissed(answer, all)
    ? 'no other member gave a hash of the same revisions'
    : `no other voting member that answers runs etcd version ${status.version}`;
  return [`whether ${endpoint} holds the same data as the others: ${why}`];
}

/** Hashes at a fresh revision, since a compaction may have overtaken the first attempt. */
async function hashAgain(first: readonly HashAnswer[], options: HashOptions): Promise<HashAnswer[]> {
  await sleep(options.clock, retryPauseMs);
  const targets = await Promise.all(
    first.map(async ({ endpoint, status }) => ({
      endpoint,
      status: (await probeEndpoint(endpoint, false, options)).status ?? status,
    })),
  );
  const revision = commonRevision(targets);
  // Before 3.6, etcd hashes an idle store that is compacted to its newest revision only if no revision is named.
  const isIdle = revision === commonRevision(first) && first.some((answer) => errorName(answer) === 'compacted');
  return hashAll(targets, isIdle ? 0 : revision, options);
}

/** @param revision  0 for each member's newest */
function hashAll(targets: readonly Target[], revision: number, options: HashOptions): Promise<HashAnswer[]> {
  const timeoutMs = options.deep ? deepHashTimeoutMs : options.probeTimeoutMs;
  const answers = targets.map(async (target): Promise<HashAnswer> => {
    const client = new Client({ ...options.client, endpoints: [target.endpoint] });
    try {
      const answer = await client.call(Maintenance.hashKV, { revision }, { timeoutMs });
      // Behind a load balancer, another member may answer than the one that gave the status.
      const member = answer.header?.memberId || (target.status.header?.memberId ?? 0n);
      const upTo = revision || answer.hashRevision || answer.header?.revision;
      // Different releases compute the hash differently.
      const comparable = `${target.status.version} ${answer.compactRevision} ${upTo}`;
      return { ...target, hash: { member, comparable, hash: answer.hash } };
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      return { ...target, error };
    } finally {
      client.close();
    }
  });
  return Promise.all(answers);
}
