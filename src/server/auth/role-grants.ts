/** A role's permissions in stored order, and the keys that they cover. A change updates both in place. */
import { Permission_Type, type Permission } from '../../api/gen/authpb.ts';
import { bytesToLatin1, compareBytes, equalBytes } from '../../base/bytes.ts';
import { pdqsort } from '../../base/pdqsort.ts';
import { KeyRangeSet, toStoreKeyRange } from '../../store/key-ranges.ts';

/** Sorts after every key, since keys are latin1 here. */
export const endOfKeys = '\uffff';
/** From this length on, pdqsort only moves the last element of an otherwise sorted list, to just behind its equals. */
const insertedGrantsMin = 50;

type RequestedRange = Pick<Permission, 'key' | 'rangeEnd'>;

/** The keys `[start, end)`, as latin1 strings. */
interface Interval {
  readonly start: string;
  readonly end: string;
}

export type Grant = Readonly<Permission> & Interval;

export class RoleGrants {
  readonly #list: Grant[];
  readonly #read = new KeyRangeSet();
  readonly #write = new KeyRangeSet();

  /** @param permissions  must be sorted by key, as stored roles are, unless the grants are never changed */
  constructor(permissions: readonly Permission[]) {
    this.#list = permissions.map(toGrant);
    for (const grant of this.#list) this.#cover(grant);
  }

  get list(): readonly Grant[] {
    return this.#list;
  }

  /** The keys that may be written, or else read. */
  keys(write: boolean): Pick<KeyRangeSet, 'endAt'> {
    return write ? this.#write : this.#read;
  }

  /** Whether a grant for exactly this range allows reading. */
  hasReadGrant(range: RequestedRange): boolean {
    return this.#list.slice(...this.#findKey(range.key)).some((g) => isSameRange(g, range) && grantsAccess(g, false));
  }

  /** Adds a permission, or replaces the one for the same range. Keeps its buffers. */
  grant(permission: Permission): void {
    const list = this.#list;
    const grant = toGrant(permission);
    const [from, to] = this.#findKey(grant.key);
    // etcd looks only at the role's first permission with this start key. If the same range is granted again and is not
    // that first permission, etcd adds a duplicate, and tsetcd must do the same.
    const first = list[from];
    if (first !== undefined && isSameRange(first, grant)) {
      list[from] = grant;
      if (first.permType !== grant.permType) this.#recompute(grant);
      return;
    }
    // Ranges with the same key must end up in the same order as with etcd's sort, so that roles are identical on all
    // members.
    if (list.length >= insertedGrantsMin) list.splice(to, 0, grant);
    else {
      list.push(grant);
      pdqsort(list, (a, b) => compareBytes(a.key, b.key) < 0);
    }
    this.#cover(grant);
  }

  /** Removes the permissions for exactly this range. @returns whether there were any */
  revoke(range: RequestedRange): boolean {
    const [from, to] = this.#findKey(range.key);
    const count = this.#list.length;
    for (let at = to - 1; at >= from; at--) if (isSameRange(this.#list[at] as Grant, range)) this.#list.splice(at, 1);
    if (this.#list.length === count) return false;
    this.#recompute(grantInterval(range));
    return true;
  }

  /** The positions `[from, to)` of the grants that start at this key. */
  #findKey(key: Uint8Array): [number, number] {
    const countBefore = (order: number): number => {
      let [lo, hi] = [0, this.#list.length];
      while (lo < hi) {
        const mid = (lo + hi) >>> 1;
        if (compareBytes((this.#list[mid] as Grant).key, key) < order) lo = mid + 1;
        else hi = mid;
      }
      return lo;
    };
    return [countBefore(0), countBefore(1)];
  }

  #cover(grant: Grant): void {
    if (grantsAccess(grant, false)) this.#read.add(grant.start, grant.end);
    if (grantsAccess(grant, true)) this.#write.add(grant.start, grant.end);
  }

  /** Derives the access to these keys anew, from the grants that overlap them. */
  #recompute({ start, end }: Interval): void {
    this.#read.delete(start, end);
    this.#write.delete(start, end);
    for (const grant of this.#list) {
      if (grant.end <= start || grant.key.length === 0) continue;
      if (grant.start >= end) return;
      this.#cover(grant);
    }
  }
}

export function grantsAccess({ permType }: Pick<Permission, 'permType'>, write: boolean): boolean {
  return permType === Permission_Type.READWRITE || permType === (write ? Permission_Type.WRITE : Permission_Type.READ);
}

/** Interprets `range_end` as the store does, for grants, checks and reads alike. */
export function toInterval(key: Uint8Array, rangeEnd: Uint8Array): Interval {
  const range = toStoreKeyRange(key, rangeEnd);
  const start = bytesToLatin1(range.key);
  return {
    start,
    end: range.end === undefined ? start + '\0' : range.end.length === 0 ? endOfKeys : bytesToLatin1(range.end),
  };
}

/**
 * etcd 3.4 and older stored grants with an empty key. Every etcd sorts that key after all others, so such a grant covers
 * nothing. It still takes its place in the interval tree.
 */
function grantInterval({ key, rangeEnd }: RequestedRange): Interval {
  const interval = toInterval(key, rangeEnd);
  return key.length === 0 ? { start: endOfKeys, end: interval.end } : interval;
}

function toGrant(permission: Permission): Grant {
  const { permType, key, rangeEnd } = permission;
  const { start, end } = grantInterval(permission);
  return { permType, key, rangeEnd, start, end };
}

function isSameRange(a: RequestedRange, b: RequestedRange): boolean {
  return equalBytes(a.key, b.key) && equalBytes(a.rangeEnd, b.rangeEnd);
}
