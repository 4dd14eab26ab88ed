// Tests Lessor edge cases: the exact moment of expiry, the shortest checkpointed TTL, and unknown or expired leases.
import { beforeEach, describe, expect, it } from 'vitest';
import { errors } from '../../../../src/api/status.ts';
import { type Lease, Lessor, type LessorOptions } from '../../../../src/server/lease/lessor.ts';
import { ModelBackend } from '../mvcc/model-backend.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

let clock: FakeClock;
let backend: ModelBackend;
let store: Lessor;
const open = (options: Partial<LessorOptions> = {}): Lessor => new Lessor({ clock, backend, minTtl: 2, ...options });
const listed = (): readonly bigint[] => {
  let leases: readonly Lease[] = [];
  store.list((all) => (leases = all));
  while (clock.step());
  return leases.map((l) => l.id);
};

beforeEach(() => {
  clock = new FakeClock();
  backend = new ModelBackend();
  store = open();
});

it('a non-primary Lessor reports leases as never expiring and calls waiters immediately', () => {
  store.grant(1n, 10);
  clock.now = 1e9;
  // The remaining TTL is Go's maximum duration, in seconds.
  expect([store.remaining(1n), store.isEnded(1n), store.renew(1n), store.isPrimary]).toEqual([
    9_223_372_036,
    false,
    undefined,
    false,
  ]);
  let settled = 0;
  store.whenRevokedOrDemoted(1n, () => settled++);
  expect(settled).toBe(1);
  store.promote(0);
  expect([store.isPrimary, store.remaining(1n)]).toEqual([true, 10]);
  store.demote();
  expect([store.isPrimary, store.remaining(1n)]).toEqual([false, 9_223_372_036]);
});

it('Lessor.remaining truncates to whole seconds towards zero', () => {
  store.promote(0);
  store.grant(1n, 10);
  const left = [0, 1, 1000, 9001, 10_000, 10_999, 11_000].map((ms) => ((clock.now = ms), store.remaining(1n)));
  expect(left).toEqual([10, 9, 9, 0, 0, 0, -1]);
  expect(Object.is(store.remaining(2n), undefined)).toBe(true);
});

it('Lessor does not revoke, renew, checkpoint or expire an unknown lease', () => {
  store.promote(0);
  let settled = 0;
  store.whenRevokedOrDemoted(7n, () => settled++);
  expect([
    store.revoke(7n),
    store.checkpoint(7n, 5),
    store.renew(7n),
    store.isEnded(7n),
    store.has(7n),
    store.lookup(7n),
    settled,
  ]).toEqual([errors.leaseNotFound, undefined, undefined, false, false, undefined, 1]);
  expect([store.count, [...store.ids()], backend.entries('lease')]).toEqual([0, [], []]);
});

it('Lessor notifies all waiters of a revoked lease once, in order', () => {
  store.promote(0);
  store.grant(1n, 10);
  const reported: number[] = [];
  for (let i = 0; i < 3; i++) store.whenRevokedOrDemoted(1n, () => reported.push(i));
  store.revoke(1n);
  store.grant(1n, 10);
  store.revoke(1n);
  store.demote();
  expect(reported).toEqual([0, 1, 2]);
});

it('Lessor lists leases by expiry, with renewed leases last among equals', () => {
  store.promote(0);
  for (const [id, ttl] of [
    [1n, 30],
    [2n, 10],
    [3n, 20],
    [4n, 10],
  ] as const)
    store.grant(id, ttl);
  expect(listed()).toEqual([2n, 4n, 3n, 1n]);
  store.renew(2n);
  expect(listed()).toEqual([4n, 2n, 3n, 1n]);
});

describe('lease expiry', () => {
  it('is reported exactly at the deadline, which a renewal postpones', () => {
    store.promote(0);
    store.grant(1n, 10);
    store.grant(2n, 10);
    clock.now = 4000;
    store.renew(1n);
    clock.now = 9999;
    expect([store.due(9), store.isEnded(2n)]).toEqual([[], false]);
    clock.now = 10_000;
    expect([store.isEnded(1n), store.isEnded(2n), store.renew(2n), store.due(0), store.due(9)]).toEqual([
      false,
      true,
      undefined,
      [],
      [2n],
    ]);
    clock.now = 12_999;
    expect(store.due(9)).toEqual([]);
    clock.now = 13_000;
    expect(store.due(9)).toEqual([2n]);
    clock.now = 14_000;
    expect(store.due(9)).toEqual([1n]);
  });

  it('is reset when the lessor is demoted and promoted again', () => {
    store.promote(0);
    store.grant(1n, 10);
    clock.now = 10_000;
    expect(store.due(9)).toEqual([1n]);
    store.demote();
    store.promote(500);
    expect([store.remaining(1n), store.isEnded(1n), store.due(9)]).toEqual([10, false, []]);
    clock.now = 20_500;
    expect(store.due(9)).toEqual([1n]);
  });
});

describe('lease checkpoints', () => {
  beforeEach(() => {
    store = open({ checkpointIntervalMs: 300_000 });
    store.promote(0);
  });

  it('are due only for leases with a TTL above the checkpoint interval', () => {
    store.grant(1n, 300);
    store.grant(2n, 301);
    clock.now = 299_999;
    expect(store.checkpointsDue(9)).toEqual([]);
    clock.now = 300_000;
    expect(store.checkpointsDue(9)).toEqual([{ id: 2n, remainingTtl: 1 }]);
  });

  it('skip leases that were just renewed, were revoked or have expired', () => {
    for (const id of [1n, 2n, 3n, 4n, 5n]) store.grant(id, 301);
    clock.now = 299_000;
    store.renew(2n);
    store.revoke(4n);
    clock.now = 300_000;
    store.renew(1n);
    clock.now = 301_000;
    store.renew(5n);
    // The remaining TTL is rounded up.
    expect(store.checkpointsDue(9)).toEqual([
      { id: 1n, remainingTtl: 300 },
      { id: 2n, remainingTtl: 299 },
    ]);
    clock.now = 601_000;
    expect(store.checkpointsDue(9)).toEqual([]);
  });

  it('shorten the TTL after a leader change until they are cleared', () => {
    store.grant(1n, 1000);
    store.checkpoint(1n, 400);
    store.demote();
    store.promote(0);
    expect([store.remaining(1n), store.lookup(1n)?.remainingTtl]).toEqual([400, 400]);
    store.checkpoint(1n, 0);
    store.demote();
    store.promote(0);
    expect(store.remaining(1n)).toBe(1000);
  });

  it('are disabled when no interval is set', () => {
    store = open();
    store.promote(0);
    store.grant(1n, 1e6);
    clock.now = 9e8;
    expect(store.checkpointsDue(9)).toEqual([]);
  });
});

it('Lessor raises stored TTLs to the minimum TTL when it loads leases', () => {
  store.grant(1n, 5);
  const again = open({ minTtl: 8 });
  expect([again.lookup(1n)?.ttl, store.lookup(1n)?.ttl]).toEqual([8, 5]);
});
