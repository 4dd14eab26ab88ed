/**
 * Extracts the subject of an audit log line: keys, leases and names from the request, and IDs chosen by the member from
 * the response.
 */
import { isUtf8 } from 'node:buffer';
import { enumName } from '../../api/enum-name.ts';
import { type Permission, Permission_Type } from '../../api/gen/authpb.ts';
import type { MemberAddResponse, PutRequest, RequestOp, TxnRequest } from '../../api/gen/etcdserverpb.ts';
import { Auth, Cluster, Election, KV, Lease, Lock, type MethodDef } from '../../api/gen/methods.ts';
import type { CampaignResponse, LeaderKey } from '../../api/gen/v3electionpb.ts';
import type { LockResponse } from '../../api/gen/v3lockpb.ts';
import { asBuffer, prefixEnd } from '../../base/bytes.ts';

/** Maximum number of bytes of a key that are logged; most keys are much shorter. */
const keyBytesMax = 1024;

/** Logged for a put that keeps its key's current lease; the response does not say which lease that is. */
const keptLease = 'kept';

/** A single key, or a range if `rangeEnd` is set. A `rangeEnd` of one zero byte means all following keys. */
export interface AuditedKeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd?: Uint8Array | undefined;
  /** The lease of a put in a transaction. */
  readonly lease?: bigint | undefined;
  /** Whether a put in a transaction keeps the key's current lease. */
  readonly ignoreLease?: boolean | undefined;
}

export interface AuditedCall {
  readonly method: MethodDef;
  readonly request: unknown;
  /** The decoded response of a successful call, if there is one. */
  readonly response?: unknown;
}

/**
 * Request fields that are shown under their own names. Passwords, tokens and values are not among
 * them.
 */
const shownFields = [
  'name',
  'role',
  'ID',
  'memberID',
  'targetID',
  'peerURLs',
  'isLearner',
  'TTL',
  'revision',
  'action',
  'alarm',
  'version',
] as const;

const pathsOf = (...methods: readonly { readonly path: string }[]): ReadonlySet<string> =>
  new Set(methods.map((m) => m.path));

/** Calls that change a user. The audit line shows the changed user as `for-user`, since `user` is the caller. */
const userChangeMethods = pathsOf(
  Auth.userAdd,
  Auth.userDelete,
  Auth.userChangePassword,
  Auth.userGrantRole,
  Auth.userRevokeRole,
);
/** Calls that name a lock or an election, whose keys are below `name/`. */
const lockAndElectionMethods = pathsOf(Lock.lock, Election.campaign, Election.leader, Election.observe);
const withLeaderKey = pathsOf(Election.proclaim, Election.resign);

type Fields = Readonly<Record<string, unknown>>;

/** Whether the audit line needs the decoded response, to log an ID that the member chose. */
export const auditNeedsResponse = (method: MethodDef): boolean => method.path === Lease.leaseGrant.path;

/** The keys that a call reads or writes. */
export function extractAuditedKeys({ method, request, response }: AuditedCall): readonly AuditedKeyRange[] {
  if (request === undefined) return [];
  if (method.path === KV.txn.path) return keysOfTxn(request as TxnRequest);
  if (method.path === Auth.roleGrantPermission.path) {
    const { perm } = request as { perm?: AuditedKeyRange };
    return perm === undefined ? [] : [{ key: perm.key, rangeEnd: perm.rangeEnd }];
  }
  if (lockAndElectionMethods.has(method.path)) return [queueKey(method, request as { name: Uint8Array }, response)];
  const { key, rangeEnd } = (
    withLeaderKey.has(method.path) ? (leaderKeyOf(request) ?? {}) : request
  ) as Partial<AuditedKeyRange>;
  return key instanceof Uint8Array ? [{ key, rangeEnd }] : [];
}

/** The caller's key in the queue of a lock or election; the queue's prefix if the caller has no key yet. */
function queueKey(method: MethodDef, { name }: { readonly name: Uint8Array }, response: unknown): AuditedKeyRange {
  const own =
    method.path === Lock.lock.path
      ? (response as LockResponse | undefined)?.key
      : (response as CampaignResponse | undefined)?.leader?.key;
  if (own !== undefined) return { key: own };
  const queue = Buffer.concat([name, Buffer.from('/')]);
  return { key: queue, rangeEnd: prefixEnd(queue) };
}

const leaderKeyOf = (of: unknown): LeaderKey | undefined => (of as { leader?: LeaderKey } | undefined)?.leader;

function keysOfTxn({ compare, success, failure }: TxnRequest): readonly AuditedKeyRange[] {
  const compared = compare.map(({ key, rangeEnd }) => ({ key, rangeEnd }));
  return [...compared, ...success.flatMap(keysOfOperation), ...failure.flatMap(keysOfOperation)];
}

function keysOfOperation({
  requestTxn,
  requestPut,
  requestRange,
  requestDeleteRange,
}: RequestOp): readonly AuditedKeyRange[] {
  if (requestTxn !== undefined) return keysOfTxn(requestTxn);
  if (requestPut !== undefined)
    return [{ key: requestPut.key, lease: requestPut.lease, ignoreLease: requestPut.ignoreLease }];
  const range = requestRange ?? requestDeleteRange;
  return range === undefined ? [] : [{ key: range.key, rangeEnd: range.rangeEnd }];
}

/** Extracts the fields of an audit line other than the keys. */
export function extractAuditFields({ method, request, response }: AuditedCall): Fields {
  if (request === undefined) return {};
  const requestFields = request as Fields;
  const fields: Record<string, unknown> = {};
  for (const name of shownFields) {
    const value = requestFields[name];
    if (value instanceof Uint8Array) Object.assign(fields, textOrBase64(name, value));
    else if (value !== undefined) fields[name] = typeof value === 'bigint' ? hexId(value) : value;
  }
  if (userChangeMethods.has(method.path)) fields['for-user'] = requestFields['user'] ?? requestFields['name'];
  const { perm } = requestFields as { perm?: Permission };
  if (perm !== undefined) fields['permission'] = enumName(Permission_Type, perm.permType);
  const chosen =
    method.path === Cluster.memberAdd.path ? (response as MemberAddResponse | undefined)?.member : response;
  const { ID } = (chosen ?? {}) as { ID?: unknown };
  if (typeof ID === 'bigint') fields['ID'] = hexId(ID);
  const leader = leaderKeyOf(response) ?? leaderKeyOf(request);
  if (leader !== undefined) Object.assign(fields, textOrBase64('name', leader.name));
  const lease = leader?.lease ?? (requestFields as Partial<PutRequest>).lease ?? 0n;
  if (lease !== 0n) fields['lease'] = hexId(lease);
  else if (requestFields['ignoreLease'] === true) fields['lease'] = keptLease;
  // When a lock is requested without a lease, the member creates a lease. The lock's key ends with that lease's ID.
  else if (method.path === Lock.lock.path && response !== undefined)
    fields['lease'] = asBuffer((response as LockResponse).key)
      .toString('latin1')
      .split('/')
      .at(-1);
  return fields;
}

/** Formats an id as etcdctl does. */
const hexId = (id: bigint): string => BigInt.asUintN(64, id).toString(16);

export function formatAuditedKeyRange({
  key,
  rangeEnd,
  lease,
  ignoreLease,
}: AuditedKeyRange): Readonly<Record<string, string>> {
  return {
    ...textOrBase64('key', key),
    ...(rangeEnd === undefined || rangeEnd.length === 0 ? {} : textOrBase64('range_end', rangeEnd)),
    ...(ignoreLease === true ? { lease: keptLease } : {}),
    ...(lease === undefined || lease === 0n ? {} : { lease: hexId(lease) }),
  };
}

/** Formats text as is, and binary data as base64 under a field name that says so. */
function textOrBase64(name: string, bytes: Uint8Array): Readonly<Record<string, string>> {
  const isText = isUtf8(bytes);
  let end = Math.min(bytes.length, keyBytesMax);
  // Do not cut a character in half.
  if (isText) while (((bytes[end] ?? 0) & 0xc0) === 0x80) end--;
  const some = asBuffer(bytes.subarray(0, end));
  const length = end < bytes.length ? { [`${name}_length`]: String(bytes.length) } : {};
  return {
    ...(isText ? { [name]: some.toString('utf8') } : { [`${name}_base64`]: some.toString('base64') }),
    ...length,
  };
}
