import assert from 'node:assert/strict';
import { describe, expect, it } from 'vitest';
import { InternalRaftRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { RevisionTimes } from '../../../../src/server/times/revision-times.ts';
import { decodeRevisionTimes } from '../../../../src/store/times/times-file.ts';
import { RevisionTimesTable } from '../../../../src/store/times/times-table.ts';
import { random } from '../../../support/random.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

class PassingClock extends FakeClock {
  passed = 0;
  isWrongBy = 0;
  /** Time spent suspended, which the monotonic clock does not count. */
  asleep = 0;

  override wall(): number {
    return 1_700_000_000_000 + this.passed + this.isWrongBy;
  }
  override mono(): number {
    return super.mono() + this.passed - this.asleep;
  }
}

interface Entry {
  readonly revision: number;
  readonly user: string;
  readonly proposedMs: number;
  /** The timestamp in the entry's header, or 0 for an entry that etcd proposed. */
  readonly time: number;
}

/** A simulated member with a raft log, the store's last commit, and revision times. */
class Life {
  readonly clock = new PassingClock({ startMs: 1000 });
  readonly disk = new MemoryDisk(this.clock);
  readonly log: Entry[] = [];
  committed = 1;
  revision = 1;
  times = this.#start();

  #start(): RevisionTimes {
    this.disk.mkdir('member', 0o700);
    const times = new RevisionTimes({ clock: this.clock, disk: this.disk, log: silentLog, dir: 'member', isNew: true });
    times.opened(this.revision);
    return times;
  }

  write(user: string, time = this.times.clock.seconds()): void {
    this.log.push({ revision: this.revision + 1, user, proposedMs: this.clock.wall(), time });
    this.apply(this.log.at(-1) as Entry, false);
  }

  apply({ revision, user, time }: Entry, isLate: boolean): void {
    const request = { ...InternalRaftRequest.create(), header: { ID: 1n, username: user, authRevision: 0, time } };
    const entry = { isLate };
    this.revision = revision;
    this.times.applied(revision, request, entry);
    // Also apply an entry that creates no new revision.
    this.times.applied(revision, request, entry);
  }

  /** Returns the revision that was current at a time, or undefined if the lookup is refused. */
  at(wallMs: number): number | undefined {
    const answer = this.times.answer(new URLSearchParams({ at: String(wallMs / 1000) })) ?? '';
    return (JSON.parse(answer) as { revision: number }).revision || undefined;
  }

  commit(): void {
    this.times.save();
    this.clock.drain();
    this.committed = this.revision;
  }

  /** Simulates a kill without a commit, and a restart `downMs` later. */
  kill(downMs: number): void {
    this.times.close();
    this.clock.drain();
    this.clock.passed += downMs;
    this.revision = this.committed;
    this.times = this.#start();
    for (const entry of this.log) if (entry.revision > this.committed) this.apply(entry, true);
  }
}

describe('revision timestamps', () => {
  it.each([1, 2, 3, 4])('survive restarts and kills (seed %i)', (seed) => {
    const next = random(seed);
    const pick = (below: number): number => Math.floor(next() * below);
    const life = new Life();
    life.commit();
    for (let i = 0; i < 1500; i++) {
      life.clock.passed += pick(700);
      life.write(['', 'root', 'ann'][pick(3)] as string);
      if (pick(5) === 0) life.commit();
      if (pick(50) === 0) life.kill(pick(10_000_000));
    }
    for (const { revision, user, proposedMs } of life.log)
      assert.deepEqual(life.times.of(revision), { time: Math.floor(proposedMs / 1000), user }, String(revision));
    const known = (revision: number): number => life.log[revision - 2]?.proposedMs ?? 0;
    for (let i = 0; i < 200; i++) {
      const at = 1_700_000_000_000 + pick(life.clock.passed);
      const newest = life.at(at) ?? 1;
      expect(known(newest)).toBeLessThanOrEqual(at);
      // The next revision must be later than the requested time, allowing for rounding to seconds.
      if (newest < life.revision) expect(known(newest + 1)).toBeGreaterThan(at - 2000);
    }
  });

  it('are the same on all members, regardless of apply delay and clock skew', () => {
    const [proposer, slow, restarted] = [new Life(), new Life(), new Life()];
    for (const aheadSeconds of [0, 4, 1, 2, 9]) proposer.write('ann', 1_700_000_000 + aheadSeconds);
    slow.clock.passed = 10_000;
    restarted.clock.isWrongBy = -3_600_000;
    for (const entry of proposer.log) {
      slow.apply(entry, false);
      restarted.apply(entry, true);
    }
    for (const { times } of [proposer, slow, restarted])
      assert.deepEqual(
        [2, 3, 4, 5, 6].map((revision) => times.of(revision).time - 1_700_000_000),
        [0, 4, 1, 2, 9],
      );
  });

  it('are stored as stamped when the clock is set back over a restart', () => {
    const life = new Life();
    life.write('ann');
    life.commit();
    life.clock.isWrongBy = -60_000;
    life.kill(1000);
    life.write('ann');
    expect(life.times.of(3).time).toBe(1_700_000_000 - 59);
  });

  it('use the apply time for a request proposed by etcd', () => {
    const life = new Life();
    life.clock.passed = 7000;
    life.write('bob', 0);
    expect(life.times.of(2)).toEqual({ time: 1_700_000_007, user: 'bob' });
  });

  it('can be saved after close without throwing', () => {
    const life = new Life();
    life.write('ann');
    life.commit();
    life.times.close();
    life.clock.isWrongBy = 60_000;
    life.write('bob');
    expect(() => life.times.save()).not.toThrow();
  });

  it('are unknown for an etcd request replayed after a kill, but its user is kept', () => {
    const life = new Life();
    life.write('ann');
    life.commit();
    life.write('bob', 0);
    life.kill(60_000);
    life.write('ann');
    expect([2, 3, 4].map((r) => life.times.of(r))).toMatchObject([
      { time: 1_700_000_000, user: 'ann' },
      { time: 0, user: 'bob' },
      { time: 1_700_000_060, user: 'ann' },
    ]);
  });

  it('name no user for a lease that expired, although the leader revokes it as root', () => {
    const life = new Life();
    const revoke = (revision: number, username: string): void => {
      const request = {
        ...InternalRaftRequest.create(),
        header: { ID: 1n, username, authRevision: 0, time: 0 },
        leaseRevoke: { ID: 7n },
      };
      life.times.applied(revision, request, { isLate: false });
    };
    life.write('root');
    revoke(3, 'root');
    revoke(4, 'ann');
    expect([2, 3, 4].map((revision) => life.times.of(revision).user)).toEqual(['root', '', 'ann']);
  });

  it('are unknown for revisions that another program wrote between restarts', () => {
    const life = new Life();
    life.write('ann');
    life.commit();
    life.committed = 10;
    life.kill(1000);
    life.write('ann');
    expect([2, 3, 10, 11].map((r) => life.times.of(r).time)).toEqual([1_700_000_000, 0, 0, 1_700_000_001]);
  });

  it('are replaced when the store is rolled back and revisions are reused', () => {
    const life = new Life();
    for (let i = 0; i < 5; i++) life.write('ann');
    life.commit();
    life.committed = 3;
    life.log.length = 0;
    life.clock.passed = 5000;
    life.kill(0);
    life.write('bob');
    expect([3, 4, 5].map((r) => life.times.of(r))).toEqual([
      { time: 1_700_000_000, user: 'ann' },
      { time: 1_700_000_005, user: 'bob' },
      { time: 0, user: '' },
    ]);
  });
});

it('RevisionTimes.answer resolves at= and ago= to a revision and rejects invalid queries', () => {
  const life = new Life();
  const answer = (query: string): unknown => {
    const text = life.times.answer(new URLSearchParams(query));
    return text === undefined ? undefined : JSON.parse(text);
  };
  const start = life.clock.wall() / 1000;
  const since = new Date(start * 1000).toISOString();
  const now = new Date(start * 1000 + 60_000).toISOString();
  const written = new Date(start * 1000 + 10_000).toISOString();
  life.clock.passed = 10_000;
  life.write('');
  life.clock.passed = 60_000;
  life.write('');
  expect(answer('ago=0')).toEqual({ revision: 3, written: now, since, now });
  expect(answer('ago=1')).toEqual({ revision: 2, written, since, now });
  expect(answer('ago=50')).toEqual({ revision: 1, since, now });
  expect(answer('ago=49')).toEqual({ revision: 2, written, since, now });
  expect(answer(`at=${start - 5}`)).toEqual({ revision: 0, since, now });
  expect(answer(`at=${start + 63}`)).toEqual({ revision: 3, written: now, since, now });
  expect(answer(`at=${start + 3600}`)).toEqual({ revision: 0, since, now, inDoubt: true });
  for (const wrong of ['', 'ago=', 'ago=-1', 'ago=x', 'at=1e99']) expect(answer(wrong), wrong).toBeUndefined();
});

/** Simulates an hour with one write per minute. The clock is off by `wrongMs` from minute `from` until minute `to`. */
function hour(wrongMs: number, from: number, to: number): Life {
  const life = new Life();
  for (let minute = 1; minute <= 60; minute++) {
    life.clock.passed += 60_000;
    if (minute === from) life.clock.isWrongBy = wrongMs;
    if (minute === to) life.clock.isWrongBy = 0;
    life.write('ann');
  }
  life.commit();
  return life;
}

/** Returns the revision that was current at each of the given numbers of minutes ago. */
const ago = (life: Life, ...minutes: number[]): (number | undefined)[] =>
  minutes.map((one) => life.at(life.clock.wall() - one * 60_000 + 5000));

describe('revision lookup by time on a single member', () => {
  it("returns a restored store's revision for times between start-up and the first write", () => {
    const life = new Life();
    life.committed = 10;
    life.kill(0);
    life.clock.passed += 600_000;
    life.write('ann');
    expect(ago(life, 5, 15)).toEqual([10, undefined]);
  });

  it("returns etcd's last revision for times between start-up and the first write", () => {
    const life = new Life();
    life.write('ann');
    life.commit();
    life.committed = 10;
    life.kill(600_000);
    life.clock.passed += 600_000;
    life.write('ann');
    expect(ago(life, 5, 15)).toEqual([10, undefined]);
  });

  it('refuses only the period in which its clock was ahead, and names the candidates', () => {
    const life = hour(3_600_000, 41, 46);
    expect(ago(life, 1, 10, 19, 21, 30, 50)).toEqual([60, 51, undefined, 40, 31, 11]);
    expect(life.times.answer(new URLSearchParams('ago=1100'))).toContain('"candidates":[41,46]');
  });

  it('resolves later writes correctly after a single timestamp from a fast clock', () => {
    expect(ago(hour(600_000, 41, 42), 5, 12, 18, 19, 21)).toEqual([56, 49, 43, undefined, 40]);
  });

  it.each([1, 2, 3])('selects the right revision or none when its clock jumps in both directions: seed %i', (seed) => {
    const next = random(seed);
    const pick = (below: number): number => Math.floor(next() * below);
    for (let round = 0; round < 40; round++) {
      const life = new Life();
      const writes: { readonly trueMs: number; readonly isWrong: boolean }[] = [];
      const write = (count: number, wrongMs: number): void => {
        life.clock.isWrongBy = wrongMs;
        for (let i = 0; i < count; i++) {
          life.clock.passed += 3000 + pick(7000);
          life.write('ann');
          writes.push({ trueMs: life.clock.wall() - wrongMs, isWrong: wrongMs !== 0 });
        }
      };
      const isSingle = round % 2 === 0;
      // The first two iterations write enough revisions to fill many blocks of the RevisionTimesTable.
      const between = round < 2 ? 1500 : 30;
      for (let jumps = 1 + pick(3); jumps > 0; jumps--) {
        write(between + pick(between), 0);
        // The clock is wrong by at least 100 s, which is longer than these writes take. All of their timestamps are
        // therefore detectably out of order.
        write(isSingle ? 1 : 2 + pick(7), (pick(2) === 0 ? 1 : -1) * (100_000 + pick(10 ** (4 + pick(7)))));
      }
      write(between, 0);
      life.clock.passed += 5000 + pick(10 ** (4 + pick(7)));
      for (const [i, { trueMs, isWrong }] of writes.entries()) {
        const isAffected = isWrong || writes[i + 1]?.isWrong === true;
        if (!isAffected && pick(between) > 30) continue;
        const allowed = isSingle && !isAffected ? [i + 2] : [i + 2, undefined];
        expect(allowed, `round ${round}`).toContain(life.at(trueMs + 2000));
      }
    }
  });

  it('resolves times before and after a period in which the clock was behind', () => {
    expect(ago(hour(-3_600_000, 41, 46), 1, 10, 14, 21, 30, 50)).toEqual([60, 51, 47, 40, 31, 11]);
  });

  it('resolves times before the machine was suspended', () => {
    const life = hour(0, 0, 0);
    life.clock.passed += 3_600_000;
    life.clock.asleep = 3_600_000;
    expect(ago(life, 30, 70, 90)).toEqual([61, 51, 31]);
  });

  it('refuses a time that may fall among revisions without timestamps', () => {
    const life = hour(0, 0, 0);
    life.committed += 5;
    life.kill(600_000);
    expect(ago(life, 5, 20)).toEqual([undefined, 51]);
  });
});

describe('revision timestamping in a cluster', () => {
  /** Creates a member whose clock is off by `wrongMs`, with peers whose clocks are off by `peersWrongMs`. */
  function among(wrongMs: number, ...peersWrongMs: number[]): Life {
    const life = hour(0, 0, 0);
    life.clock.passed += 60_000;
    const nowMs = life.clock.wall();
    life.clock.isWrongBy = wrongMs;
    life.times.clock.peerClocks = () => peersWrongMs.map((ms) => nowMs + ms);
    life.write('ann');
    return life;
  }
  const stamp = (life: Life): number | undefined => life.log.at(-1)?.time;
  const right = 1_700_000_000 + 61 * 60;

  it('uses the local clock while a majority of clocks is close to it', () => {
    const life = among(3000, 0, 3_600_000);
    expect([stamp(life), ...ago(life, 10)]).toEqual([right + 3, 52]);
  });

  it.each([3_600_000, -3_600_000])("uses the majority's time when the local clock is off by %i ms", (wrongMs) => {
    const life = among(wrongMs, 0, 1000);
    expect([stamp(life), ...ago(life, 10)]).toEqual([right, undefined]);
  });

  it("records no time while too few voters' clocks are known", () => {
    const life = among(0, 0, 0);
    const { clock } = life.times;
    clock.voterCount = () => 3;
    clock.peerClocks = () => [];
    life.clock.isWrongBy = 3_600_000;
    life.write('ann');
    expect([stamp(life), life.times.of(63).time]).toEqual([0, 0]);
    life.clock.isWrongBy = 0;
    clock.peerClocks = () => [life.clock.wall()];
    life.write('ann');
    expect(life.times.of(64).time).toBe(right);
  });

  it('records no time and reports clock skew when no majority of clocks agrees', () => {
    const life = among(3_600_000, 0);
    expect([stamp(life), life.times.of(62).time]).toEqual([0, 0]);
    expect(life.times.answer(new URLSearchParams('ago=600'))).toContain('"inDoubt":true,"isApart":true');
  });
});

it.each([60, -60])('RevisionTimes encodes its times for a peer that asks from revision %i', (from) => {
  const life = hour(0, 0, 0);
  const table = new RevisionTimesTable();
  const steps = decodeRevisionTimes(Buffer.concat([...life.times.encoded(from)]), table);
  while (steps.next().done !== true);
  expect(table.find(61)).toMatchObject({ time: 1_700_003_600, user: 'ann' });
});
