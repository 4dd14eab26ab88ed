// Tests how a continuous backup tracks the time up to which it has all changes, and the end of an outage.
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { ReplicationLag } from '../../../../src/backup/continuous/replication-lag.ts';
import { ChainTailChecksums } from '../../../../src/backup/continuous/tail-checksums.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['Date'], now: 0 }));
afterEach(() => void vi.useRealTimers());

const row = { tombstone: false, value: new Uint8Array(8) };

it('ReplicationLag advances its covered time although the cluster is always slightly ahead', () => {
  const tail = new ChainTailChecksums(10);
  const standing = new ReplicationLag(tail, 0, new RealClock());
  for (let second = 1; second <= 100; second++) {
    // The cluster always reports a revision that is two ahead of the changes received so far.
    standing.saw(tail.last + 2, second * 1000);
    for (let i = 0; i < 3; i++) tail.add([row]);
    expect(standing.coveredMs).toBe(second * 1000);
  }
  standing.saw(tail.last + 2, 101_000);
  tail.add([row]);
  standing.saw(tail.last + 2, 102_000);
  expect(standing.coveredMs).toBe(100_000);
  tail.add([row]);
  expect(standing.coveredMs).toBe(101_000);
});

it('ReplicationLag reports each failure of an outage once, and clears it after catching up', () => {
  const tail = new ChainTailChecksums(10);
  const standing = new ReplicationLag(tail, 0, new RealClock());
  expect(standing.tryClearProblem(true)).toBe(false);
  vi.setSystemTime(1000);
  expect([standing.fails('cluster', 'a'), standing.fails('watch', 'b'), standing.fails('watch', 'c')]).toEqual([
    true,
    true,
    false,
  ]);
  expect(standing.fault).toBe('c');
  standing.saw(11, 2000);
  expect(standing.tryClearProblem(true)).toBe(false);
  tail.add([row]);
  // The outage is not cleared while no watch is open, since the backup would miss the next change.
  expect(standing.tryClearProblem(false)).toBe(false);
  expect(standing.tryClearProblem(true)).toBe(true);
  expect([standing.fault, standing.tryClearProblem(true), standing.fails('watch', 'd')]).toEqual([
    undefined,
    false,
    true,
  ]);
});

it('ReplicationLag uses the current time after the clock is set back', () => {
  const day = 86_400_000;
  const tail = new ChainTailChecksums(10);
  const standing = new ReplicationLag(tail, 0, new RealClock());
  vi.setSystemTime(day);
  standing.saw(10, day);
  standing.fails('cluster', 'a');
  vi.setSystemTime(1000);
  standing.saw(10, 1000);
  expect(standing.coveredMs).toBe(1000);
  expect(standing.tryClearProblem(true)).toBe(false);
  standing.saw(10, 2000);
  expect(standing.tryClearProblem(true)).toBe(true);
});

it('ReplicationLag passes all observations that the chain has reached at once', () => {
  const tail = new ChainTailChecksums(10);
  const lag = new ReplicationLag(tail, 0, new RealClock());
  lag.saw(11, 1000);
  lag.saw(11, 2000);
  tail.add([row]);
  expect(lag.coveredMs).toBe(2000);
});

it('ReplicationLag ignores a response that arrives after a newer one', () => {
  const lag = new ReplicationLag(new ChainTailChecksums(10), 0, new RealClock());
  lag.saw(10, 5000);
  lag.saw(10, 4000);
  expect(lag.coveredMs).toBe(5000);
});

it('ReplicationLag marks changes as late when they come from a member that hung', () => {
  const tail = new ChainTailChecksums(10);
  const standing = new ReplicationLag(tail, 0, new RealClock());
  for (const [revision, answerMs, nowMs, late] of [
    [10, 5000, 9000, 0],
    [10, 10_000, 19_000, 0],
    [10, 15_000, 26_000, 12],
    // Another member has already reported revision 11.
    [11, 20_000, 29_000, 11],
    [11, 25_000, 31_000, 12],
  ] as const) {
    standing.saw(revision, answerMs);
    vi.setSystemTime(nowMs);
    standing.beat();
    standing.markResponsive();
    expect(standing.lastLateRevision(12)).toBe(late);
  }
});

it('ReplicationLag does not mark changes as late just because a revision probe is denied', () => {
  const standing = new ReplicationLag(new ChainTailChecksums(10), 0, new RealClock());
  vi.setSystemTime(60_000);
  standing.beat();
  standing.markResponsive();
  standing.refused();
  vi.setSystemTime(65_000);
  expect(standing.lastLateRevision(12)).toBe(0);
  vi.setSystemTime(75_000);
  expect(standing.lastLateRevision(12)).toBe(12);
});

it('ReplicationLag marks changes as late after the process was suspended', () => {
  const standing = new ReplicationLag(new ChainTailChecksums(10), 0, new RealClock());
  vi.setSystemTime(60_000);
  standing.saw(10, 60_000);
  expect(standing.lastLateRevision(12)).toBe(12);
  standing.markResponsive();
  expect(standing.lastLateRevision(12)).toBe(0);
});

it('ReplicationLag follows a backlog, and is current as soon as the backlog has arrived', () => {
  const tail = new ChainTailChecksums(10);
  const lag = new ReplicationLag(tail, 0, new RealClock());
  for (let second = 1; second <= 2000; second++) lag.saw(second <= 3 ? 11 : 12, second * 1000);
  expect(lag.coveredMs).toBe(0);
  tail.add([row]);
  expect(lag.coveredMs).toBe(3000);
  tail.add([row]);
  expect(lag.coveredMs).toBe(2_000_000);
});
