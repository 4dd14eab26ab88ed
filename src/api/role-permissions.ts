import type { Permission } from './gen/authpb.ts';

/**
 * The permissions in a RoleGet response that grant something. etcd 3.4 and older stored permissions with an empty key,
 * which have no effect. Only for the role root does that key mean all keys.
 */
export function effectivePermissions(role: string, permissions: readonly Permission[]): readonly Permission[] {
  return role === 'root' ? permissions : permissions.filter(({ key }) => key.length > 0);
}
