/** Reads a key, and writes it unless it was modified concurrently. */
import { randomUUID } from 'node:crypto';
import { KV, Lease } from '../../api/gen/methods.ts';
import { markRequired } from '../../api/optional-call.ts';
import { compare, op } from '../../client/txn.ts';
import { mayWriteHaveApplied } from '../../client/failover/retry.ts';
import { clusterCallTimeoutMs, effectiveUserName, createCaller } from '../access.ts';
import { parseBatch, planId } from '../batch-plans.ts';
import { BadRequest, parseJsonBytes, parseLeaseIdField, toJsonKeyValue } from '../bytes.ts';
import { isKnownRestricted, isKnownUnreadable } from '../known-permissions.ts';
import { readRangeWithStaleFallback } from '../reads.ts';
import { detectValueKind } from '../values.ts';
import type { ConsoleResponse } from '../protocol.ts';
import { requireUintField, type ConsoleRequest } from './request.ts';
import { failFastWithoutLeader } from './cluster-health.ts';
import { describeLockOut, LeaseOwnerCheck, type LeaseRisk } from '../../bulk/auth/lease-owners.ts';
import { classifyLockKey } from '../../bulk/lock-key.ts';
import { toOptionalCaller } from '../../bulk/txn-splitter.ts';
import { findLeaseRenewers } from '../../bulk/locks/find-renewers.ts';
import { LeaseReuseChecker } from '../../bulk/undo.ts';

export async function handleGetKey({ access, params, signal }: ConsoleRequest<'key'>): Promise<ConsoleResponse<'key'>> {
  const name = parseJsonBytes(params.key, 'the key');
  const options = { timeoutMs: clusterCallTimeoutMs, signal };
  const revision = params.revision === undefined ? 0 : requireUintField(params.revision, 'the revision');
  // The page leaves a key that is no longer readable, so the user must have named this one.
  const isNeed = isKnownUnreadable(access, { key: name, rangeEnd: new Uint8Array() });
  const { kvs, header } =
    revision === 0 && !isNeed
      ? await readRangeWithStaleFallback(access, { key: name }, signal)
      : await access.client.call(KV.range, { key: name, revision }, isNeed ? markRequired(options) : options);
  const [kv] = kvs;
  const now = header?.revision ?? 0;
  if (kv === undefined) return { revision: now, kind: 'text' };
  const answer = { pair: toJsonKeyValue(kv), revision: now, kind: detectValueKind(kv.value) };
  if (kv.lease === 0n) return answer;
  // A user may lack the permission to ask about the lease of a readable key.
  const left = await failFastWithoutLeader(
    access,
    options,
    access.client.call(Lease.leaseTimeToLive, { ID: kv.lease }, options),
  ).catch(() => undefined);
  return left === undefined ? answer : { ...answer, ttl: left.TTL };
}

export async function handleLeaseTtl({
  access,
  params,
  signal,
}: ConsoleRequest<'left'>): Promise<ConsoleResponse<'left'>> {
  const { TTL } = await access.client.call(
    Lease.leaseTimeToLive,
    { ID: parseLeaseIdField(params.lease) },
    { timeoutMs: clusterCallTimeoutMs, signal },
  );
  return { ttl: TTL };
}

export async function handleMayReuseLease(
  request: ConsoleRequest<'mayReuseLease'>,
): Promise<ConsoleResponse<'mayReuseLease'>> {
  const lease = parseLeaseIdField(request.params.lease);
  return {
    isReusable: (await new LeaseReuseChecker(toOptionalCaller(createCaller(request))).findBlocker(lease)) === undefined,
  };
}

export async function handleLeaseUse({
  access,
  params,
  signal,
}: ConsoleRequest<'leaseUse'>): Promise<ConsoleResponse<'leaseUse'>> {
  const ID = parseLeaseIdField(params.lease);
  const options = { timeoutMs: clusterCallTimeoutMs, signal };
  const { TTL, grantedTTL, keys } = await access.client.call(Lease.leaseTimeToLive, { ID, keys: true }, options);
  const findRenewers = () => findLeaseRenewers(access.client, (urls) => access.member(urls), [ID], options.timeoutMs);
  const isRenewed = !isKnownRestricted(access) && (await findRenewers()).has(ID);
  return { isRenewed, keyCount: keys.length, unusedSeconds: grantedTTL - TTL };
}

export async function handleSaveKey(request: ConsoleRequest<'save'>): Promise<ConsoleResponse<'save'>> {
  return writeIfUnmodified(request, { value: parseJsonBytes(request.params.value, 'the value') });
}

/** Attaches a key to a new lease, an existing one or none. Its former lease stays, with its other keys. */
export async function handleSetExpiry(request: ConsoleRequest<'setExpiry'>): Promise<ConsoleResponse<'setExpiry'>> {
  const { access, params } = request;
  if (params.ttl === 0 || (params.ttl === undefined) === (params.lease === undefined))
    throw new BadRequest('give either a TTL of at least 1 second, or a lease');
  const key = parseJsonBytes(params.key, 'the key');
  const { kvs, header } = await access.client.call(KV.range, { key }, { timeoutMs: clusterCallTimeoutMs });
  const [kv] = kvs;
  if (kv === undefined || kv.modRevision !== params.expected)
    return { saved: false, revision: header?.revision ?? 0, pair: kv && toJsonKeyValue(kv) };
  if (classifyLockKey(kv) !== undefined)
    throw new BadRequest(
      'nothing was written: this key is named after its lease, like the key of a lock or an election. With another lease it could block other clients, or expire while its holder still works',
    );
  return writeIfUnmodified(request, { ignoreValue: true });
}

/** @throws BadRequest if the owner of a lease might no longer be able to renew it */
function refuseLockOut(risk: LeaseRisk): void {
  if (risk.kind === 'none') return;
  const outcome = risk.kind === 'locked-out' ? describeLockOut(risk.users) : unknownLockOut;
  throw new BadRequest(
    `the key was not attached to the lease: without write permission for it, ${outcome}`,
    'takes-lease',
  );
}
const unknownLockOut = 'its owner could no longer renew the lease, and all its keys would expire';

type WriteRequest = ConsoleRequest<'save' | 'setExpiry'>;

async function writeIfUnmodified(
  request: WriteRequest,
  content: { readonly value: Uint8Array } | { readonly ignoreValue: true },
): Promise<ConsoleResponse<'save'>> {
  const { access, params } = request;
  const name = parseJsonBytes(params.key, 'the key');
  if (name.length === 0) throw new BadRequest('the key must not be empty');
  const expected = requireUintField(params.expected, 'the expected revision');
  const { client } = access;
  const options = markRequired({ timeoutMs: clusterCallTimeoutMs });
  const granted =
    params.ttl === undefined
      ? undefined
      : await client.call(Lease.leaseGrant, { TTL: requireUintField(params.ttl, 'the time') }, options);
  const lease = granted?.ID ?? (params.lease === undefined ? 0n : parseLeaseIdField(params.lease));
  if (granted === undefined && params.shareLease !== true)
    refuseLockOut(await new LeaseOwnerCheck(createCaller(request)).assess(lease, name));
  const keepsLease = expected !== 0 && params.ttl === undefined && params.lease === undefined;
  let saved = false;
  let mayHaveLease = false;
  try {
    const { succeeded, header, responses } = await client
      .txn()
      .if(compare.modRevision(name, '=', expected))
      .then({ requestPut: { key: name, ...content, ...(keepsLease ? { ignoreLease: true } : { lease }) } })
      .else(op.get(name))
      .commit(options);
    saved = succeeded;
    const revision = header?.revision ?? 0;
    if (saved) recordSave(request, revision);
    const found = responses[0]?.responseRange?.kvs[0];
    return found === undefined ? { saved, revision } : { saved, revision, pair: toJsonKeyValue(found) };
  } catch (error) {
    // If the failed write may still have attached an existing key to the new lease, keep the lease: revoking it would
    // delete that key.
    mayHaveLease = expected !== 0 && mayWriteHaveApplied(error);
    throw error;
  } finally {
    // Revoke the unused lease. It would expire by itself, but would appear in the lease list until then.
    if (granted !== undefined && !saved && !mayHaveLease)
      await client.call(Lease.leaseRevoke, { ID: granted.ID }, options).catch(() => undefined);
  }
}

/**
 * Adds a single-key write to the user's list of recent changes. The list holds jobs, so the write is recorded as a
 * completed job that was planned at the revision just before `written`.
 */
function recordSave({ access, params, clock, cluster, runs }: WriteRequest, written: number): void {
  const [batch, revision] = [{ what: 'put', key: params.key } as const, written - 1];
  const spec = { id: randomUUID(), user: effectiveUserName(access), plan: planId(batch, revision), batch, revision };
  const job = runs.jobs.addDone({ ...spec, cluster, time: clock.wall(), ranges: parseBatch(batch).writes });
  job.done = 1;
  job.lastRevision = written;
}
