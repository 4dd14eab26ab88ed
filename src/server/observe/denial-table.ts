/** Keeps the latest calls that failed with "permission denied", since that error names neither the user nor the key. */
import { KV, type MethodDef } from '../../api/gen/methods.ts';
import { type DeniedCall, Usage } from '../../api/gen/tsetcdpb.ts';
import { bytesToLatin1, latin1ToBytes, prefixEnd } from '../../base/bytes.ts';
import type { Clock } from '../../base/clock.ts';
import type { AuthStore } from '../auth/auth-store.ts';
import type { MissingPermission } from '../auth/missing-permissions.ts';

const keptMs = 3_600_000;
const rowsMax = 100;
/** Longer keys and names are truncated, which keeps the table below 100 KB. */
const keyBytesMax = 256;
const nameCharsMax = 120;

/** Keys are in latin1. They are empty if the call needs the root role. */
interface Denial {
  readonly user: string;
  readonly method: string;
  readonly key: string;
  readonly rangeEnd: string;
  readonly write: boolean;
}

export class DenialTable {
  readonly #clock: Pick<Clock, 'mono'>;
  /** Oldest first. */
  readonly #rows = new Map<string, Denial & { readonly count: number; readonly atMs: number }>();

  constructor(clock: Pick<Clock, 'mono'>) {
    this.#clock = clock;
  }

  /** @param missing  empty if the call needs the root role */
  record(user: string, method: Pick<MethodDef, 'name' | 'path'>, missing: readonly MissingPermission[]): void {
    const caller = { user: truncateName(user), method: method.name };
    const denials = missing.map((one) => ({ ...caller, ...truncateRange(one), write: one.write }));
    if (denials.length === 0) denials.push({ ...caller, key: '', rangeEnd: '', write: false });
    const atMs = this.#clock.mono();
    this.#expire(atMs);
    for (const [id, denial] of new Map(denials.map((one) => [JSON.stringify(one), one]))) {
      if (isProbe(method, denial)) continue;
      const count = (this.#rows.get(id)?.count ?? 0) + 1;
      this.#rows.delete(id);
      this.#rows.set(id, { ...denial, count, atMs });
    }
    for (const id of this.#rows.keys()) {
      if (this.#rows.size <= rowsMax) break;
      this.#rows.delete(id);
    }
  }

  /** The denials of the last hour, newest first, with what their users may do now. */
  report(auth: AuthStore): DeniedCall[] {
    const nowMs = this.#clock.mono();
    this.#expire(nowMs);
    if (!auth.enabled || this.#rows.size === 0) return [];
    const roles = auth.findOwnRoles(new Set([...this.#rows.values()].map(({ user }) => user)));
    return [...this.#rows.values()].reverse().map(({ atMs, ...row }) => {
      const [key, rangeEnd] = [latin1ToBytes(row.key), latin1ToBytes(row.rangeEnd)];
      const info = { username: row.user, revision: auth.revision };
      const may = (write: boolean): boolean =>
        (key.length === 0 ? auth.checkAdmin(info) : auth.checkRange(info, key, rangeEnd, write)) === undefined;
      const { name = '', isNew = true } = roles.get(row.user) ?? {};
      return {
        ...row,
        key,
        rangeEnd,
        ageMs: Math.round(nowMs - atMs),
        mayRead: may(false),
        mayWrite: may(true),
        role: isNew ? '' : truncateName(name),
        newRole: isNew ? truncateName(name) : '',
        otherUsers: [],
        roleUserCount: isNew ? 0 : 1,
        userExists: roles.has(row.user),
        nameTruncated: Math.max(row.user.length, name.length) > nameCharsMax,
      };
    });
  }

  #expire(nowMs: number): void {
    for (const [id, { atMs }] of this.#rows) {
      if (nowMs - atMs < keptMs) return;
      this.#rows.delete(id);
    }
  }
}

/** `endpoint health` reads the key `health`, and the console asks for this report. Both expect a denial. */
const isProbe = ({ path }: Pick<MethodDef, 'path'>, { key, rangeEnd }: Denial): boolean =>
  path === Usage.report.path || (path === KV.range.path && key === 'health' && rangeEnd === '');

const truncateName = (name: string): string => (name.length > nameCharsMax ? `${name.slice(0, nameCharsMax)}…` : name);

/** A range of truncated keys that includes the given one. */
function truncateRange({ key, rangeEnd }: MissingPermission): Pick<Denial, 'key' | 'rangeEnd'> {
  const last = rangeEnd.length === 0 ? key : rangeEnd;
  const end = last.length > keyBytesMax ? prefixEnd(last.subarray(0, keyBytesMax)) : rangeEnd;
  return { key: bytesToLatin1(key.subarray(0, keyBytesMax)), rangeEnd: bytesToLatin1(end) };
}
