/** Lists users, roles and their permissions, and checks what a user may do. */
import type { Permission as WirePermission } from '../../api/gen/authpb.ts';
import { Auth } from '../../api/gen/methods.ts';
import { errors, RpcError } from '../../api/status.ts';
import { clusterCallTimeoutMs } from '../access.ts';
import { parseWireRange, rangesCover, toAccessRange } from '../bytes.ts';
import { isKnownRestricted } from '../known-permissions.ts';
import type { ConsoleResponse, ConsolePermission } from '../protocol.ts';
import { type ConsoleRequest, requireStringField } from './request.ts';
import { failFastWithoutLeader } from './cluster-health.ts';
import {
  fetchRolePermissions,
  ifUnimplemented,
  permissionTypeNames,
  resolveUserPermissions,
  rootRole,
} from './permissions.ts';
import { mapWithConcurrency } from '../../bulk/map-concurrently.ts';

const atOnce = 8;

function toConsolePermission({ permType, key, rangeEnd }: WirePermission): ConsolePermission {
  return { type: permissionTypeNames[permType] ?? 'read', range: toAccessRange({ key, rangeEnd }) };
}

export async function handleListUsers({ access, signal }: ConsoleRequest<'users'>): Promise<ConsoleResponse<'users'>> {
  // The page polls this list, also after its user has lost the root role.
  await resolveUserPermissions(access, signal);
  if (isKnownRestricted(access)) throw new RpcError(errors.permissionDenied);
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
