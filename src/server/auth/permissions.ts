/**
 * The ranges that a user's roles allow to read and to write. Adjacent grants are merged: a request
 * over several of them is allowed if there is no gap.
 */
import { Permission_Type, type Permission } from '../../api/gen/authpb.ts';
import { latin1ToBytes, bytesToLatin1 } from '../../base/bytes.ts';
import { KeyRangeSet, toStoreKeyRange } from '../../store/key-ranges.ts';
import { PermissionIntervalTree } from './permission-interval-tree.ts';

/** Sorts after every key, since keys are latin1 here. */
const endOfKeys = '\uffff';

export class UserPermissions {
  readonly #read = new KeyRangeSet();
  readonly #write = new KeyRangeSet();
  readonly #grants: readonly Permission[];
  /** Built lazily, at the first request for an empty range. */
  #readTree: PermissionIntervalTree | undefined;
  #writeTree: PermissionIntervalTree | undefined;

  /** @param grants  the permissions of the user's roles, role by role, each in stored order */
  constructor(grants: Iterable<Permission>) {
    this.#grants = [...grants];
    for (const grant of this.#grants) {
      const { start, end } = grantInterval(grant);
      if (grantsAccess(grant, false)) this.#read.add(start, end);
      if (grantsAccess(grant, true)) this.#write.add(start, end);
    }
  }

  allows(key: Uint8Array, rangeEnd: Uint8Array, write: boolean): boolean {
    const { start, end } = interval(key, rangeEnd);
    if (start < end) return (write ? this.#write : this.#read).covers(start, end);
    const tree = write ? (this.#writeTree ??= this.#tree(true)) : (this.#readTree ??= this.#tree(false));
    return tree.covers(start, end);
  }

  /** Given an allowed key, returns the first later key that is not allowed; undefined if all later keys are allowed. */
  allowedUpTo(key: Uint8Array, write: boolean): Uint8Array | undefined {
    const end = (write ? this.#write : this.#read).endAt(bytesToLatin1(key));
    return end === undefined || end === endOfKeys ? undefined : latin1ToBytes(end);
  }

  #tree(write: boolean): PermissionIntervalTree {
    const tree = new PermissionIntervalTree();
    for (const grant of this.#grants) {
      if (!grantsAccess(grant, write)) continue;
      const { start, end } = grantInterval(grant);
      tree.add(start, end);
    }
    return tree;
  }
}

function grantsAccess({ permType }: Permission, write: boolean): boolean {
  return permType === Permission_Type.READWRITE || permType === (write ? Permission_Type.WRITE : Permission_Type.READ);
}

/** Whether a permission is valid: a single key, or a range that contains at least its first key. */
export function isValidPermissionRange(p: Permission): boolean {
  if (p.key.length === 0) return false;
  const { start, end } = interval(p.key, p.rangeEnd);
  return start < end;
}

/**
 * etcd 3.4 and older stored grants with an empty key. Every etcd sorts that key after all others, so such a grant covers
 * nothing. It still takes its place in the interval tree.
 */
function grantInterval({ key, rangeEnd }: Permission): { start: string; end: string } {
  const range = interval(key, rangeEnd);
  return key.length === 0 ? { start: endOfKeys, end: range.end } : range;
}

/** Interprets `range_end` as the store does, for grants, checks and reads alike. */
function interval(key: Uint8Array, rangeEnd: Uint8Array): { start: string; end: string } {
  const range = toStoreKeyRange(key, rangeEnd);
  const start = bytesToLatin1(range.key);
  return {
    start,
    end: range.end === undefined ? start + '\0' : range.end.length === 0 ? endOfKeys : bytesToLatin1(range.end),
  };
}
