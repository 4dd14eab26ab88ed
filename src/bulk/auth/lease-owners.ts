/**
 * Finds out whether attaching a key to a lease takes that lease from its owner. With authentication, only a user who may
 * write all keys of a lease can renew it. The cluster records no owner, so it may be any such user.
 */
import { type Permission, Permission_Type } from '../../api/gen/authpb.ts';
import { Auth, Lease } from '../../api/gen/methods.ts';
import { Code, RpcError } from '../../api/status.ts';
import { compareBytes, equalBytes, isUnboundedRangeEnd } from '../../base/bytes.ts';
import { mapWithConcurrency } from '../map-concurrently.ts';
import { type RpcCaller, toOptionalCaller } from '../txn-splitter.ts';

const callsMax = 8;

/** `locked-out`: these users could no longer renew the lease. `unknown`: the roles or the lease cannot be read. */
export type LeaseRisk =
  | { readonly kind: 'none' | 'unknown' }
  | { readonly kind: 'locked-out'; readonly users: readonly string[] };

/** A user without the root role. */
interface LimitedUser {
  readonly name: string;
  readonly writable: readonly Permission[];
}

interface AuthFacts {
  /** Empty if authentication is disabled. */
  readonly users: readonly LimitedUser[];
  /** False for etcd 3.4, which does not say whether authentication is enabled. */
  readonly isCertain: boolean;
}

function covers({ key: start, rangeEnd }: Permission, key: Uint8Array): boolean {
  if (rangeEnd.length === 0) return equalBytes(start, key);
  return compareBytes(start, key) <= 0 && (isUnboundedRangeEnd(rangeEnd) || compareBytes(key, rangeEnd) < 0);
}

const mayWrite = ({ writable }: LimitedUser, key: Uint8Array): boolean =>
  writable.some((permission) => covers(permission, key));

/** Reads the roles and each lease at most once, so use one instance for one operation. */
export class LeaseOwnerCheck {
  readonly #caller: RpcCaller;
  #facts: Promise<AuthFacts | undefined> | undefined;
  readonly #renewers = new Map<bigint, readonly LimitedUser[] | undefined>();

  constructor(caller: RpcCaller) {
    this.#caller = toOptionalCaller(caller);
  }

  async assess(lease: bigint, key: Uint8Array): Promise<LeaseRisk> {
    if (lease === 0n) return { kind: 'none' };
    const facts = await (this.#facts ??= readAuthFacts(this.#caller).catch(() => undefined));
    if (facts === undefined) return { kind: 'unknown' };
    const isExcluded = (user: LimitedUser): boolean => !mayWrite(user, key);
    if (!facts.users.some(isExcluded)) return { kind: 'none' };
    if (!this.#renewers.has(lease)) this.#renewers.set(lease, await this.#findRenewers(lease, facts.users));
    const users = this.#renewers.get(lease)?.filter(isExcluded);
    if (users?.length === 0) return { kind: 'none' };
    if (users === undefined || !facts.isCertain) return { kind: 'unknown' };
    return { kind: 'locked-out', users: users.map(({ name }) => name) };
  }

  /** Returns undefined if the lease cannot be read, or has no key that would hint at its owner. */
  async #findRenewers(ID: bigint, users: readonly LimitedUser[]): Promise<readonly LimitedUser[] | undefined> {
    const found = await this.#caller.call(Lease.leaseTimeToLive, { ID, keys: true }).catch(() => undefined);
    if (found !== undefined && found.TTL < 0) return [];
    if (found === undefined || found.keys.length === 0) return undefined;
    return users.filter((user) => found.keys.every((key) => mayWrite(user, key)));
  }
}

async function readAuthFacts(caller: RpcCaller): Promise<AuthFacts> {
  const status = await caller.call(Auth.authStatus, {}).catch((error: unknown) => {
    // etcd 3.4 lacks this call. Commands wrap its error.
    const refusal = error instanceof RpcError ? error : (error as Error).cause;
    if (refusal instanceof RpcError && refusal.code === Code.Unimplemented) return undefined;
    throw error;
  });
  if (status?.enabled === false) return { users: [], isCertain: true };
  const all = await mapWithConcurrency((await caller.call(Auth.userList, {})).users, callsMax, async (name) => ({
    name,
    roles: (await caller.call(Auth.userGet, { name })).roles,
  }));
  const limited = all.filter(({ roles }) => !roles.includes('root'));
  const grants = new Map(
    await mapWithConcurrency([...new Set(limited.flatMap(({ roles }) => roles))], callsMax, async (role) => {
      const { perm } = await caller.call(Auth.roleGet, { role });
      return [role, perm.filter(({ permType }) => permType !== Permission_Type.READ)] as const;
    }),
  );
  return {
    users: limited.map(({ name, roles }) => ({ name, writable: roles.flatMap((role) => grants.get(role) ?? []) })),
    isCertain: status !== undefined,
  };
}

/** Completes "with the same lease, …". */
export function describeLockOut(users: readonly string[]): string {
  const more = users.length > 3 ? ` and ${users.length - 3} more` : '';
  const names = users.slice(0, 3).map((name) => JSON.stringify(name));
  return `the user${users.length > 1 ? 's' : ''} ${names.join(', ')}${more} could no longer renew the lease, and all its keys would expire`;
}
