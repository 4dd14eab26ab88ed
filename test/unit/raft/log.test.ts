import { expect, test } from 'vitest';
import { SeededRandom } from '../../support/seeded-random.ts';
import { RaftLog } from '../../../src/raft/log.ts';
import type { Entry, Snapshot } from '../../../src/raft/types.ts';
import { entries, entry, voters } from './support.ts';

function logOf(
  first: number,
  terms: readonly number[],
  over: { committed?: number; applied?: number; snapshotTerm?: number } = {},
): RaftLog {
  return new RaftLog({
    entries: entries(first, ...terms),
    snapshotIndex: first - 1,
    snapshotTerm: over.snapshotTerm ?? 0,
    committed: over.committed ?? first - 1,
    applied: over.applied ?? first - 1,
    maxCommittedBytes: 1 << 20,
  });
}

const indexes = (list: readonly Entry[]): number[] => list.map((e) => e.Index);

test('RaftLog.termAt returns the terms of stored entries and of the snapshot index', () => {
  const log = logOf(5, [2, 2, 3], { snapshotTerm: 1 });
  expect([3, 4, 5, 6, 7, 8].map((i) => log.termAt(i))).toEqual([undefined, 1, 2, 2, 3, undefined]);
  expect([log.firstIndex, log.lastIndex, log.lastTerm]).toEqual([5, 7, 3]);
});

test('RaftLog.isUpToDate compares by last term, then by last index', () => {
  const log = logOf(1, [1, 2, 2]);
  expect(log.isUpToDate(2, 3)).toBe(true);
  expect(log.isUpToDate(2, 2)).toBe(false);
  expect(log.isUpToDate(3, 1)).toBe(true);
  expect(log.isUpToDate(1, 99)).toBe(false);
});

test('RaftLog.slice respects the byte limit but returns at least one entry', () => {
  const log = new RaftLog({
    entries: [1, 2, 3, 4].map((i) => entry(i, 1, new Uint8Array(84))),
    snapshotIndex: 0,
    snapshotTerm: 0,
    committed: 0,
    applied: 0,
    maxCommittedBytes: 1,
  });
  expect(indexes(log.slice(1, 5, 200))).toEqual([1, 2]);
  expect(indexes(log.slice(2, 5, 0))).toEqual([2]);
  expect(indexes(log.slice(0, 99, Infinity))).toEqual([1, 2, 3, 4]);
  expect(log.slice(5, 9, 100)).toEqual([]);
  expect(log.slice(3, 3, 100)).toEqual([]);
});

test('RaftLog.merge keeps matching entries, replaces conflicting ones and appends new ones', () => {
  const log = logOf(1, [1, 1, 2, 2]);
  log.merge(entries(2, 1, 2));
  expect(log.lastIndex).toBe(4);
  log.merge(entries(3, 2, 3, 3));
  expect([3, 4, 5].map((i) => log.termAt(i))).toEqual([2, 3, 3]);
  log.merge(entries(6, 3));
  expect(log.lastIndex).toBe(6);
  expect(() => log.merge(entries(9, 3))).toThrow('without a gap');
});

test('RaftLog refuses to replace a committed entry or to commit past its last index', () => {
  const log = logOf(1, [1, 1, 1], { committed: 2 });
  expect(() => log.merge(entries(2, 5))).toThrow('never replaced');
  expect(() => log.commitTo(4)).toThrow('only what is in the log');
});

test.each([
  // Columns: maximum index, maximum term, expected index, expected term.
  [9, 3, 6, 2],
  [5, 1, 3, 1],
  [7, 9, 7, 5],
  [2, 0, 0, 0],
  [0, 1, 0, 0],
])('RaftLog.lastWithTermUpTo finds the last entry with index ≤ %i and term ≤ %i', (index, term, at, atTerm) => {
  expect(logOf(1, [1, 1, 1, 2, 2, 2, 5]).lastWithTermUpTo(index, term)).toEqual({ index: at, term: atTerm });
});

test('RaftLog.lastWithTermUpTo stops searching at the compacted part of the log', () => {
  expect(logOf(5, [4, 4], { snapshotTerm: 4 }).lastWithTermUpTo(6, 2)).toEqual({ index: 3, term: 0 });
});

test('RaftLog.takeCommitted returns each entry once, when it is committed and durable', () => {
  const log = logOf(1, [1]);
  log.push(0, 1, new Uint8Array(0));
  log.commitTo(2);
  expect(indexes(log.takeCommitted(99))).toEqual([1]);
  expect(log.hasCommitted(99)).toBe(false);
  expect(indexes(log.unwritten())).toEqual([2]);
  log.beginWrite(1);
  expect(log.unwritten()).toEqual([]);
  log.endWrite(1);
  expect(log.hasCommitted(1)).toBe(false);
  expect(indexes(log.takeCommitted(99))).toEqual([2]);
  expect(() => log.appliedTo(3)).toThrow('handed out');
  log.appliedTo(2);
  log.appliedTo(1);
  expect(log.applied).toBe(2);
});

test('RaftLog.compactTo discards applied entries and refuses unapplied ones', () => {
  const log = logOf(1, [1, 1, 2, 2], { committed: 3, applied: 3 });
  expect(() => log.compactTo(4)).toThrow('only what is applied');
  log.compactTo(3);
  log.compactTo(2);
  expect([log.firstIndex, log.termAt(3), log.termAt(2), log.lastIndex]).toEqual([4, 2, undefined, 4]);
});

test('RaftLog holds back entries after a received snapshot until the snapshot is durable', () => {
  const log = logOf(1, [1, 1, 1], { committed: 1, applied: 1 });
  const snapshot: Snapshot = { data: new Uint8Array(0), metadata: { index: 10, term: 3, confState: voters(1) } };
  log.push(0, 1, new Uint8Array(0));
  log.beginWrite(1);
  log.restore(snapshot, 10, 3);
  expect([log.firstIndex, log.lastIndex, log.committed, log.stable]).toEqual([11, 10, 10, 1]);
  log.merge(entries(11, 3));
  log.commitTo(11);
  log.beginWrite(2);
  expect(log.hasUnwritten).toBe(false);
  log.endWrite(1);
  expect([log.stable, log.hasCommitted(99)]).toEqual([1, false]);
  log.endWrite(2);
  expect([log.stable, log.pendingSnapshot]).toEqual([11, undefined]);
  expect(indexes(log.takeCommitted(99))).toEqual([11]);
});

test('RaftLog slices, truncates and writes the right entries when it starts after a snapshot', () => {
  const log = logOf(5, [1, 1, 2], { committed: 6, applied: 6 });
  const slices = [
    [1, 7],
    [6, 99],
    [6, 7],
    [1, 3],
    [7, 6],
  ] as const;
  expect(slices.map(([lo, hi]) => indexes(log.slice(lo, hi, Infinity)))).toEqual([[5, 6], [6, 7], [6], [], []]);
  log.push(0, 2, new Uint8Array(0));
  log.push(0, 2, new Uint8Array(0));
  for (const upTo of [5, 6, 5]) log.compactTo(upTo);
  expect([log.firstIndex, log.snapshotIndex, log.lastIndex, log.termAt(6), log.lastTerm]).toEqual([7, 6, 9, 1, 2]);
  expect(indexes(log.unwritten())).toEqual([8, 9]);
  log.merge(entries(8, 3));
  expect([log.lastIndex, log.lastTerm, log.stable]).toEqual([8, 3, 7]);
  expect(indexes(log.unwritten())).toEqual([8]);
});

test('RaftLog.firstChange finds the first ConfChange in an inclusive index range', () => {
  const log = new RaftLog({
    entries: [1, 2, 2, 3].map((term, i) => entry(i + 5, term, new Uint8Array(1 << i), [0, 1, 0, 2][i])),
    snapshotIndex: 4,
    snapshotTerm: 1,
    committed: 4,
    applied: 4,
    maxCommittedBytes: 1,
  });
  const spans = [
    [5, 8],
    [6, 6],
    [7, 8],
    [7, 7],
    [8, 7],
  ] as const;
  expect(spans.map(([lo, hi]) => log.firstChange(lo, hi))).toEqual([6, 6, 8, 0, 0]);
});

test.each([
  // Each entry has 20 bytes. Two entries reach a limit of 40, and a limit of 41 lets a third one through.
  [40, [[1, 2], [], [3, 4], []]],
  [41, [[1, 2], [3], [4], [5]]],
])('RaftLog pauses at a limit of %i unapplied bytes until a full batch is applied', (maxCommittedBytes, expected) => {
  const log = new RaftLog({
    entries: [1, 2, 3, 4, 5].map((i) => entry(i, 1, new Uint8Array(4))),
    snapshotIndex: 0,
    snapshotTerm: 0,
    committed: 5,
    applied: 0,
    maxCommittedBytes,
  });
  const taken = [log.takeCommitted(99), log.takeCommitted(99)];
  expect(log.hasCommitted(99)).toBe(false);
  log.appliedTo(1);
  expect(log.hasCommitted(99)).toBe(false);
  log.appliedTo(2);
  taken.push(log.takeCommitted(99), log.takeCommitted(99));
  expect(taken.map(indexes)).toEqual(expected);
});

test('RaftLog never lowers the commit index, and advances durableCommit as writes complete', () => {
  const log = logOf(1, [1, 1, 1, 1], { committed: 1, applied: 1 });
  log.commitTo(2);
  log.commitTo(1);
  log.beginWrite(1);
  log.commitTo(3);
  log.beginWrite(2);
  log.commitTo(4);
  const durable = [1, 2].map((token) => {
    const before = log.durableCommit;
    log.endWrite(token);
    return [before, log.durableCommit];
  });
  expect([log.committed, durable]).toEqual([
    4,
    [
      [1, 2],
      [2, 3],
    ],
  ]);
});

test('RaftLog writes and waits for a second snapshot that arrives while one is pending', () => {
  const log = logOf(1, [1]);
  const snapshots = [10, 20].map((index): Snapshot => ({
    data: new Uint8Array(0),
    metadata: { index, term: 1, confState: voters(1) },
  }));
  const open = (): unknown[] => [
    log.hasUnwrittenSnapshot,
    log.hasUnwritten,
    log.pendingSnapshot?.metadata?.index,
    log.stable,
  ];
  log.restore(snapshots[0]!, 10, 1);
  expect(open()).toEqual([true, true, 10, 0]);
  log.beginWrite(1);
  expect(open()).toEqual([false, false, 10, 0]);
  log.restore(snapshots[1]!, 20, 1);
  expect(open()).toEqual([true, true, 20, 0]);
  log.endWrite(1);
  expect(open()).toEqual([true, true, 20, 10]);
  log.beginWrite(2);
  log.endWrite(2);
  expect(open()).toEqual([false, false, undefined, 20]);
  log.merge(entries(21, 1));
  log.commitTo(21);
  log.beginWrite(3);
  expect(log.hasCommitted(99)).toBe(false);
  log.endWrite(3);
  expect(indexes(log.takeCommitted(99))).toEqual([21]);
});

test('RaftLog.stable matches a disk model under random writes and conflicts', () => {
  const random = new SeededRandom(21);
  for (let round = 0; round < 300; round++) {
    const log = logOf(1, []);
    let disk: Entry[] = [];
    const writes: { token: number; entries: Entry[] }[] = [];
    let token = 0;
    let term = 1;
    for (let step = 0; step < 80; step++) {
      const dice = random.u32() % 10;
      if (dice < 4) {
        if (random.u32() % 3 === 0) term++;
        const first = log.committed + 1 + (random.u32() % (log.lastIndex - log.committed + 1));
        // Sometimes use an earlier term, so that an index returns to a term that it had before (the ABA problem).
        const past = Math.max(log.termAt(first - 1) ?? 0, term - (random.u32() % 3));
        log.merge(entries(first, ...Array.from({ length: 1 + (random.u32() % 3) }, () => past)));
      } else if (dice < 7) {
        writes.push({ token: ++token, entries: log.unwritten() });
        log.beginWrite(token);
      } else {
        const write = writes.shift();
        if (write === undefined) continue;
        const first = write.entries[0];
        if (first !== undefined) disk = [...disk.slice(0, first.Index - 1), ...write.entries];
        log.endWrite(write.token);
      }
      // Disk and memory must agree up to `stable`, and `stable` must be as high as the completed writes allow.
      for (let i = 1; i <= log.stable; i++)
        if (disk[i - 1]?.Term !== log.termAt(i)) expect.fail(`${i} is not durable in round ${round}`);
      const pending = writes.reduce((least, w) => Math.min(least, w.entries[0]?.Index ?? Infinity), log.lastIndex + 1);
      const unwritten = log.unwritten()[0]?.Index ?? Infinity;
      const allowed = Math.min(pending - 1, unwritten - 1, log.lastIndex);
      if (log.stable !== allowed) expect.fail(`durable up to ${log.stable} instead of ${allowed} in round ${round}`);
      if (random.u32() % 8 === 0) log.commitTo(Math.min(log.stable, log.lastIndex));
    }
  }
});
