// Tests listing leases as a non-admin user. Each lease needs a permission check, and the checks run in time slices.
import { expect, it } from 'vitest';
import { errors, type Status } from '../../../../src/api/status.ts';
import type { ServiceContext } from '../../../../src/server/services/context.ts';
import { LeaseListResponder } from '../../../../src/server/services/lease-list.ts';

const user = { username: 'ann', revision: 1 };

/** @param hidden  the ID of the lease with a key that the user may not read */
function listsOf(
  leases: number,
  hidden: number,
): { lists: LeaseListResponder; turn: () => boolean; checksOfTurns: number[] } {
  const ids = Array.from({ length: leases }, (_, i) => BigInt(i + 1));
  const deferred: (() => void)[] = [];
  const checksOfTurns = [0];
  let now = 0;
  const clock = { mono: () => now, defer: (fn: () => void) => deferred.push(fn) };
  const auth = {
    enabled: true,
    checkAdmin: (info: unknown) => (info === user ? errors.permissionDenied : undefined),
    findForbiddenLeaseKey: () => undefined,
    checkLease(_info: unknown, id: bigint, write: boolean) {
      // Listing must not require write permission.
      if (write) return errors.authNotEnabled;
      // Each check takes 10 µs of fake time.
      now += 0.01;
      checksOfTurns.push((checksOfTurns.pop() as number) + 1);
      return id === BigInt(hidden) ? errors.permissionDenied : undefined;
    },
  };
  const lessor = { ids: () => ids, list: (done: (leases: unknown) => void) => done(ids.map((id) => ({ id }))) };
  const context = {
    member: { clock, auth, lessor, kv: { currentRev: 1 } },
    header: () => Buffer.alloc(2),
    recheckAuth: () => undefined,
  };
  const turn = (): boolean => {
    checksOfTurns.push(0);
    for (const fn of deferred.splice(0)) fn();
    return deferred.length > 0;
  };
  return { lists: new LeaseListResponder(context as unknown as ServiceContext), turn, checksOfTurns };
}

it.each([
  ['all are permitted', 0],
  ['one is denied', 4000],
])('LeaseListResponder checks permissions of 50,000 leases in short slices when %s', (_name, hidden) => {
  const { lists, turn, checksOfTurns } = listsOf(50_000, hidden);
  const answers: (Status | number)[] = [];
  const call = {
    cancelled: false,
    fail: (status: Status) => answers.push(status),
    replyEncoded: (parts: readonly Uint8Array[]) => answers.push(parts.reduce((sum, part) => sum + part.length, 0)),
  };
  lists.answer(call as never, user as never);
  while (turn());
  expect(Math.max(...checksOfTurns) * 0.01).toBeLessThan(5);
  expect(checksOfTurns.reduce((sum, n) => sum + n)).toBe(hidden === 0 ? 50_000 : hidden);
  expect(answers).toEqual([hidden === 0 ? expect.any(Number) : errors.permissionDenied]);
});

it('LeaseListResponder stops checking permissions when the call is cancelled', () => {
  const { lists, turn, checksOfTurns } = listsOf(50_000, 0);
  const call = { cancelled: false, fail: expect.unreachable, replyEncoded: expect.unreachable };
  lists.answer(call as never, user as never);
  call.cancelled = true;
  while (turn());
  expect(checksOfTurns.reduce((sum, n) => sum + n)).toBeLessThan(1000);
});
