/** Says which permission a denied request lacks, by the server's own rules. */
import { effectivePermissions } from '../../../api/role-permissions.ts';
import { type Permission, Permission_Type as PermissionType } from '../../../api/gen/authpb.ts';
import { Auth, KV, Lease, type MethodDef, Watch } from '../../../api/gen/methods.ts';
import type { RaftRequest } from '../../../api/proposal.ts';
import { RpcError } from '../../../api/status.ts';
import { describeRange, isAllKeys, type KeyRange } from '../../../api/key-range-text.ts';
import { prefixEnd } from '../../../base/bytes.ts';
import { quote } from '../../../base/text/quote.ts';
import { userFromTokenOrCert } from '../../../client/certified-user.ts';
import { UserPermissions } from '../../../server/auth/permissions.ts';
import { RoleGrants } from '../../../server/auth/role-grants.ts';
import { checkRequestPermissions } from '../../../server/auth/request-check.ts';
import { findAuthRule } from '../../../server/auth/rpc-auth-rules.ts';
import { connectHttp2 } from '../../../wire/client/http2-channel.ts';
import type { Denial } from './denial.ts';
import { type CommandPath, findTrait } from '../spec.ts';

/** How long the error may wait for the user's permissions, ms. */
const lookupMs = 2000;
/** The number of keys or ranges that one list in a hint names. */
const listedMax = 5;

interface Needs {
  readonly ranges: (KeyRange & { readonly write: boolean })[];
  /** Access to the keys of leases, which only the server knows, as text. */
  readonly leases: string[];
}

export async function explainDenial(denial: Denial, command: CommandPath): Promise<string> {
  const user = denial.username ?? userFromTokenOrCert({ token: denial.token, tls: denial.options.tls });
  const who = user === '' ? 'this user' : `user ${quote(user)}`;
  const requirement = findAuthRule(denial.method)?.need;
  if (requirement === 'admin' || requirement === 'own')
    return `this command needs a user with the root role, which ${who} does not have`;
  const grants = user === '' ? undefined : await fetchGrants(denial, user);
  const needs = listNeeds(denial.method, denial.request);
  const missing = describeMissing(
    findTrait(command, 'permission') === 'queue' ? widenToQueue(needs) : needs,
    grants ?? [],
    command,
  );
  return `${who} needs ${missing}${grants === undefined ? '' : `. The user has ${describeGrants(grants)}`}`;
}

/** Uses the denied call's own token, so that no login or prompt is needed. Undefined if the member does not tell. */
async function fetchGrants({ target, options, token }: Denial, name: string): Promise<Permission[] | undefined> {
  const channel = connectHttp2(target, options);
  const call = { metadata: token === undefined ? undefined : { token }, signal: AbortSignal.timeout(lookupMs) };
  try {
    const { roles } = await channel.unary(Auth.userGet, { name }, call);
    const found = await Promise.all(roles.map((role) => channel.unary(Auth.roleGet, { role }, call)));
    return found.flatMap(({ perm }, i) => effectivePermissions(roles[i] ?? '', perm));
  } catch (error) {
    if (error instanceof RpcError) return undefined;
    throw error;
  } finally {
    channel.close();
  }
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

/** A waiter's key is `NAME/LEASE`, which differs each time. An observer only reads `NAME/`. */
function widenToQueue({ ranges, leases }: Needs): Needs {
  const widened = ranges.flatMap(({ key: own }) => {
    const key = own.subarray(0, own.lastIndexOf('/'.charCodeAt(0)) + 1);
    return [false, own.length > key.length].map((write) => ({ key, rangeEnd: prefixEnd(key), write }));
  });
  return { ranges: widened, leases };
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
