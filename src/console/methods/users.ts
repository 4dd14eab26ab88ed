/** Lists users, roles and their permissions, and checks what a user may do. */
import { effectivePermissions } from '../../api/role-permissions.ts';
import type { Permission as WirePermission } from '../../api/gen/authpb.ts';
import { Auth } from '../../api/gen/methods.ts';
import { compareBytes, isUnboundedRangeEnd, keyAfter } from '../../base/bytes.ts';
import { etcdErrorName } from '../../client/errors.ts';
import { Code, RpcError } from '../../api/status.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { clusterCallTimeoutMs, type ClusterAccess, effectiveUserName } from '../access.ts';
import { parseWireRange, toAccessRange, type WireRange } from '../bytes.ts';
import type { ConsoleResponse, ConsolePermission, AccessRange } from '../protocol.ts';
import { type ConsoleRequest, requireStringField } from './request.ts';
import { isClusterLeaderless, failFastWithoutLeader } from './cluster-health.ts';
import { mapWithConcurrency } from '../../bulk/map-concurrently.ts';

const atOnce = 8;
/** The role that may do everything, whatever its permissions say. */
const rootRole = 'root';

export const permissionTypeNames = ['read', 'write', 'readwrite'] as const;

function toConsolePermission({ permType, key, rangeEnd }: WirePermission): ConsolePermission {
  return { type: permissionTypeNames[permType] ?? 'read', range: toAccessRange({ key, rangeEnd }) };
}

/** Returns an error handler that falls back to `answer` if the server does not implement the method. */
function ifUnimplemented<T>(answer: T): (error: unknown) => T {
  return (error) => {
    if (error instanceof RpcError && error.code === Code.Unimplemented) return answer;
    throw error;
  };
}

async function fetchRolePermissions(
  access: ClusterAccess,
  role: string,
  signal: AbortSignal,
): Promise<readonly WirePermission[]> {
  const { perm } = await access.client.call(Auth.roleGet, { role }, { timeoutMs: clusterCallTimeoutMs, signal });
  return effectivePermissions(role, perm);
}

export async function handleListUsers({ access, signal }: ConsoleRequest<'users'>): Promise<ConsoleResponse<'users'>> {
  const options = { timeoutMs: clusterCallTimeoutMs, signal };
  const lists = Promise.all([
    // Servers before etcd 3.5 lack AuthStatus; for them, assume that authentication is enabled if a user is logged in.
    // If it is enabled and nobody is logged in, the two list calls below fail anyway.
    access.client.call(Auth.authStatus, {}, options).catch(ifUnimplemented({ enabled: access.user !== '' })),
    access.client.call(Auth.userList, {}, options),
    access.client.call(Auth.roleList, {}, options),
  ]);
  const [{ enabled }, userList, roleList] = await failFastWithoutLeader(access, options, lists);
  return {
    enabled,
    users: await mapWithConcurrency(userList.users, atOnce, async (name) => ({
      name,
      roles: (await access.client.call(Auth.userGet, { name }, options)).roles,
    })),
    roles: await mapWithConcurrency(roleList.roles, atOnce, async (name) => ({
      name,
      permissions: (await fetchRolePermissions(access, name, signal)).map(toConsolePermission),
    })),
  };
}

/** The end of a range; undefined when it has none. */
function endOf({ key, rangeEnd }: WireRange): Uint8Array | undefined {
  if (rangeEnd.length === 0) return keyAfter(key);
  return isUnboundedRangeEnd(rangeEnd) ? undefined : rangeEnd;
}

/**
 * Whether the granted ranges together cover the wanted one. Permissions of several roles add up.
 */
export function rangesCover(granted: readonly WireRange[], wanted: WireRange): boolean {
  const end = endOf(wanted);
  let reached = wanted.key;
  for (const range of [...granted].sort((a, b) => compareBytes(a.key, b.key))) {
    if (compareBytes(range.key, reached) > 0) return false;
    const to = endOf(range);
    if (to === undefined) return true;
    if (compareBytes(to, reached) > 0) reached = to;
    if (end !== undefined && compareBytes(reached, end) >= 0) return true;
  }
  return false;
}

const isWithin = (range: WireRange, other: WireRange): boolean => rangesCover([other], range);

export async function handleCheckPermission({
  access,
  params,
  signal,
}: ConsoleRequest<'may'>): Promise<ConsoleResponse<'may'>> {
  const name = requireStringField(params.user, 'the user');
  const wanted = parseWireRange(params.range);
  const options = { timeoutMs: clusterCallTimeoutMs, signal };
  const { roles } = await failFastWithoutLeader(access, options, access.client.call(Auth.userGet, { name }, options));
  if (roles.includes(rootRole)) return { may: true, roles: [rootRole] };
  const granted = await mapWithConcurrency(roles, atOnce, async (role) => ({
    role,
    ranges: (await fetchRolePermissions(access, role, signal)).filter(
      (p) => permissionTypeNames[p.permType] !== (params.write ? 'read' : 'write'),
    ),
  }));
  const single = granted.filter(({ ranges }) => rangesCover(ranges, wanted)).map(({ role }) => role);
  const together = rangesCover(
    granted.flatMap(({ ranges }) => ranges),
    wanted,
  );
  return { may: together, roles: single };
}

export interface UserPermissions {
  /** The name of the user with these permissions; set if a token or a client certificate identifies the user. */
  readonly user?: string;
  readonly needsLogin: boolean;
  readonly unsure?: boolean;
  readonly admin: boolean;
  readonly roots: readonly AccessRange[];
  readonly writable: readonly AccessRange[];
}

const everything: AccessRange = { start: '' };

/** Timeout for fetching the user's permissions, ms. The page shows nothing until then. */
const permissionsTimeoutMs = 2_000;

/** Each session's most recently fetched permissions, used while the cluster cannot report them. */
const cachedPermissions = new WeakMap<ClusterAccess, UserPermissions>();

/** Determines what a user may see and do. Without a quorum, the last known permissions are used. */
export async function resolveUserPermissions(access: ClusterAccess, signal: AbortSignal): Promise<UserPermissions> {
  const found = await fetchPermissions(access, signal);
  if (found.unsure === true) return { ...(cachedPermissions.get(access) ?? found), unsure: true };
  cachedPermissions.set(access, found);
  return found;
}

/** Lists the users as a probe: the error shows whether a login is required. */
async function fetchPermissions(access: ClusterAccess, signal: AbortSignal): Promise<UserPermissions> {
  const options = { timeoutMs: permissionsTimeoutMs, signal };
  const user = effectiveUserName(access);
  try {
    // With authentication enabled, only an administrator may list the users; otherwise everybody
    // may.
    const answer = access.client.call(Auth.userList, {}, options);
    // Without a leader, members block the request until it times out.
    if (await Promise.race([answer.then(() => false), isClusterLeaderless(access, options)])) return assumedPermissions;
    await answer;
    return { needsLogin: false, admin: true, roots: [everything], writable: [everything] };
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    const reason = etcdErrorName(error.status);
    if (unknownUserErrors.has(reason)) return unauthenticatedUser;
    if (reason !== 'permissionDenied' || user === '') return assumedPermissions;
  }
  return fetchUserPermissions(access, user, options).catch((error: unknown) => {
    if (!(error instanceof RpcError)) throw error;
    if (error.code === Code.DeadlineExceeded || error.code === Code.Unavailable) return assumedPermissions;
    // A certificate's common name may not be an existing user.
    if (unknownUserErrors.has(etcdErrorName(error.status))) return unauthenticatedUser;
    throw error;
  });
}

const unauthenticatedUser: UserPermissions = { needsLogin: true, admin: false, roots: [], writable: [] };
/** The etcd errors for a client that is not a known user. */
const unknownUserErrors: ReadonlySet<string> = new Set(['userEmpty', 'userNotFound', 'invalidAuthToken', 'authFailed']);

/** The permissions assumed while the cluster cannot report them. The cluster still rejects forbidden actions. */
const assumedPermissions: UserPermissions = {
  needsLogin: false,
  unsure: true,
  admin: false,
  roots: [everything],
  writable: [everything],
};

async function fetchUserPermissions(
  access: ClusterAccess,
  user: string,
  options: CallOptions & { readonly signal: AbortSignal },
): Promise<UserPermissions> {
  const { roles } = await access.client.call(Auth.userGet, { name: user }, options);
  const granted = (
    await mapWithConcurrency(roles, atOnce, (role) => fetchRolePermissions(access, role, options.signal))
  ).flat();
  const rangesFor = (other: 'read' | 'write'): readonly AccessRange[] => {
    const ranges = granted.filter((p) => permissionTypeNames[p.permType] !== other);
    return ranges
      .filter(
        (range, i) => !ranges.some((one, k) => k !== i && isWithin(range, one) && (k < i || !isWithin(one, range))),
      )
      .map(toAccessRange);
  };
  return { user, needsLogin: false, admin: false, roots: rangesFor('write'), writable: rangesFor('read') };
}
