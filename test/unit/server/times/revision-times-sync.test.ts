// Tests that a running member fetches missing revision times from one peer at a time, and drops those of compacted
// revisions.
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
  readonly away = new Set<bigint>();
  /** Members that do not answer in time. */
  readonly late = new Set<bigint>();
  readonly kv = { compactRev: -1, compacting: false };
  rows: number[] = [];
  other: RevisionTimesTable | undefined;

  #open(): RevisionTimes {
    return new RevisionTimes({ clock: this.clock, disk: this.disk, log: silentLog, dir: '.', isNew: true });
  }

  /** The distinct members that were asked for revision times. */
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
        this.asked.push(id);
        if (this.late.has(id)) return done(undefined);
        // The leader (member 3) runs etcd, which does not support this request.
        if (this.other === undefined || id === 3n) return done('unknown');
        done(Buffer.concat([...encodeRevisionTimes(this.other, from)]));
      },
    };
    return new RevisionTimesSync({
      member: member as unknown as RevisionTimesSyncOptions['member'],
      transport,
      times: this.times,
    });
  }

  /** Runs the periodic check by firing `fires` timers. */
  pass(fires = 60): void {
    for (let i = 0; i < fires; i++) {
      this.clock.fire();
      this.clock.drain();
    }
  }
}

it('RevisionTimesSync asks the leader first, and unreachable members once they return', () => {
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

it('RevisionTimesSync sends no requests when no times are missing or there are no peers', () => {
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

it('RevisionTimesSync trims the times of compacted revisions once there are many', () => {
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

it('RevisionTimesSync fetches missing times after the oldest ones were trimmed', () => {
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

it('RevisionTimesSync fetches newly missing revision times from one member while another is unreachable', () => {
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

it('RevisionTimesSync retries members whose request timed out', () => {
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

it("RevisionTimesSync keeps a revision's user name when the peer does not have it", () => {
  const place = new Place();
  const header = { ID: 1n, username: 'bob', authRevision: 0, time: 0 };
  place.other = new RevisionTimesTable();
  place.other.add(2, 0, undefined);
  place.times.opened(1);
  place.times.applied(2, { ...InternalRaftRequest.create(), header }, { isLate: true });
  const upkeep = place.start([1n, 2n]);
  place.pass();
  expect([place.askedMembers, place.times.of(2)]).toEqual([[3n, 2n], { time: 0, user: 'bob' }]);
  upkeep.stop();
});

it.each(['stops', 'is idle'])(
  'RevisionTimesSync retries a save that failed on a full disk when the member %s',
  async (what) => {
    const place = new Place();
    place.times.opened(1);
    const upkeep = place.start([1n]);
    place.times.applied(2, InternalRaftRequest.create(), { isLate: false });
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
  },
);

it('RevisionTimesSync saves fetched times without waiting for a store commit', () => {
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
