/**
 * What each session's user may do, as last reported by the cluster. The console consults it before a call that the user
 * did not ask for, since a denied call appears in the audit log.
 */
import type { ClusterAccess } from './access.ts';
import { parseWireRange, rangesCover, type WireRange } from './bytes.ts';
import type { CurrentUserInfo } from './protocol.ts';

export interface UserPermissions extends Pick<
  CurrentUserInfo,
  'needsLogin' | 'unsure' | 'admin' | 'roots' | 'writable'
> {
  /** The name of the user with these permissions; set if a token or a client certificate identifies the user. */
  readonly user?: string;
}

export const knownPermissions = new WeakMap<ClusterAccess, UserPermissions>();

/** Whether the user is known to lack the root role. */
export function isKnownRestricted(access: ClusterAccess): boolean {
  const known = knownPermissions.get(access);
  return known !== undefined && !known.admin && !known.needsLogin;
}

export function isKnownUnreadable(access: ClusterAccess, range: WireRange): boolean {
  const known = knownPermissions.get(access);
  return known !== undefined && !rangesCover(known.roots.map(parseWireRange), range);
}

/** A key for reads that only need the response's header or error: `preferred`, unless the user may not read it. */
export function chooseReadableKey(access: ClusterAccess, preferred: Uint8Array = new Uint8Array(1)): Uint8Array {
  const [root] = knownPermissions.get(access)?.roots ?? [];
  const isUnreadable = isKnownUnreadable(access, { key: preferred, rangeEnd: new Uint8Array() });
  return isUnreadable && root !== undefined ? parseWireRange(root).key : preferred;
}
