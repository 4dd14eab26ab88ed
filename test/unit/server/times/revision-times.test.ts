import { describe, expect, it } from 'vitest';
import { InternalRaftRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import type { SystemUptime } from '../../../../src/base/clock.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { PeerClockComparison } from '../../../../src/server/times/clock-comparison.ts';
import { type AppliedEntryTiming, RevisionTimes } from '../../../../src/server/times/revision-times.ts';
import { decodeRevisionTimes } from '../../../../src/store/times/times-file.ts';
import { RevisionTimesTable } from '../../../../src/store/times/times-table.ts';
import { random } from '../../../support/random.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

class PassingClock extends FakeClock {
  passed = 0;
  isWrongBy = 0;
  /** Time that the monotonic clock has not counted. */
  asleep = 0;
  knowsSleep = true;
  boot = 'first';

  override wall(): number {
    return 1_700_000_000_000 + this.passed + this.isWrongBy;
  }
  override mono(): number {
    return super.mono() + this.passed - this.asleep;
  }
  sinceBoot(): SystemUptime {
    return { id: this.boot, ms: 5_000_000 + this.passed - (this.knowsSleep ? 0 : this.asleep) };
  }
}

interface Entry {
  readonly revision: number;
  readonly user: string;
  readonly proposedMs: number;
  readonly isOwn: boolean;
}

/** A member: its raft log, the store's last commit, and its times. */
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

  write(user: string, isOwn = true): void {
    this.log.push({ revision: this.revision + 1, user, proposedMs: this.clock.wall(), isOwn });
    this.apply(this.log.at(-1) as Entry, false);
  }

  apply({ revision, user, proposedMs, isOwn }: Entry, isLate: boolean): void {
    const request = { ...InternalRaftRequest.create(), header: { ID: 1n, username: user, authRevision: 0 } };
    const entry: AppliedEntryTiming = { isLate, proposedAt: () => (isOwn ? proposedMs : undefined) };
    this.revision = revision;
    this.times.applied(revision, request, entry);
    // An entry that writes nothing.
    this.times.applied(revision, request, entry);
  }

  commit(): void {
    this.times.save();
    this.clock.drain();
    this.committed = this.revision;
  }

  /** The process ends without a commit, and starts again later. */
  kill(downMs: number): void {
    this.times.close();
    this.clock.drain();
    this.clock.passed += downMs;
    this.revision = this.committed;
    this.times = this.#start();
    for (const entry of this.log) if (entry.revision > this.committed) this.apply(entry, true);
  }
}

/** There are no other members to compare the clock with. */
function compareAlone({ clock, times }: Life): void {
  const comparison = new PeerClockComparison(clock, times);
  while (comparison.from(0) !== undefined) comparison.end(1);
}

describe('times of revisions', () => {
  it.each([1, 2, 3, 4])('stay what they were over stops and kills: seed %i', (seed) => {
    const next = random(seed);
    const pick = (below: number): number => Math.floor(next() * below);
    const life = new Life();
    life.commit();
    for (let i = 0; i < 1500; i++) {
      life.clock.passed += pick(700);
      life.write(['', 'root', 'ann'][pick(3)] as string);
      if (pick(5) === 0) life.commit();
      if (pick(50) === 0) {
        life.kill(pick(10_000_000));
        compareAlone(life);
      }
    }
    for (const { revision, user, proposedMs } of life.log)
      expect(life.times.of(revision), String(revision)).toEqual({ time: Math.floor(proposedMs / 1000), user });
    const known = (revision: number): number => life.log[revision - 2]?.proposedMs ?? 0;
    for (let i = 0; i < 200; i++) {
      const at = 1_700_000_000_000 + pick(life.clock.passed);
      const newest = life.times.at(at) ?? 1;
      expect(known(newest)).toBeLessThanOrEqual(at);
      // The next one is not older than a second before.
      if (newest < life.revision) expect(known(newest + 1)).toBeGreaterThan(at - 2000);
    }
  });

  it('are not saved after the end, when a store that is given up still commits', () => {
    const life = new Life();
    life.write('ann');
    life.commit();
    life.times.close();
    life.clock.isWrongBy = 60_000;
    life.write('bob');
    expect(() => life.times.save()).not.toThrow();
  });

  it('of a request of another member, read from the log after a kill, are unknown, and its user is known', () => {
    const life = new Life();
    life.write('ann');
    life.commit();
    life.write('bob', false);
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
        header: { ID: 1n, username, authRevision: 0 },
        leaseRevoke: { ID: 7n },
      };
      life.times.applied(revision, request, { isLate: false, proposedAt: () => undefined });
    };
    life.write('root');
    revoke(3, 'root');
    revoke(4, 'ann');
    expect([2, 3, 4].map((revision) => life.times.of(revision).user)).toEqual(['root', '', 'ann']);
  });

  it('of what another program wrote in between are unknown', () => {
    const life = new Life();
    life.write('ann');
    life.commit();
    life.committed = 10;
    life.kill(1000);
    life.write('ann');
    expect([2, 3, 10, 11].map((r) => life.times.of(r).time)).toEqual([1_700_000_000, 0, 0, 1_700_000_001]);
  });

  it('of revisions that the store has no more are forgotten when they are written anew', () => {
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

it('answers which revision there was at a time', () => {
  const life = new Life();
  const answer = (query: string): unknown => {
    const text = life.times.answer(new URLSearchParams(query));
    return text === undefined ? undefined : JSON.parse(text);
  };
  const start = life.clock.wall() / 1000;
  const since = new Date(start * 1000).toISOString();
  const now = new Date(start * 1000 + 60_000).toISOString();
  life.clock.passed = 10_000;
  life.write('');
  life.clock.passed = 60_000;
  life.write('');
  expect(answer('ago=0')).toEqual({ revision: 3, since, now });
  expect(answer('ago=1')).toEqual({ revision: 2, since, now });
  expect(answer('ago=50')).toEqual({ revision: 1, since, now });
  expect(answer('ago=49')).toEqual({ revision: 2, since, now });
  expect(answer(`at=${start - 5}`)).toEqual({ revision: 0, since, now });
  expect(answer(`at=${start + 63}`)).toEqual({ revision: 3, since, now });
  expect(answer(`at=${start + 3600}`)).toEqual({ revision: 0, since, now, inDoubt: true });
  for (const wrong of ['', 'ago=', 'ago=-1', 'ago=x', 'at=1e99']) expect(answer(wrong), wrong).toBeUndefined();
});

/** A write each minute, from the second one on. The clock is wrong from one minute to another. */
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

/** The newest revisions some minutes ago. */
const ago = (life: Life, ...minutes: number[]): (number | undefined)[] =>
  minutes.map((one) => life.times.at(life.clock.wall() - one * 60_000 + 5000));

describe('a member alone', () => {
  it('knows that a restored store was unchanged from the start until the first write', () => {
    const life = new Life();
    life.committed = 10;
    life.kill(0);
    life.clock.passed += 600_000;
    life.write('ann');
    expect(ago(life, 5, 15)).toEqual([10, undefined]);
    life.commit();
    life.clock.boot = 'second';
    life.kill(60_000);
    for (let round = 0; round < 3; round++) compareAlone(life);
    expect(ago(life, 0.5, 5, 15)).toEqual([11, 10, undefined]);
  });

  it('knows that a store from etcd was unchanged from the start until the first write', () => {
    const life = new Life();
    life.write('ann');
    life.commit();
    life.committed = 10;
    life.kill(600_000);
    life.clock.passed += 600_000;
    life.write('ann');
    expect(ago(life, 5, 15)).toEqual([10, undefined]);
  });

  it.each([3_600_000, -3_600_000])(
    'knows what was written before and after its clock was wrong for a while: by %i ms',
    (wrongMs) => {
      expect(ago(hour(wrongMs, 41, 46), 1, 10, 14, 17, 19, 21, 30, 50)).toEqual([
        60,
        51,
        47,
        undefined,
        undefined,
        40,
        31,
        11,
      ]);
    },
  );

  it.each([3_600_000, -3_600_000])(
    'does not know how long ago it wrote what a clock showed that was corrected: by %i ms',
    (wrongMs) => {
      const life = hour(wrongMs, 1, 46);
      expect(ago(life, 1, 14, 17, 50)).toEqual([60, 47, undefined, undefined]);
      // Behind it was only if the machine was not paused.
      expect(life.times.of(31).time).toBe(wrongMs > 0 ? 0 : 1_700_000_000 + 1800 - 3600);
    },
  );

  it.each([true, false])('leaves a doubt after its machine was paused, unless that knows it: %s', (knowsSleep) => {
    const life = hour(0, 0, 0);
    life.clock.knowsSleep = knowsSleep;
    life.clock.passed += 3_600_000;
    life.clock.asleep = 3_600_000;
    life.write('ann');
    expect(ago(life, 70, 90)).toEqual(knowsSleep ? [51, 31] : [undefined, undefined]);
  });

  it.each([
    ['was right', 0, [61, 53, 13]],
    ['was behind, since nobody could know that', -600_000, [61, 61, 23]],
    ['was ahead, but then leaves a doubt', 600_000, [61, undefined, undefined]],
  ])('takes its clock to have been right until its machine was off: %s', (_, wrongMs, known) => {
    const life = hour(wrongMs, 1, 0);
    life.clock.isWrongBy = 0;
    life.clock.boot = 'second';
    life.kill(60_000);
    life.clock.passed += 60_000;
    expect(ago(life, 0.5, 10, 50), 'before it knows that it is alone').toEqual([61, undefined, undefined]);
    compareAlone(life);
    expect(ago(life, 0.5, 10, 50)).toEqual(known);
  });
});

it('tells other members times by the clock as it is now, and none that are in doubt', () => {
  const life = new Life();
  const told = (): number[] => {
    const table = new RevisionTimesTable();
    const steps = decodeRevisionTimes(Buffer.concat([...life.times.encoded(1)]), table);
    while (steps.next().done !== true);
    return [2, 3, 4].map((revision) => table.find(revision)?.time ?? -1);
  };
  life.clock.isWrongBy = 600_000;
  life.write('ann');
  life.clock.passed = 10_000;
  life.write('ann');
  life.clock.isWrongBy = 0;
  life.clock.passed = 20_000;
  life.write('bob');
  expect(told()).toEqual([0, 0, 1_700_000_020]);
  life.clock.isWrongBy = 600_000;
  expect(told()).toEqual([1_700_000_600, 1_700_000_610, 0]);
});
