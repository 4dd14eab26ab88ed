/**
 * Plans, applies and undoes changes of many keys. A plan lists the changes at one revision. Each
 * write compares the revision of its key, so that nobody else's write is lost.
 */
import { randomUUID } from 'node:crypto';
import { bytesToLatin1 } from '../../base/bytes.ts';
import { batchChanges } from '../../bulk/change-batcher.ts';
import { GuardedChangeWriter } from '../../bulk/guarded-writer.ts';
import type { KeyConflict, ReversibleChange } from '../../bulk/planned-change.ts';
import type { RpcCaller } from '../../bulk/txn-splitter.ts';
import { invertPlan } from '../../bulk/undo.ts';
import { clusterCallTimeoutMs, effectiveUserName } from '../access.ts';
import { parseBatch, type PlanContext } from '../batch-plans.ts';
import { type BatchRun, rangesOverlap } from '../batch-runs.ts';
import { BadRequest, parseJsonBytes, parseWireRange, toJsonBytes } from '../bytes.ts';
import { ClusterMismatchError, isConnectedToOtherCluster } from '../cluster-identity.ts';
import { type Job, type JobSpec, stateAfterRun } from '../jobs.ts';
import type { ConsoleResponse, JobSummary, JsonBytes, KeyBatchOperation } from '../protocol.ts';
import { readRangeWithStaleFallback } from '../reads.ts';
import { type ConsoleRequest, requireArrayField, requireStringField, requireUintField } from './request.ts';
import { rangesCover, resolveUserPermissions } from './users.ts';

/** Keys that a plan names. */
const namedMax = 100;
/** Skipped keys that a run names, and that a job remembers. */
const skippedMax = 10_000;
/** Jobs that a page asks for by their ids. */
const ownMax = 100;

const planId = (batch: KeyBatchOperation, revision: number): string =>
  JSON.stringify([revision, parseBatch(batch).identity]);

export async function handlePlanBatch(request: ConsoleRequest<'plan'>): Promise<ConsoleResponse<'plan'>> {
  const { access, ask, clock, runs, signal } = request;
  const planner = parseBatch(ask);
  await runs.rest(planner.reads, clock);
  let revision = ask.asOf === undefined ? 0 : requireUintField(ask.asOf, 'the revision');
  if (revision === 0) {
    // The visitor may lack the permission to read other keys than those of the batch.
    const key = planner.reads[0]?.key ?? new Uint8Array(1);
    revision = (await readRangeWithStaleFallback(access, { key, countOnly: true }, signal)).header?.revision ?? 0;
    runs.jobs.forgetUndosAfter(revision);
  }
  const plan = { revision, total: 0, keys: [] as JsonBytes[], conflicts: 0, inTheWay: [] as JsonBytes[] };
  for await (const { sign, key } of planner.plan({ access, clock, signal, revision, keysOnly: true })) {
    if (sign === '!') {
      if (++plan.conflicts <= namedMax) plan.inTheWay.push(toJsonBytes(key));
    } else if (++plan.total <= namedMax) plan.keys.push(toJsonBytes(movedKeyName(ask, key)));
  }
  return plan;
}

/** Returns the new name of a moved key, so that visitors notice a missing `/` in what they typed. */
function movedKeyName(batch: KeyBatchOperation, key: Uint8Array): Uint8Array {
  if (batch.what !== 'move') return key;
  const rest = key.subarray(parseJsonBytes(batch.from, 'the first name').length);
  return Buffer.concat([parseJsonBytes(batch.to, 'the second name'), rest]);
}

export async function handleApplyBatch(request: ConsoleRequest<'carryOut'>): Promise<undefined> {
  const { access, ask, clock, cluster, runs, send, signal } = request;
  const { batch } = ask;
  const ranges = parseBatch(batch).writes;
  const revision = requireUintField(ask.revision, 'the revision');
  if (revision === 0) throw new BadRequest('the revision of the plan is missing');
  const id = requireStringField(ask.id ?? randomUUID(), 'the id');
  const spec = { id, user: effectiveUserName(access), plan: planId(batch, revision), cluster, batch, revision, ranges };
  const what = ask.back === true ? 'back' : batch.what;
  await runs.run({ ...spec, what, page: signal, clock, send }, async (run) =>
    runJob(request, await findOrAddJob(request, spec), run),
  );
  return undefined;
}

/** @throws ClusterMismatchError; BadRequest if an undo has restored some keys since the plan: only those would stay */
async function findOrAddJob({ access, ask, runs, signal }: ConsoleRequest<'carryOut'>, spec: JobSpec): Promise<Job> {
  const isUndo = ask.back === true;
  const isUndoneSince = (job: Job): boolean =>
    job.undoneAt > spec.revision && rangesOverlap(job.spec.ranges, spec.ranges);
  if (!isUndo && runs.jobs.all.some(isUndoneSince))
    throw new BadRequest(
      'Keys were brought back after you had been asked: nothing was changed. Close this and look again.',
      'outdated',
    );
  const known = runs.jobs.find(spec.user, spec.plan);
  if (known !== undefined && !(await isConnectedToOtherCluster(access, known.spec.cluster, signal))) return known;
  if (known !== undefined && isUndo) throw new ClusterMismatchError();
  // A page can undo a job that the console has forgotten, or that never reached it.
  return isUndo ? runs.jobs.addDone(spec) : runs.jobs.add(spec);
}

/** Applies the plan of a job, or its inverse, and moves the job to its next state. */
async function runJob(request: ConsoleRequest<'carryOut'>, job: Job, run: BatchRun): Promise<void> {
  const { access, clock, runs } = request;
  const { signal } = run;
  const isUndo = request.ask.back === true;
  let unsent: readonly ReversibleChange[] = [];
  let sent = 0;
  const caller: RpcCaller = {
    commandTimeoutMs: clusterCallTimeoutMs,
    async call(method, message) {
      // The endpoint may lead to another cluster since the last transaction.
      await request.checkCluster();
      signal.throwIfAborted();
      runs.jobs.record(job, unsent);
      job.cursor = Math.max(job.cursor, (sent += unsent.length));
      unsent = [];
      return access.client.call(method, message, { timeoutMs: clusterCallTimeoutMs });
    },
  };
  const writer = new GuardedChangeWriter(caller, isUndo ? job.undoRevisions : undefined);
  const skipped: Uint8Array[] = [];
  let lost = 0;
  const countDone = (): number => Object.values(writer.done).reduce((sum, n) => sum + n, 0);
  const report = (end?: true): Promise<boolean> => {
    const fresh = [...skipped.splice(0), ...writer.lost.splice(0).map(({ key }) => key)];
    const named = fresh.slice(0, Math.max(0, skippedMax - lost));
    lost += fresh.length;
    if (!isUndo) for (const key of named) job.skipped.add(bytesToLatin1(key));
    if (!isUndo) job.done = Math.max(job.done, countDone());
    return run.report({ done: countDone(), lost, lostKeys: named.map(toJsonBytes), end });
  };
  const context = { access, clock, signal, revision: job.spec.revision };
  const plan = isUndo
    ? invertPlan(caller, listSentChanges(job, context), (revision) => runs.jobs.isUndoRevision(revision))
    : parseBatch(request.ask.batch).plan(context);
  const changes = omitConflicts(plan, ({ key }) => {
    if (!isUndo) throw new BadRequest('a key is in the way that has another value');
    skipped.push(key);
  });
  const { state: before, isOffered: wasOffered } = job;
  job.isOffered = false;
  runs.notifyListeners();
  job.state = isUndo ? 'undoing' : 'running';
  let written: Parameters<typeof stateAfterRun>[2] = 'all';
  let isReported = false;
  try {
    for await (const { batch, isLast } of batchChanges(changes)) {
      if (!isUndo) unsent = batch;
      await writer.write(batch);
      if (!isLast) await report();
    }
    if (writer.refusal !== undefined) throw writer.refusal;
    isReported = await report(true);
  } catch (error) {
    written = countDone() + writer.unanswered > 0 ? 'some' : 'none';
    // Without a line, the page takes it that nothing was written.
    if (written === 'some') await report();
    throw signal.aborted ? run.refusal : error;
  } finally {
    job.state = stateAfterRun(before, isUndo, written);
    if (job.state === 'planned' || (before === 'planned' && written === 'all' && job.done === 0)) runs.jobs.remove(job);
    else if (isReported || job.state === 'undone') job.dismiss();
    else job.isOffered = wasOffered || written !== 'none';
  }
}

async function* omitConflicts(
  plan: AsyncIterable<ReversibleChange | KeyConflict>,
  onConflict: (conflict: KeyConflict) => void,
): AsyncGenerator<ReversibleChange, void> {
  for await (const change of plan) {
    if (change.sign === '!') onConflict(change);
    else yield change;
  }
}

/** Lists the changes that a job may have made: from memory, or else from the history. */
async function* listSentChanges(job: Job, context: PlanContext): AsyncGenerator<ReversibleChange, void> {
  let position = 0;
  for await (const change of job.recorded?.values() ?? parseBatch(job.spec.batch).plan(context)) {
    if (position++ === job.cursor) return;
    if (change.sign !== '!' && !job.skipped.has(bytesToLatin1(change.key))) yield change;
  }
}

export async function handleStopBatch({ access, ask, runs }: ConsoleRequest<'stop'>): Promise<ConsoleResponse<'stop'>> {
  await runs.stop(effectiveUserName(access), requireStringField(ask.id, 'the id'));
  return {};
}

/** Names only keys that the visitor may still read, and jobs of the cluster that is reached now. */
export async function handleListInterrupted(
  request: ConsoleRequest<'interrupted'>,
): Promise<ConsoleResponse<'interrupted'>> {
  const { access, ask, runs, signal } = request;
  const own = requireArrayField(ask.own, 'ids', ownMax);
  const jobs = runs.jobs
    .of(effectiveUserName(access))
    .filter((job) => job.isOffered || (job.state === 'done' && own.includes(job.spec.id)));
  if (jobs.length === 0) return { changes: [] };
  const { roots, unsure } = await resolveUserPermissions(access, signal);
  if (unsure === true) throw new BadRequest('the cluster does not say now what you may read');
  const readable = roots.map(parseWireRange);
  const changes: JobSummary[] = [];
  for (const { spec, state, done } of jobs) {
    const isReadable = parseBatch(spec.batch).reads.every((range) => rangesCover(readable, range));
    if (isReadable && !(await isConnectedToOtherCluster(access, spec.cluster, signal)))
      changes.push({ id: spec.id, batch: spec.batch, revision: spec.revision, state, done });
  }
  return { changes };
}

export function handleForgetBatch({ access, ask, runs }: ConsoleRequest<'forget'>): Promise<ConsoleResponse<'forget'>> {
  runs.jobs.find(effectiveUserName(access), planId(ask.batch, ask.revision))?.dismiss();
  runs.notifyListeners();
  return Promise.resolve({});
}
