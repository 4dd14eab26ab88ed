/** Finds out what the console's user may do, with calls that every user may make about itself. */
import type { Permission as WirePermission } from '../../api/gen/authpb.ts';
import { Auth } from '../../api/gen/methods.ts';
import { markOptional } from '../../api/optional-call.ts';
import { effectivePermissions } from '../../api/role-permissions.ts';
import { Code, RpcError } from '../../api/status.ts';
import { compareBytes } from '../../base/bytes.ts';
import { mapWithConcurrency } from '../../bulk/map-concurrently.ts';
import { findEtcdErrorName } from '../../bulk/txn-splitter.ts';
import { etcdErrorName } from '../../client/errors.ts';
import { clusterCallTimeoutMs, type ClusterAccess, effectiveUserName } from '../access.ts';
import { rangesCover, toAccessRange, type WireRange } from '../bytes.ts';
import { knownPermissions, type UserPermissions } from '../known-permissions.ts';
import type { AccessRange } from '../protocol.ts';
import { isClusterLeaderless } from './cluster-health.ts';

const rolesAtOnce = 8;
/** Timeout for fetching the user's permissions, ms. The page shows nothing until then. */
const permissionsTimeoutMs = 2_000;
/** The role that may do everything, whatever its permissions say. */
export const rootRole = 'root';
export const permissionTypeNames = ['read', 'write', 'readwrite'] as const;

const everything: readonly AccessRange[] = [{ start: '' }];
const administrator: UserPermissions = { needsLogin: false, admin: true, roots: everything, writable: everything };
const unauthenticatedUser: UserPermissions = { needsLogin: true, admin: false, roots: [], writable: [] };
/** The etcd errors for a client that is not a known user. A certificate's common name may not be an existing user. */
const unknownUserErrors: ReadonlySet<string> = new Set(['userEmpty', 'userNotFound', 'invalidAuthToken', 'authFailed']);

interface CallLimits {
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** Determines what a user may see and do. Without a quorum, the last known permissions are used. */
export async function resolveUserPermissions(access: ClusterAccess, signal: AbortSignal): Promise<UserPermissions> {
  const options = { timeoutMs: permissionsTimeoutMs, signal };
  const answer = fetchPermissions(access, options).catch((error: unknown) => {
    if (!(error instanceof RpcError)) throw error;
    return unknownUserErrors.has(etcdErrorName(error.status)) ? unauthenticatedUser : undefined;
  });
  // Without a leader, members block these calls until they time out.
  const isLeaderless = await Promise.race([answer.then(() => false), isClusterLeaderless(access, options)]);
  const found = isLeaderless ? undefined : await answer;
  if (found === undefined) return { ...(knownPermissions.get(access) ?? assumePermissions(access)), unsure: true };
  knownPermissions.set(access, found);
  return found;
}

/**
 * The permissions to assume until the cluster reports them. Without a login, authentication is probably disabled, and
 * the keys should be visible during an outage.
 */
function assumePermissions({ user }: ClusterAccess): UserPermissions {
  const ranges = user === '' || user === 'root' ? everything : [];
  return { needsLogin: false, admin: false, roots: ranges, writable: ranges };
}

async function fetchPermissions(access: ClusterAccess, options: CallLimits): Promise<UserPermissions> {
  const user = effectiveUserName(access);
  if (user === '') {
    // Without a name, there are no roles to ask for. The error of this probe shows whether a login is needed.
    await access.client.call(Auth.userList, {}, markOptional(options));
    return administrator;
  }
  if (!(await isRestrictionPossible(access, options))) return administrator;
  const { roles } = await access.client.call(Auth.userGet, { name: user }, options);
  if (roles.includes(rootRole)) return administrator;
  const granted = (
    await mapWithConcurrency(roles, rolesAtOnce, (role) => fetchRolePermissions(access, role, options.signal))
  ).flat();
  const rangesFor = (other: 'read' | 'write'): readonly AccessRange[] => {
    const ranges = granted.filter((p) => permissionTypeNames[p.permType] !== other);
    return omitContainedRanges(ranges).map(toAccessRange);
  };
  return { user, needsLogin: false, admin: false, roots: rangesFor('write'), writable: rangesFor('read') };
}

/** False if authentication is disabled, or the user is found to be an administrator. */
async function isRestrictionPossible({ client }: ClusterAccess, options: CallLimits): Promise<boolean> {
  try {
    const status = await client.call(Auth.authStatus, {}, options).catch(ifUnimplemented(undefined));
    // etcd 3.4 lacks that call. Only an administrator may list the users, unless authentication is disabled.
    if (status === undefined) await client.call(Auth.userList, {}, options);
    return status?.enabled === true;
  } catch (error) {
    // etcd 3.5 tells only root whether authentication is enabled.
    if (findEtcdErrorName(error) === 'permissionDenied') return true;
    throw error;
  }
}

/** Returns an error handler that falls back to `answer` if the server does not implement the method. */
export function ifUnimplemented<T>(answer: T): (error: unknown) => T {
  return (error) => {
    if (error instanceof RpcError && error.code === Code.Unimplemented) return answer;
    throw error;
  };
}

export async function fetchRolePermissions(
  access: ClusterAccess,
  role: string,
  signal: AbortSignal,
): Promise<readonly WirePermission[]> {
  const { perm } = await access.client.call(Auth.roleGet, { role }, { timeoutMs: clusterCallTimeoutMs, signal });
  return effectivePermissions(role, perm);
}

/** Leaves out each range that another one contains, or that equals an earlier one. The order is kept. */
export function omitContainedRanges(ranges: readonly WireRange[]): WireRange[] {
  const isWithin = (range: WireRange, other: WireRange): boolean => rangesCover([other], range);
  // The widest of the ranges with one start comes first.
  const sorted = ranges.toSorted(
    (a, b) => compareBytes(a.key, b.key) || Number(isWithin(a, b)) - Number(isWithin(b, a)),
  );
  const kept = new Set<WireRange>();
  let last: WireRange | undefined;
  for (const range of sorted) if (last === undefined || !isWithin(range, last)) kept.add((last = range));
  return ranges.filter((range) => kept.delete(range));
}
