/** Read-only methods about changes: a user's jobs, their diffs, and the diff of two prefixes. */
import { KV } from '../../api/gen/methods.ts';
import { diffKeyValues } from '../../bulk/key-value-diff.ts';
import { findEtcdErrorName } from '../../bulk/txn-splitter.ts';
import { fetchRevisionAtTime, toTimeQuery } from '../../bulk/revision-at-time.ts';
import { clusterCallTimeoutMs, effectiveUserName } from '../access.ts';
import { grantsNewLeases, listSentChanges, parseBatch, planId, readSorted, summarizeBatch } from '../batch-plans.ts';
import { BadRequest, parseJsonBytes, parseWireRange, rangesCover } from '../bytes.ts';
import { isConnectedToOtherCluster } from '../cluster-identity.ts';
import type { Job } from '../jobs.ts';
import { KeyDiffCollector } from '../key-diffs.ts';
import { chooseReadableKey } from '../known-permissions.ts';
import type { ConsoleResponse, KeyBatchJobSummary } from '../protocol.ts';
import { readCurrentRevision } from '../reads.ts';
import { type ConsoleRequest, requireUintField } from './request.ts';
import { resolveUserPermissions } from './permissions.ts';
import { mapWithConcurrency } from '../../bulk/map-concurrently.ts';

/** Number of jobs checked against the cluster concurrently. */
const checksAtOnce = 8;

type VisitorContext = Pick<ConsoleRequest, 'access' | 'runs' | 'signal'>;

/** Returns the user's jobs in the connected cluster, except those with keys that the user may no longer read. */
async function listVisibleJobs(visitor: VisitorContext, isWanted: (job: Job) => boolean): Promise<readonly Job[]> {
  const { access, runs, signal } = visitor;
  const jobs = runs.jobs.of(effectiveUserName(access)).filter(isWanted);
  if (jobs.length === 0) return [];
  const { roots, unsure } = await resolveUserPermissions(access, signal);
  if (unsure === true) throw new BadRequest('your permissions cannot be read at the moment: try again');
  const readable = roots.map(parseWireRange);
  const isVisible = await mapWithConcurrency(jobs, checksAtOnce, async ({ spec }) => {
    const isReadable = parseBatch(spec.batch).reads.every((range) => rangesCover(readable, range));
    return isReadable && !(await isConnectedToOtherCluster(access, spec.cluster, signal));
  });
  return jobs.filter((_, i) => isVisible[i]);
}

function summarizeJob({ spec: { id, batch, revision }, state, done, unsure }: Job): KeyBatchJobSummary {
  return { id, batch: summarizeBatch(batch), revision, state, done, unsure };
}

export async function handleListInterrupted(request: VisitorContext): Promise<ConsoleResponse<'interrupted'>> {
  return { changes: (await listVisibleJobs(request, (job) => job.isOffered)).map(summarizeJob) };
}

export async function handleListRecent(request: ConsoleRequest<'recent'>): Promise<ConsoleResponse<'recent'>> {
  const { access, signal } = request;
  const options = { timeoutMs: clusterCallTimeoutMs, signal };
  const jobs = await listVisibleJobs(request, ({ done, unsure }) => done + unsure > 0);
  const changes = await mapWithConcurrency(jobs.toReversed(), checksAtOnce, async (job) => {
    const { batch, revision, time } = job.spec;
    const key = chooseReadableKey(access, parseBatch(batch).reads[0]?.key);
    const oldest = { key, revision: batch.what === 'rollback' ? batch.to : revision, countOnly: true };
    const read = access.client.call(KV.range, { ...oldest, serializable: true }, options);
    // Only compaction matters here. Other errors are reported when the user opens the diff.
    const isCompacted = (await read.catch(findEtcdErrorName)) === 'compacted' && job.recorded === undefined;
    return { ...summarizeJob(job), time, isCompacted, notUndone: job.notUndone };
  });
  return { changes };
}

export async function handleJobDiff(request: ConsoleRequest<'jobDiff'>): Promise<ConsoleResponse<'jobDiff'>> {
  const plan = planId(request.params.batch, request.params.revision);
  const [job] = await listVisibleJobs(request, ({ spec }) => spec.plan === plan);
  if (job === undefined) throw new BadRequest('the console no longer has a record of this change');
  const diffs = new KeyDiffCollector();
  for await (const change of listSentChanges(job, request)) diffs.addChange(change, grantsNewLeases(job.spec.batch));
  return diffs.list;
}

export async function handleCompare(request: ConsoleRequest<'compare'>): Promise<ConsoleResponse<'compare'>> {
  const { access, params, signal } = request;
  const [left, right] = [
    parseJsonBytes(params.left, 'the first prefix'),
    parseJsonBytes(params.right, 'the second prefix'),
  ];
  const context = { ...request, revision: await readCurrentRevision(access, left, signal) };
  const diffs = new KeyDiffCollector();
  let same = 0;
  for await (const diff of diffKeyValues(readSorted(context, left), readSorted(context, right))) {
    if (diff === undefined) same++;
    else diffs.add(diff.key, { before: diff.old?.value, after: diff.new?.value });
  }
  return { ...diffs.list, same };
}

/**
 * Asks the members for the last revision of a second, so that a time from a key's history includes that version.
 * `rollback --to` stops before the second, since scripts note the time just before a change.
 */
export async function handleRevisionAt(request: ConsoleRequest<'revisionAt'>): Promise<ConsoleResponse<'revisionAt'>> {
  const { access, params } = request;
  const second = requireUintField(params.second, 'the time');
  const members = { endpoints: access.client.endpoints, tls: access.network.tls };
  const userClockAheadMs =
    params.nowMs === undefined ? 0 : requireUintField(params.nowMs, "the browser's time") - request.clock.wall();
  const { when } = toTimeQuery({ epochMs: second * 1000 });
  const time = { ...toTimeQuery({ epochMs: (second + 1) * 1000 }), when, userClockAheadMs };
  const { revision } = await fetchRevisionAtTime(members, time);
  return { revision };
}
