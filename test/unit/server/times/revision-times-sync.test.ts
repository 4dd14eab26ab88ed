// What a member does about the times of revisions while it runs: asks the others, one after the other, and forgets what a compaction removed.
import { expect, it } from 'vitest';
import { InternalRaftRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { RevisionTimes } from '../../../../src/server/times/revision-times.ts';
import { RevisionTimesSync, type RevisionTimesSyncOptions } from '../../../../src/server/times/revision-times-sync.ts';
import type { RevisionRow } from '../../../../src/store/backend.ts';
import { encodeRevisionTimes } from '../../../../src/store/times/times-file.ts';
import { RevisionTimesTable } from '../../../../src/store/times/times-table.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

class Place {
  readonly clock = new FakeClock({ startMs: 1000 });
  readonly disk = new FaultyDisk(this.clock);
  times = this.#open();
  readonly asked: bigint[] = [];
  /** Members that were asked to compare clocks. */
  readonly compared: bigint[] = [];
  readonly away = new Set<bigint>();
  /** Members that do not answer in time. */
  readonly late = new Set<bigint>();
  readonly kv = { compactRev: -1, compacting: false };
  rows: number[] = [];
  other: RevisionTimesTable | undefined;
  otherNowMs = 0;
  /** The leader's clock is ahead by this, ms; undefined if it does not answer. */
  leaderAheadMs: number | undefined;

  #open(): RevisionTimes {
    return new RevisionTimes({ clock: this.clock, disk: this.disk, log: silentLog, dir: '.', isNew: true });
  }

  /** Members that were asked for times, each once. */
  get askedMembers(): readonly bigint[] {
    return [...new Set(this.asked)];
  }

  restart(): void {
    this.times = this.#open();
    this.times.opened(this.times.table.last);
  }

  start(members: readonly bigint[]): RevisionTimesSync {
    const row = (main: number): RevisionRow => ({ main, sub: 0, tombstone: false, value: new Uint8Array(0) });
    const scan = (): object => {
      const rows = this.rows.map(row);
      return { next: () => rows.shift(), close: () => undefined };
    };
    const member = {
      ...{ clock: this.clock, memberId: 1n, leader: 3n, isLate: false, kv: this.kv },
      ...{ cluster: { members: () => members.map((id) => ({ id })) }, backend: { scan } },
    };
    const transport: RevisionTimesSyncOptions['transport'] = {
      activeSince: (id) => (this.away.has(id) ? undefined : 0),
      revisionTimes: (id, from, done) => {
        (from < 0 ? this.compared : this.asked).push(id);
        const aheadMs = id === 3n ? this.leaderAheadMs : 0;
        if (this.late.has(id)) return done(undefined);
        if (this.other === undefined || aheadMs === undefined) return done('unknown');
        const told = new RevisionTimesTable();
        for (let revision = 1; revision <= this.other.last; revision++) {
          const { time = 0, user } = this.other.find(revision) ?? {};
          told.add(revision, time === 0 ? 0 : time + aheadMs / 1000, user);
        }
        done(
          Buffer.concat([
            ...encodeRevisionTimes(told, Math.abs(from), this.otherNowMs === 0 ? 0 : this.otherNowMs + aheadMs),
          ]),
        );
      },
    };
    return new RevisionTimesSync({
      member: member as unknown as RevisionTimesSyncOptions['member'],
      transport,
      times: this.times,
    });
  }

  /** Lets some looks pass. */
  pass(fires = 60): void {
    for (let i = 0; i < fires; i++) {
      this.clock.fire();
      this.clock.drain();
    }
  }
}

it('asks the leader, then the others, and those that are away when they are back', () => {
  const place = new Place();
  place.other = new RevisionTimesTable();
  place.other.add(50, 1000, 'ann');
  place.times.opened(50);
  place.away.add(2n);
  const upkeep = place.start([1n, 2n, 3n]);
  place.pass();
  expect([place.askedMembers, place.times.of(20).time]).toEqual([[3n], 0]);
  place.away.clear();
  place.pass();
  expect([place.askedMembers, place.times.of(20)]).toEqual([[3n, 2n], { time: 1000, user: 'ann' }]);
  expect(place.times.missingFrom).toBeUndefined();
  upkeep.stop();
  expect(place.clock.idle).toBe(true);
});

it('asks nobody when nothing is missing, and when there is nobody', () => {
  const place = new Place();
  place.times.opened(1);
  const upkeep = place.start([1n, 2n, 3n]);
  place.pass();
  expect(place.asked).toEqual([]);
  upkeep.stop();
  const alone = new Place();
  alone.times.opened(9);
  alone.away.add(3n);
  alone.start([1n]);
  alone.pass();
  expect(alone.asked).toEqual([]);
});

it.each([-3_600_000, 3_600_000])('takes no times from a leader whose clock is wrong: by %i ms', (aheadMs) => {
  const place = new Place();
  place.leaderAheadMs = aheadMs;
  place.otherNowMs = place.clock.wall();
  place.other = new RevisionTimesTable();
  place.other.add(1, 0, '');
  const start = Math.floor(place.clock.wall() / 1000) - 100_000;
  for (let revision = 2; revision <= 50; revision++) place.other.add(revision, start + revision * 1000, 'ann');
  place.times.opened(50);
  const upkeep = place.start([1n, 2n, 3n]);
  for (let i = 0; i < 20; i++) {
    place.otherNowMs = place.clock.wall();
    place.pass(1);
  }
  expect(place.askedMembers).toEqual([3n, 2n]);
  expect([place.times.of(20).time, place.times.at((start + 20_500) * 1000)]).toEqual([start + 20_000, 20]);
  upkeep.stop();
});

it('asks for missing times when its own clock is right again', () => {
  const place = new Place();
  place.other = new RevisionTimesTable();
  place.other.add(50, 1000, 'ann');
  place.otherNowMs = place.clock.wall() + 3_600_000;
  place.times.opened(50);
  const upkeep = place.start([1n, 2n]);
  place.pass();
  expect(place.times.of(20).time).toBe(0);
  // The clock of the other member stands still in this test.
  for (let i = 0; i < 20; i++) {
    place.otherNowMs = place.clock.wall();
    place.pass(1);
  }
  expect(place.times.of(20).time).toBe(1000);
  upkeep.stop();
});

it('forgets the revisions that a compaction removed, once there are many', () => {
  const place = new Place();
  const { times } = place;
  for (let revision = 1; revision <= 50_000; revision++) times.table.add(revision, 1000 + revision, '');
  times.opened(50_000);
  const upkeep = place.start([1n]);
  place.pass();
  const before = times.table.bytes;
  place.kv.compactRev = 49_000;
  place.rows = [7, 30_000];
  place.pass(2000);
  expect(times.table.bytes).toBeLessThan(before / 10);
  expect([7, 30_000, 49_000, 50_000].map((revision) => times.of(revision).time)).toEqual([
    1007, 31_000, 50_000, 51_000,
  ]);
  upkeep.stop();
});

it('asks for missing times after those of the first revisions were forgotten', () => {
  const place = new Place();
  place.times.table.begin({ first: 30, time: 900, user: 'bob' });
  place.other = new RevisionTimesTable();
  place.other.add(50, 1000, 'ann');
  place.times.opened(50);
  const upkeep = place.start([1n, 2n, 3n]);
  place.pass();
  expect(place.times.of(40)).toEqual({ time: 1000, user: 'ann' });
  upkeep.stop();
});

it('asks a member again when more is missing, although another one is away', () => {
  const place = new Place();
  place.other = new RevisionTimesTable();
  place.other.add(50, 1000, 'ann');
  place.times.opened(50);
  place.away.add(4n);
  const upkeep = place.start([1n, 2n, 3n, 4n]);
  place.pass();
  expect(place.times.of(20).time).toBe(1000);
  place.other.add(90, 2000, 'bob');
  place.times.opened(90);
  place.pass();
  expect(place.times.of(80)).toEqual({ time: 2000, user: 'bob' });
  upkeep.stop();
});

it('compares its clock with that of another member after the machine was started again', () => {
  const place = new Place();
  const boot = (id: string): void => void Object.assign(place.clock, { sinceBoot: () => ({ id, ms: 1000 }) });
  const entry = { isLate: false, proposedAt: () => undefined };
  boot('first');
  place.times.opened(1);
  place.times.applied(2, InternalRaftRequest.create(), entry);
  place.times.save();
  place.clock.drain();
  place.times.close();
  boot('second');
  place.restart();
  const { time } = place.times.of(2);
  expect(time).toBeGreaterThan(0);
  place.other = new RevisionTimesTable();
  place.other.add(1, 0, '');
  place.other.add(2, time + 600, '');
  place.otherNowMs = place.clock.wall();
  const upkeep = place.start([1n, 2n, 3n]);
  place.pass();
  // The leader did not answer.
  expect(place.compared.slice(0, 2)).toEqual([3n, 2n]);
  expect(place.times.at(time * 1000 + 1500)).toBeUndefined();
  upkeep.stop();
});

it('leaves a doubt about times before the start while the others do not answer in time', () => {
  const place = new Place();
  const boot = (id: string): void => void Object.assign(place.clock, { sinceBoot: () => ({ id, ms: 1000 }) });
  boot('first');
  place.times.opened(1);
  place.times.applied(2, InternalRaftRequest.create(), { isLate: false, proposedAt: () => undefined });
  place.times.save();
  place.clock.drain();
  place.times.close();
  boot('second');
  place.restart();
  const { time } = place.times.of(2);
  place.other = new RevisionTimesTable();
  place.other.add(1, 0, '');
  place.other.add(2, time, '');
  place.otherNowMs = place.clock.wall();
  for (const id of [2n, 3n]) place.late.add(id);
  const upkeep = place.start([1n, 2n, 3n]);
  place.pass(200);
  expect(place.compared.length).toBeGreaterThan(6);
  expect(place.times.at(time * 1000 + 500)).toBeUndefined();
  upkeep.stop();
});

it('asks members again for missing times that did not answer in time', () => {
  const place = new Place();
  place.other = new RevisionTimesTable();
  place.other.add(50, 1000, 'ann');
  place.times.opened(50);
  for (const id of [2n, 3n]) place.late.add(id);
  const upkeep = place.start([1n, 2n, 3n]);
  place.pass(5);
  expect(place.times.of(20).time).toBe(0);
  place.late.clear();
  place.pass(10);
  expect(place.times.of(20).time).toBe(1000);
  upkeep.stop();
});

it('does not wait for a member that is away when only compacted revisions are older than the start', () => {
  const place = new Place();
  const boot = (id: string): void => void Object.assign(place.clock, { sinceBoot: () => ({ id, ms: 1000 }) });
  const entry = { isLate: false, proposedAt: () => undefined };
  boot('first');
  place.times.opened(1);
  for (const revision of [2, 3]) place.times.applied(revision, InternalRaftRequest.create(), entry);
  place.times.save();
  place.clock.drain();
  place.times.close();
  boot('second');
  place.restart();
  place.times.applied(4, InternalRaftRequest.create(), entry);
  place.other = new RevisionTimesTable();
  place.other.add(4, place.times.of(4).time, '');
  place.otherNowMs = place.clock.wall();
  place.kv.compactRev = 4;
  place.away.add(4n);
  const upkeep = place.start([1n, 2n, 3n, 4n]);
  place.pass(5);
  expect(place.times.at(place.clock.wall() - 1)).toBe(4);
  upkeep.stop();
});

it('keeps a user whose name another member does not know', () => {
  const place = new Place();
  const header = { ID: 1n, username: 'bob', authRevision: 0 };
  place.other = new RevisionTimesTable();
  place.other.add(2, 0, undefined);
  place.times.opened(1);
  place.times.applied(2, { ...InternalRaftRequest.create(), header }, { isLate: true, proposedAt: () => undefined });
  const upkeep = place.start([1n, 2n]);
  place.pass();
  expect([place.askedMembers, place.times.of(2)]).toEqual([[3n, 2n], { time: 0, user: 'bob' }]);
  upkeep.stop();
});

it.each(['stops', 'is idle'])(
  'times that did not fit on the disk are saved when there is room and the member %s',
  async (what) => {
    const place = new Place();
    place.times.opened(1);
    const upkeep = place.start([1n]);
    place.times.applied(2, InternalRaftRequest.create(), { isLate: false, proposedAt: () => undefined });
    place.disk.fault = (op) => (op === 'write' ? 'ENOSPC' : undefined);
    place.times.save();
    place.clock.drain();
    place.disk.fault = () => undefined;
    if (what === 'is idle') place.pass();
    upkeep.stop();
    const flushed = what === 'stops' ? place.times.flush() : undefined;
    place.clock.drain();
    await flushed;
    place.restart();
    expect(place.times.of(2).time).toBeGreaterThan(0);
    expect(place.disk.stat('./revision-clocks')).toBeDefined();
  },
);

it('times that other members told are saved although the store does not commit again', () => {
  const place = new Place();
  place.other = new RevisionTimesTable();
  place.other.add(2, 1000, 'bob');
  place.times.opened(2);
  place.times.save();
  const upkeep = place.start([1n, 2n]);
  place.pass();
  upkeep.stop();
  place.clock.drain();
  place.restart();
  expect(place.times.of(2)).toEqual({ time: 1000, user: 'bob' });
});
