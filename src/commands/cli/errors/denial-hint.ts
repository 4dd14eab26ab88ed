/** Says which permission a denied request lacks, by the server's own rules. */
import { type Permission, Permission_Type as PermissionType } from '../../../api/gen/authpb.ts';
import { KV, Lease, type MethodDef, Watch } from '../../../api/gen/methods.ts';
import type { RaftRequest } from '../../../api/proposal.ts';
import { describeRange, isAllKeys, type KeyRange } from '../../../api/key-range-text.ts';
import { quote } from '../../../base/text/quote.ts';
import { userFromTokenOrCert } from '../../../client/certified-user.ts';
import { UserPermissions } from '../../../server/auth/permissions.ts';
import { RoleGrants } from '../../../server/auth/role-grants.ts';
import { checkRequestPermissions } from '../../../server/auth/request-check.ts';
import { findAuthRule } from '../../../server/auth/rpc-auth-rules.ts';
import { connectHttp2 } from '../../../wire/client/http2-channel.ts';
import type { Denial } from './denial.ts';
import { type CommandPath, findTrait } from '../spec.ts';
import { ignoreRpcError } from '../../../client/errors.ts';
import { fetchGrants } from '../../../client/grants.ts';
import { type MissingPermission, widenToQueue } from '../../../server/auth/missing-permissions.ts';
import { prefixEnd } from '../../../base/bytes.ts';

/** How long the error may wait for the user's permissions, ms. */
const lookupMs = 2000;
/** The number of keys or ranges that one list in a hint names. */
const listedMax = 5;

/** Their calls concern no keys. Older releases of etcd allow more of them only to root, such as `AuthStatus`. */
const keylessServices = /^\/etcdserverpb\.(Auth|Cluster|Maintenance)\//;

interface Needs {
  readonly ranges: MissingPermission[];
  /** Access to the keys of leases, which only the server knows, as text. */
  readonly leases: string[];
}

export async function explainDenial(denial: Denial, command: CommandPath): Promise<string> {
  const user = denial.username ?? userFromTokenOrCert({ token: denial.token, tls: denial.options.tls });
  const who = user === '' ? 'this user' : `user ${quote(user)}`;
  const requirement = findAuthRule(denial.method)?.need;
  if (requirement === 'admin' || requirement === 'own' || keylessServices.test(denial.method.path))
    return `this command needs a user with the root role, which ${who} does not have`;
  const grants = user === '' ? undefined : await lookUpGrants(denial, user);
  const needs = listNeeds(denial.method, denial.request);
  const ranges = findTrait(command, 'permission') === 'queue' ? needs.ranges.flatMap(listQueueNeeds) : needs.ranges;
  const missing = describeMissing({ ...needs, ranges }, grants ?? [], command);
  return `${who} needs ${missing}${grants === undefined ? '' : `. The user has ${describeGrants(grants)}`}`;
}

/** Uses the denied call's own token, so that no login or prompt is needed. Undefined if the member does not tell. */
function lookUpGrants({ target, options, token }: Denial, name: string): Promise<Permission[] | undefined> {
  const channel = connectHttp2(target, options);
  const call = { metadata: token === undefined ? undefined : { token }, signal: AbortSignal.timeout(lookupMs) };
  return fetchGrants({ call: (method, request) => channel.unary(method, request, call) }, name)
    .catch(ignoreRpcError)
    .finally(() => channel.close());
}

function listNeeds({ path }: MethodDef, request: unknown): Needs {
  const needs: Needs = { ranges: [], leases: [] };
  const addLease = (id: bigint, write: boolean): undefined => {
    const hex = id.toString(16).padStart(16, '0');
    if (id !== 0n) needs.leases.push(`${write ? 'write' : 'read'} access to every key of lease ${hex}`);
  };
  const fields = (request ?? {}) as { ID?: bigint; createRequest?: object };
  const requests: Readonly<Record<string, object>> = {
    [KV.put.path]: { put: fields },
    [KV.deleteRange.path]: { deleteRange: fields },
    [KV.txn.path]: { txn: fields },
    [Watch.watch.path]: { range: fields.createRequest },
  };
  if (path === Lease.leaseLeases.path) needs.leases.push('the root role, or read access to the keys of all leases');
  else if (fields.ID !== undefined) addLease(fields.ID, path !== Lease.leaseTimeToLive.path);
  else
    checkRequestPermissions(
      {
        checkRange: (_, key, rangeEnd, write) => void needs.ranges.push({ key, rangeEnd, write }),
        checkLease: (_, id, write) => addLease(id, write),
        checkAdmin: () => undefined,
        hasRole: () => false,
      },
      undefined,
      (requests[path] ?? ('key' in fields ? { range: fields } : {})) as RaftRequest,
    );
  return needs;
}

/** A waiter reads and writes all of its queue. An observer only reads it, beginning with the key `NAME/`. */
function listQueueNeeds(own: MissingPermission): MissingPermission[] {
  if (own.key.at(-1) === '/'.charCodeAt(0)) return [{ ...own, rangeEnd: prefixEnd(own.key) }];
  const queue = widenToQueue(own, () => true);
  return queue === own ? [own] : [false, true].map((write) => ({ ...queue, write }));
}

function describeMissing({ ranges, leases }: Needs, grants: readonly Permission[], command: CommandPath): string {
  const granted = new UserPermissions([new RoleGrants(grants)]);
  const lacking = ranges.filter(({ key, rangeEnd, write }) => !granted.allows(key, rangeEnd, write));
  if (lacking.length === 0 && leases.length > 0) return formatList(leases);
  // Nothing seems to be lacking if a proxy adds a prefix, or the roles have just changed.
  const missing = lacking.length === 0 ? ranges : lacking;
  const writes = missing.filter(({ write }) => write);
  const text =
    describeAccess(
      missing.filter(({ write }) => !write),
      writes,
    ) || 'access to the keys of this command';
  if (writes.length > 0) return text;
  // A user who obtained only the read access would be denied again.
  if (findTrait(command, 'permission') === 'read-then-write')
    return `${text}, and write access to the keys that \`${command.spec.name}\` changes`;
  return missing.some(isAllKeys) ? `${text}, unless the command is limited to a prefix` : text;
}

function describeGrants(grants: readonly Permission[]): string {
  const without = (type: PermissionType): Permission[] => grants.filter(({ permType }) => permType !== type);
  return describeAccess(without(PermissionType.WRITE), without(PermissionType.READ)) || 'no permissions';
}

function describeAccess(reads: readonly KeyRange[], writes: readonly KeyRange[]): string {
  const [read, write] = [new Set(reads.map(describeRange)), new Set(writes.map(describeRange))];
  const groups = {
    'read and write': [...read].filter((range) => write.has(range)),
    read: [...read].filter((range) => !write.has(range)),
    write: [...write].filter((range) => !read.has(range)),
  };
  return Object.entries(groups)
    .flatMap(([kind, ranges]) => (ranges.length === 0 ? [] : `${kind} access to ${formatList(ranges)}`))
    .join(', and ');
}

function formatList(items: readonly string[]): string {
  const unique = [...new Set(items)];
  const more = unique.length - listedMax;
  return unique.slice(0, listedMax).join(', ') + (more > 0 ? ` and ${more} more` : '');
}
