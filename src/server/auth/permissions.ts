/**
 * The ranges that a user's roles allow to read and to write. Adjacent grants are merged: a request
 * over several of them is allowed if there is no gap.
 */
import type { Permission } from '../../api/gen/authpb.ts';
import { latin1ToBytes, bytesToLatin1 } from '../../base/bytes.ts';
import { PermissionIntervalTree } from './permission-interval-tree.ts';
import { endOfKeys, grantsAccess, RoleGrants, toInterval } from './role-grants.ts';

/**
 * Roles of up to this many grants are merged for each user, so that a check takes one search however many there are.
 * Larger roles are searched in place, so that a change of one costs nothing for each of its users.
 */
const mergedGrantsMax = 16;

/** Valid until one of the roles changes. */
export class UserPermissions {
  readonly #roles: readonly RoleGrants[];
  readonly #searched: readonly RoleGrants[];
  /** Built lazily, at the first request for an empty range. */
  #readTree: PermissionIntervalTree | undefined;
  #writeTree: PermissionIntervalTree | undefined;

  /** @param roles  in the user's stored order */
  constructor(roles: readonly RoleGrants[]) {
    this.#roles = roles;
    const { small = [], large = [] } = Object.groupBy(roles, ({ list }) =>
      list.length <= mergedGrantsMax ? 'small' : 'large',
    );
    this.#searched = small.length < 2 ? roles : [new RoleGrants(small.flatMap(({ list }) => list)), ...large];
  }

  allows(key: Uint8Array, rangeEnd: Uint8Array, write: boolean): boolean {
    const { start, end } = toInterval(key, rangeEnd);
    if (start < end) return this.#findGap(start, end, write) >= end;
    const tree = write ? (this.#writeTree ??= this.#tree(true)) : (this.#readTree ??= this.#tree(false));
    return tree.covers(start, end);
  }

  /** Given an allowed key, returns the first later key that is not allowed; undefined if all later keys are allowed. */
  allowedUpTo(key: Uint8Array, write: boolean): Uint8Array | undefined {
    const start = bytesToLatin1(key);
    const gap = this.#findGap(start, endOfKeys, write);
    return gap === start || gap === endOfKeys ? undefined : latin1ToBytes(gap);
  }

  /** The first key from `start` on that is not allowed. The search stops once it has reached `end`. */
  #findGap(start: string, end: string, write: boolean): string {
    for (let at = start; ;) {
      const before = at;
      for (const role of this.#searched) {
        at = role.keys(write).endAt(at) ?? at;
        if (at >= end) return at;
      }
      if (at === before) return at;
    }
  }

  #tree(write: boolean): PermissionIntervalTree {
    const tree = new PermissionIntervalTree();
    for (const { list } of this.#roles)
      for (const grant of list) if (grantsAccess(grant, write)) tree.add(grant.start, grant.end);
    return tree;
  }
}

/** Whether a permission is valid: a single key, or a range that contains at least its first key. */
export function isValidPermissionRange(p: Permission): boolean {
  if (p.key.length === 0) return false;
  const { start, end } = toInterval(p.key, p.rangeEnd);
  return start < end;
}
