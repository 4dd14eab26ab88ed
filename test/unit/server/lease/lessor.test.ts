// Tests the Lessor of a single member against the lease guarantees in docs/internals/rules.md (G-L-1, G-L-2, G-L-4,
// G-L-7 and G-L-9).
import { describe, expect, it } from 'vitest';
import { Lease as StoredLease } from '../../../../src/api/gen/leasepb.ts';
import { errors } from '../../../../src/api/status.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import {
  Lessor,
  leaseTtlMax,
  minLeaseTtl,
  type LessorOptions,
  type Lease,
} from '../../../../src/server/lease/lessor.ts';
import { ModelBackend } from '../mvcc/model-backend.ts';

class Bench {
  now = 5000;
  /** The callbacks deferred to later event loop turns. */
  readonly later: (() => void)[] = [];
  /** How far each clock read advances the time. */
  msPerRead = 0;
  readonly clock = { mono: () => (this.now += this.msPerRead), defer: (fn: () => void) => void this.later.push(fn) };
  readonly backend: ModelBackend;
  readonly store: Lessor;

  constructor(options: Partial<LessorOptions> & { backend?: ModelBackend; follower?: boolean } = {}) {
    this.backend = options.backend ?? new ModelBackend();
    this.store = new Lessor({ clock: this.clock, minTtl: 2, ...options, backend: this.backend });
    if (options.follower !== true) this.store.promote(0);
  }

  pass(seconds: number): void {
    this.now += seconds * 1000;
  }

  /** Lists the leases synchronously, which works only if there are few. */
  list(): readonly Lease[] {
    let listed: readonly Lease[] | undefined;
    this.store.list((leases) => (listed = leases));
    if (listed === undefined) throw new Error('the list took more than one turn');
    return listed;
  }

  /**
   * Runs the deferred callbacks until none is left, and returns their number. The clock runs so fast that each callback
   * yields after one step of work.
   */
  turns(between: (turn: number) => void = () => undefined): number {
    let turns = 0;
    for (let next = this.later.shift(); next !== undefined; next = this.later.shift()) {
      this.msPerRead = 3;
      next();
      this.msPerRead = 0;
      between(turns++);
    }
    return turns;
  }
}

describe('lease grants', () => {
  it('are validated for ID, TTL and duplicates in the same order as in etcd', () => {
    const { store } = new Bench();
    expect(store.grant(0n, 60).error).toBe(errors.leaseNotFound);
    expect(store.grant(1n, 60).lease).toMatchObject({ id: 1n, ttl: 60, remainingTtl: 0 });
    expect(store.grant(1n, leaseTtlMax + 1).error).toBe(errors.leaseTTLTooLarge);
    expect(store.grant(1n, 60).error).toBe(errors.leaseExist);
    expect(store.grant(2n, -7).lease?.ttl).toBe(2);
    expect(store.grant(3n, leaseTtlMax).lease?.ttl).toBe(leaseTtlMax);
  });

  it('survive a restart with negative and extreme IDs', () => {
    const min = -(2n ** 63n);
    const max = 2n ** 63n - 1n;
    const first = new Bench();
    for (const id of [-1n, min, max, 1n]) first.store.grant(id, 60);
    const again = new Bench({ backend: first.backend });
    expect(again.store.count).toBe(4);
    for (const id of [-1n, min, max, 1n]) expect(again.store.has(id)).toBe(true);
    expect(again.store.revoke(min)).toBeUndefined();
    expect(first.backend.entries('lease').map(([key]) => Buffer.from(key).toString('hex'))).toEqual([
      '0000000000000001',
      '7fffffffffffffff',
      'ffffffffffffffff',
    ]);
    expect(StoredLease.decode(first.backend.entries('lease')[2]?.[1] ?? Buffer.alloc(0))).toEqual({
      ID: -1n,
      TTL: 60,
      RemainingTTL: 0,
    });
  });

  it('have a minimum TTL derived from the election timeout', () => {
    expect(minLeaseTtl(1000, 100)).toBe(2);
    expect(minLeaseTtl(5000, 500)).toBe(8);
    expect(minLeaseTtl(100, 20)).toBe(1);
  });
});

describe('lease expiry', () => {
  it('occurs exactly when the TTL has elapsed', () => {
    const b = new Bench();
    b.store.grant(1n, 10);
    b.pass(9.999);
    expect(b.store.due(10)).toEqual([]);
    b.pass(0.001);
    expect(b.store.isEnded(1n)).toBe(true);
    expect(b.store.due(10)).toEqual([1n]);
  });

  it('is postponed by renewals', () => {
    const b = new Bench();
    b.store.grant(1n, 10);
    for (let i = 0; i < 5; i++) {
      b.pass(8);
      expect(b.store.due(10)).toEqual([]);
      expect(b.store.renew(1n)).toBe(10);
      expect(b.store.remaining(1n)).toBe(10);
    }
    b.pass(10);
    expect(b.store.renew(1n)).toBeUndefined();
    expect(b.store.due(10)).toEqual([1n]);
  });

  it('is reported again every 3 seconds until the lease is revoked', () => {
    const b = new Bench();
    b.store.grant(1n, 10);
    b.pass(10);
    expect(b.store.due(10)).toEqual([1n]);
    b.pass(2.9);
    expect(b.store.due(10)).toEqual([]);
    b.pass(0.1);
    expect(b.store.due(10)).toEqual([1n]);
    b.store.revoke(1n);
    b.pass(10);
    expect(b.store.due(10)).toEqual([]);
  });

  it('is reported oldest first, up to the requested number of leases', () => {
    const b = new Bench();
    for (let i = 20; i > 0; i--) b.store.grant(BigInt(i), 10 + i);
    b.pass(100);
    expect(b.store.due(3)).toEqual([1n, 2n, 3n]);
    expect(b.store.due(100)).toHaveLength(17);
    expect(b.store.due(100)).toEqual([]);
  });

  it('occurs only on the leader', () => {
    const b = new Bench({ follower: true });
    b.store.grant(1n, 10);
    b.pass(1000);
    expect(b.store.due(10)).toEqual([]);
    expect(b.store.renew(1n)).toBeUndefined();
    expect(b.store.isEnded(1n)).toBe(false);
    b.store.promote(1000);
    b.pass(10.9);
    expect(b.store.due(10)).toEqual([]);
    b.pass(0.1);
    expect(b.store.due(10)).toEqual([1n]);
    b.store.demote();
    b.pass(100);
    expect(b.store.due(10)).toEqual([]);
  });

  it('matches a reference model under random grants, renewals and revokes', () => {
    const random = new SeededRandom(5);
    const b = new Bench();
    const ends = new Map<bigint, number>();
    for (let i = 0; i < 5_000; i++) {
      const id = BigInt(random.u32() % 200) + 1n;
      const kind = random.u32() % 10;
      if (kind < 3 && !ends.has(id)) {
        const ttl = 2 + (random.u32() % 30);
        b.store.grant(id, ttl);
        ends.set(id, b.now + ttl * 1000);
      } else if (kind < 6) {
        const ttl = b.store.renew(id);
        const end = ends.get(id);
        expect(ttl === undefined).toBe(end === undefined || end <= b.now);
        if (ttl !== undefined) ends.set(id, b.now + ttl * 1000);
      } else if (kind < 7) {
        expect(b.store.revoke(id) === undefined).toBe(ends.delete(id));
      } else {
        b.now += random.u32() % 700;
        for (const due of b.store.due(1000)) {
          expect(ends.get(due)).toBeLessThanOrEqual(b.now);
          b.store.revoke(due);
          ends.delete(due);
        }
        expect([...ends.values()].filter((end) => end <= b.now)).toEqual([]);
      }
    }
    expect(b.list().map((l) => l.id)).toHaveLength(ends.size);
    const listed = b.list().map((l) => ends.get(l.id) ?? 0);
    expect(listed).toEqual([...listed].sort((x, y) => x - y));
  });
});

describe('listing 20,000 leases', () => {
  it('yields to the event loop and returns the leases present at the start, by expiry', () => {
    const b = new Bench();
    const random = new SeededRandom(11);
    const wanted: [number, bigint][] = [];
    const count = 20_000;
    for (let i = 1; i <= count; i++) {
      const ttl = 1000 + (i % 3 === 0 ? random.u32() % 1000 : i >> 8);
      b.store.grant(BigInt(i), ttl);
      wanted.push([ttl, BigInt(i)]);
    }
    let listed: readonly bigint[] = [];
    b.msPerRead = 3;
    b.store.list((leases) => (listed = leases.map((l) => l.id)));
    b.msPerRead = 0;
    expect(listed).toEqual([]);
    const turns = b.turns((turn) => {
      // Revoke both leases that the listing has already visited and leases that it has not.
      b.store.revoke(BigInt(count - turn));
      b.store.revoke(BigInt(1 + turn));
      b.store.grant(BigInt(count + 1 + turn), 5000);
    });
    expect(turns).toBeGreaterThan(20);
    // Leases with the same expiry time are listed in the order they were granted.
    wanted.sort(([a], [c]) => a - c);
    expect(listed).toEqual(wanted.map(([, id]) => id));
  });
});

it('a new leader does not shorten a lease that was renewed between two slices of its promotion', () => {
  const b = new Bench({ follower: true });
  for (let id = 1n; id <= 1000n; id++) b.store.grant(id, 10);
  b.msPerRead = 3;
  b.store.promote(0);
  b.msPerRead = 0;
  b.pass(4);
  expect(b.store.renew(1000n)).toBe(10);
  expect(b.turns()).toBeGreaterThan(0);
  b.pass(9);
  const expired = [...b.store.due(1000)];
  expect(expired).toContain(999n);
  expect(expired).not.toContain(1000n);
});

describe('Lessor.whenRevokedOrDemoted', () => {
  it('calls back when the expired lease is revoked or leadership is lost', () => {
    const b = new Bench();
    b.store.grant(1n, 10);
    b.store.grant(2n, 10);
    b.pass(10);
    const reported: string[] = [];
    b.store.whenRevokedOrDemoted(1n, () => reported.push('one'));
    b.store.whenRevokedOrDemoted(2n, () => reported.push('two'));
    expect(reported).toEqual([]);
    b.store.revoke(1n);
    expect(reported).toEqual(['one']);
    b.store.demote();
    expect(reported).toEqual(['one', 'two']);
    b.store.whenRevokedOrDemoted(2n, () => reported.push('at once'));
    expect(reported).toEqual(['one', 'two', 'at once']);
  });
});

describe('Lessor.promote', () => {
  it('gives each lease its full or checkpointed TTL plus the extension', () => {
    const b = new Bench({ follower: true });
    b.store.grant(1n, 100);
    b.store.grant(2n, 100);
    b.store.checkpoint(2n, 30);
    b.store.promote(1000);
    expect(b.store.remaining(1n)).toBe(101);
    expect(b.store.remaining(2n)).toBe(31);
  });

  it('spreads out simultaneous expiries without shortening any lease', () => {
    const b = new Bench({ follower: true });
    for (let i = 1; i <= 5000; i++) b.store.grant(BigInt(i), 60);
    b.store.promote(1000);
    const perSecond = new Map<number, number>();
    for (const lease of b.list()) {
      const left = b.store.remaining(lease.id) ?? 0;
      if (left < 61) throw new Error(`lease ${lease.id} was cut to ${left} s`);
      perSecond.set(left, (perSecond.get(left) ?? 0) + 1);
    }
    expect(Math.max(...perSecond.values())).toBeLessThanOrEqual(1000);
    // With fewer than 1,000 leases, the expiry times are not changed.
    const few = new Bench({ follower: true });
    for (let i = 1; i <= 900; i++) few.store.grant(BigInt(i), 60);
    few.store.promote(1000);
    expect(few.list().every((l) => few.store.remaining(l.id) === 61)).toBe(true);
  });
});

describe('Lessor.promote with many leases', () => {
  /** Returns the remaining TTL of each lease, in whole seconds. */
  const ends = (b: Bench, ids: readonly bigint[]): (number | undefined)[] => ids.map((id) => b.store.remaining(id));
  const all = Array.from({ length: 6000 }, (_, i) => BigInt(i + 1));
  const filled = (): Bench => {
    const b = new Bench({ follower: true });
    for (const id of all) b.store.grant(id, 60 + Number(id % 7n));
    return b;
  };

  it('assigns the same expiry times in time slices as in a single pass', () => {
    const atOnce = filled();
    atOnce.store.promote(1000);
    expect(atOnce.later).toHaveLength(0);

    const b = filled();
    // Make each time slice end after one step.
    b.msPerRead = 3;
    b.store.promote(1000);
    b.msPerRead = 0;
    // Undo two clock reads of 3 ms each, to return to the time at which `promote` began.
    const promoted = (b.now -= 6);
    expect(ends(b, [1n, 7n])).toEqual([62, 61]);
    let turns = 0;
    for (let next = b.later.shift(); next !== undefined; next = b.later.shift()) {
      b.msPerRead = 3;
      next();
      b.msPerRead = 0;
      b.now = promoted;
      turns++;
    }
    expect(turns).toBeGreaterThan(20);
    expect(ends(b, all)).toEqual(ends(atOnce, all));
  });

  it('allows renewals, revokes and grants while running, and aborts on demotion', () => {
    const b = filled();
    b.msPerRead = 3;
    b.store.promote(1000);
    b.msPerRead = 0;
    expect(b.store.renew(5000n)).toBe(62);
    expect(b.store.revoke(5001n)).toBeUndefined();
    expect(b.store.grant(9000n, 100).error).toBeUndefined();
    for (let next = b.later.shift(); next !== undefined; next = b.later.shift()) next();
    expect(ends(b, [5000n, 5001n, 9000n])).toEqual([62, undefined, 100]);
    b.pass(200);
    expect(new Set(b.store.due(10_000))).toEqual(new Set([...all.filter((id) => id !== 5001n), 9000n]));

    b.msPerRead = 3;
    b.store.promote(1000);
    b.store.demote();
    expect(b.store.isEnded(1n)).toBe(false);
    for (let next = b.later.shift(); next !== undefined; next = b.later.shift()) next();
    b.pass(1000);
    expect(b.store.due(10)).toEqual([]);
    expect(b.store.renew(1n)).toBeUndefined();
  });
});

describe('lease checkpoints', () => {
  const interval = { checkpointIntervalMs: 300_000 };

  it('are due every interval for leases longer than it', () => {
    const b = new Bench(interval);
    b.store.grant(1n, 1000);
    b.store.grant(2n, 200);
    expect(b.store.checkpointsDue(10)).toEqual([]);
    b.pass(300);
    expect(b.store.checkpointsDue(10)).toEqual([{ id: 1n, remainingTtl: 700 }]);
    b.store.checkpoint(1n, 700);
    expect(b.store.checkpointsDue(10)).toEqual([]);
    b.pass(300);
    expect(b.store.checkpointsDue(10)).toEqual([{ id: 1n, remainingTtl: 400 }]);
  });

  it('are due again after an interval if they were never applied', () => {
    const b = new Bench(interval);
    b.store.grant(1n, 1000);
    b.pass(300);
    expect(b.store.checkpointsDue(10)).toHaveLength(1);
    b.pass(300);
    expect(b.store.checkpointsDue(10)).toEqual([{ id: 1n, remainingTtl: 400 }]);
  });

  it('are marked as pending until they are applied', () => {
    const b = new Bench(interval);
    b.store.grant(1n, 1000);
    const isComing = (): boolean | undefined => b.store.lookup(1n)?.isCheckpointComing;
    expect(isComing()).toBe(false);
    b.pass(300);
    b.store.checkpointsDue(10);
    expect(isComing()).toBe(true);
    b.store.checkpoint(1n, 700);
    expect(isComing()).toBe(false);
  });

  it('are persisted only if persistCheckpoints is true', () => {
    for (const persist of [true, false]) {
      const b = new Bench({ ...interval, persistCheckpoints: () => persist });
      b.store.grant(1n, 1000);
      b.store.checkpoint(1n, 123);
      expect(new Bench({ backend: b.backend }).store.lookup(1n)?.remainingTtl).toBe(persist ? 123 : 0);
    }
  });

  it('are returned in batches of at most the requested size', () => {
    const b = new Bench(interval);
    for (let i = 1; i <= 10; i++) b.store.grant(BigInt(i), 1000);
    b.pass(301);
    expect(b.store.checkpointsDue(4)).toHaveLength(4);
    expect(b.store.checkpointsDue(100)).toHaveLength(6);
  });
});

describe('Lessor.restore', () => {
  it('reloads all leases from the backend and stays primary', () => {
    const b = new Bench();
    b.store.grant(1n, 10);
    b.backend.delete('lease', b.backend.entries('lease')[0]?.[0] ?? Buffer.alloc(0));
    b.backend.put(
      'lease',
      Buffer.of(0, 0, 0, 0, 0, 0, 0, 9),
      StoredLease.encode({ ID: 9n, TTL: 50, RemainingTTL: 20 }),
    );
    b.store.restore(() => expect(b.store.has(9n)).toBe(true));
    expect(b.store.has(1n)).toBe(false);
    expect(b.store.remaining(9n)).toBe(20);
  });

  it('loads many leases in time slices and serves the old ones until it finishes', () => {
    const count = 5000;
    const received = new ModelBackend();
    for (let i = 1; i <= count; i++) {
      const key = Buffer.alloc(8);
      key.writeUInt32BE(i, 4);
      received.put('lease', key, StoredLease.encode({ ID: BigInt(i), TTL: 60, RemainingTTL: 0 }));
    }
    const b = new Bench({ follower: true });
    b.store.grant(999_999n, 60);
    b.backend.eachValue = received.eachValue.bind(received);
    let done = false;
    b.msPerRead = 3;
    b.store.restore(() => (done = true));
    expect(done).toBe(false);
    expect(
      b.turns(() => expect([b.store.count, b.store.has(999_999n)]).toEqual(done ? [count, false] : [1, true])),
    ).toBeGreaterThan(5);
    expect(done).toBe(true);
    expect(b.list().map((l) => l.id)).toEqual(Array.from({ length: count }, (_, i) => BigInt(i + 1)));
  });

  it('stops loading when the lessor is closed', () => {
    const b = new Bench({ follower: true });
    for (let i = 1; i <= 5000; i++) b.store.grant(BigInt(i), 60);
    b.msPerRead = 3;
    b.store.restore(() => expect.unreachable());
    b.store.close();
    b.backend.eachValue = () => expect.unreachable();
    b.turns();
  });
});

describe('Lessor at scale', () => {
  it('S-113: grants, renews and expires 100,000 leases within the test timeout', () => {
    const b = new Bench({ backend: { put() {}, delete() {}, eachValue() {} } as unknown as ModelBackend });
    for (let i = 1; i <= 100_000; i++) b.store.grant(BigInt(i), 60);
    for (let i = 1; i <= 100_000; i++) b.store.renew(BigInt(i));
    b.pass(61);
    let ended = 0;
    for (let ids = b.store.due(500); ids.length > 0; ids = b.store.due(500)) {
      ended += ids.length;
      for (const id of ids) b.store.revoke(id);
    }
    expect(ended).toBe(100_000);
  });
});
