import { Lease } from '../../api/gen/methods.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { pluralizeCount } from '../../base/text/plural.ts';
import { describeLockOut, LeaseOwnerCheck } from '../../bulk/auth/lease-owners.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { writeWarning } from '../process/output.ts';
import { ConflictingKeys } from './apply-plan.ts';

/** Keeps `copy` and `rename` from taking a lease from its owner. */
export class LeaseProtection {
  /** The leases that copies must not share, with their remaining seconds. */
  readonly replaced = new Map<bigint, number>();
  readonly #inv: CommandInvocation;
  readonly #isMove: boolean;
  readonly #check: LeaseOwnerCheck;
  readonly #unmovable = new ConflictingKeys();
  readonly #lockedOut = new Set<string>();
  #isUnknown = false;

  constructor(inv: CommandInvocation, isMove: boolean) {
    this.#inv = inv;
    this.#isMove = isMove;
    this.#check = new LeaseOwnerCheck(inv, inv.namespace);
  }

  readonly examine = async ({ lease, key: present }: KeyValue, key: Uint8Array): Promise<void> => {
    const risk = await this.#check.assess(lease, key, present);
    this.#isUnknown ||= risk.kind === 'unknown';
    if (risk.kind !== 'locked-out') return;
    for (const user of risk.users) this.#lockedOut.add(user);
    if (this.#isMove) this.#unmovable.add(present);
    else if (!this.replaced.has(lease))
      this.replaced.set(lease, (await this.#inv.call(Lease.leaseTimeToLive, { ID: lease })).TTL);
  };

  /** Yields the changes of a plan, and then reports what `examine` has found. @throws CommandError for a move */
  async *reportAfter<T>(changes: AsyncIterable<T>): AsyncGenerator<T, void> {
    yield* changes;
    const harm = describeLockOut([...this.#lockedOut]);
    if (this.#unmovable.count > 0) {
      this.#unmovable.list();
      throw new CommandError(
        ExitCode.Error,
        `cannot move ${pluralizeCount(this.#unmovable.count, 'key')} with a lease: without write permission for the new name, ${harm}. Grant that permission, or pass --share-lease. Nothing was written`,
        { reason: 'conflictingLeases' },
      );
    }
    if (this.replaced.size > 0)
      writeWarning(
        `the copies get ${pluralizeCount(this.replaced.size, 'new lease')} with the remaining TTL, which nobody renews. With --share-lease they keep the lease of their original, but ${harm}`,
      );
    if (this.#isUnknown)
      writeWarning(
        'the new keys keep the lease of their original. Its owner can renew it only with write permission for them, which could not be checked. --share-lease omits this warning',
      );
  }
}
