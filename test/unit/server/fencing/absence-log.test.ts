// Tests AbsenceLog, which records when the cluster last ran without each peer. The record survives restarts, and
// ignores what a member sees just after starting.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { DiskError } from '../../../../src/base/disk.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import type { MemberId } from '../../../../src/raft/types.ts';
import { Markers } from '../../../../src/server/fencing/markers.ts';
import { AbsenceLog } from '../../../../src/server/fencing/absence-log.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const sample = readFileSync(join(import.meta.dirname, '../../../data/stores/gone-on-without-1.txt'));
const absenceLogFileName = 'gone-on-without';
const ids = [1n, 0xc0ffeen, 0x8e9e05c52164694dn];

let clock: FakeClock;
let disk: MemoryDisk;
let connected: Set<MemberId>;
let met: readonly MemberId[];
let members: readonly MemberId[];
let isLed: boolean;
let warnings: number;
let clientUrls: string[];
function start(): AbsenceLog {
  const log = new AbsenceLog({
    markers: new Markers(disk, 'member', { ...silentLog, warn: () => warnings++ }),
    clock,
    memberId: 1n,
    members: () => members.map((id) => ({ id, name: '', peerUrls: [], clientUrls, isLearner: false })),
    transport: { activeSince: (id) => (connected.has(id) ? 0 : undefined), hasEverConnected: (id) => met.includes(id) },
    isLed: () => isLed,
  });
  clock.every(1000, () => log.update());
  return log;
}
/** Lets a second pass, and its write finish. */
function tick(): void {
  clock.fire();
  clock.drain();
}
/** Makes writes to the files that are opened from now on fail, once the resulting function is called. */
function prepareWriteFailure(): () => void {
  let isFailing = false;
  const open = disk.open.bind(disk);
  disk.open = (path, options) => {
    const file = open(path, options);
    const write = file.write.bind(file);
    file.write = (...args) => {
      if (isFailing) throw new DiskError({ code: 'EIO', op: 'write', path });
      return write(...args);
    };
    // A disk thread would otherwise write to another handle.
    return Object.assign(file, { held: undefined });
  };
  return () => void (isFailing = true);
}
const agos = (gone: AbsenceLog): (number | undefined)[] => ids.slice(1).map((id) => gone.secondsAgo.get(id));

beforeEach(() => {
  clock = new FakeClock({ wallOffsetMs: 0 });
  disk = new MemoryDisk(clock);
  disk.mkdir('member', 0o700);
  [connected, met, members, isLed, warnings] = [new Set(ids), ids, ids, true, 0];
  clientUrls = [];
});

const startMs = 1_798_099_550_000;
const [, other, third] = ids as [bigint, bigint, bigint];
const written = (): string => {
  const file = disk.open(`member/${absenceLogFileName}`, { write: false });
  const bytes = Buffer.alloc(file.size());
  file.read(bytes, 0);
  return bytes.toString().replace(/\n+$/, '\n');
};

it('AbsenceLog reads the first version of its file format', () => {
  clock.now = startMs + 20_000;
  const file = disk.open(`member/${absenceLogFileName}`, { write: true, create: true });
  file.write(sample, 0);
  file.close();
  [connected, met] = [new Set(), []];
  expect(agos(start())).toEqual([20, 9]);
});

it('AbsenceLog keeps when each peer was last absent across a crash, to within 5 seconds', () => {
  clock.now = startMs;
  start();
  tick();
  connected.delete(other);
  tick();
  isLed = false;
  tick();
  [isLed, clock.now] = [true, startMs + 10_000];
  connected.delete(third);
  for (let i = 0; i < 4; i++) tick();
  expect(written()).toBe(sample.toString().replace(/17980995\d\d/g, '1798099560'));
  [connected, met] = [new Set(), []];
  clock.now = startMs + 60_000;
  expect(agos(start())).toEqual([50, 50]);
});

it('AbsenceLog writes its current state on close', () => {
  clock.now = startMs;
  const gone = start();
  tick();
  connected.delete(other);
  for (let i = 0; i < 4; i++) tick();
  gone.close();
  expect(written()).toContain('c0ffee 1798099555\n');
});

it('AbsenceLog records nothing without a leader, or for unseen peers just after startup', () => {
  met = [third];
  const gone = start();
  [isLed, connected] = [false, new Set()];
  tick();
  expect(agos(gone)).toEqual([undefined, undefined]);
  isLed = true;
  expect(agos(gone)).toEqual([undefined, 0]);
  clock.now = 30_000;
  expect(agos(gone)).toEqual([0, 0]);
});

it('AbsenceLog forgets a reconnected or removed member, including after a restart', () => {
  const gone = start();
  tick();
  connected.clear();
  expect(agos(gone)).toEqual([0, 0]);
  connected.add(other);
  members = [1n, other];
  tick();
  [connected, met] = [new Set(), []];
  expect(agos(start())).toEqual([undefined, undefined]);
});

it('AbsenceLog reports no future times after the clock is set back', () => {
  clock.now = startMs;
  const gone = start();
  tick();
  connected.clear();
  expect(agos(gone)).toEqual([0, 0]);
  [clock.now, isLed] = [startMs - 3_600_000, false];
  expect(agos(start())).toEqual([0, 0]);
});

it('AbsenceLog preallocates its file, so that updates need no disk space', () => {
  clock.now = startMs;
  const gone = start();
  tick();
  const file = disk.open(`member/${absenceLogFileName}`, { write: false });
  const [size, sizes] = [file.size(), new Set<number>()];
  for (const id of [other, third]) {
    connected.delete(id);
    tick();
    sizes.add(file.size());
  }
  gone.close();
  expect([written().split('\n').length, [...sizes], disk.list('member')]).toEqual([4, [size], [absenceLogFileName]]);
});

it('AbsenceLog is incomplete if a clustered member lacks the file, until there is a leader', () => {
  [clientUrls, isLed] = [['http://a:1'], false];
  expect(start().isComplete).toBe(false);
  tick();
  expect(disk.list('member')).toEqual([]);
  isLed = true;
  tick();
  expect(start().isComplete).toBe(true);
  disk.unlink(`member/${absenceLogFileName}`);
  members = [1n];
  expect([start().isComplete, disk.list('member')]).toEqual([true, [absenceLogFileName]]);
});

it('AbsenceLog deletes its file when it cannot be updated', () => {
  const fail = prepareWriteFailure();
  start();
  fail();
  connected.clear();
  tick();
  expect(disk.list('member')).toEqual([]);
});

it('AbsenceLog.secondsWithLeader counts up and resets when the leader is lost', () => {
  const gone = start();
  tick();
  const first = gone.secondsWithLeader;
  for (let i = 0; i < 3; i++) tick();
  expect(gone.secondsWithLeader - first).toBe(3);
  isLed = false;
  expect(gone.secondsWithLeader).toBe(0);
  isLed = true;
  expect(gone.secondsWithLeader).toBe(0);
});

it('AbsenceLog warns only once about repeated write failures', () => {
  const fail = prepareWriteFailure();
  const gone = start();
  tick();
  fail();
  for (const id of [other, third]) {
    connected.delete(id);
    tick();
  }
  expect([agos(gone), warnings]).toEqual([[0, 0], 1]);
});
