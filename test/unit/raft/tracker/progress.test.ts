import { expect, test } from 'vitest';
import { Progress } from '../../../../src/raft/tracker/progress.ts';

const inFlightMax = 2;

function progress(match: number, next: number): Progress {
  const p = new Progress(2n, next, false, inFlightMax);
  p.match = match;
  return p;
}

test('Progress in probe state pauses after one message until it is answered', () => {
  const p = progress(3, 8);
  expect(p.isPaused).toBe(false);
  p.sent(2);
  expect([p.isPaused, p.next]).toEqual([true, 8]);
  expect(p.rejected(5, 4)).toBe(false);
  expect(p.rejected(7, 5)).toBe(true);
  expect([p.isPaused, p.next]).toEqual([false, 6]);
  // A rejection never moves `next` back to an acknowledged entry.
  expect(p.rejected(5, 0)).toBe(true);
  expect(p.next).toBe(4);
});

test('Progress in replicate state advances next until the inflight window is full', () => {
  const p = progress(3, 4);
  p.becomeReplicate();
  p.sent(2);
  expect([p.next, p.isPaused, p.hasRoom]).toEqual([6, false, true]);
  p.sent(1);
  expect([p.next, p.isPaused, p.hasRoom]).toEqual([7, true, false]);
  expect(p.acknowledged(5)).toBe(true);
  p.inflights.freeUpTo(5);
  expect([p.match, p.next, p.isPaused]).toEqual([5, 7, false]);
  expect(p.acknowledged(5)).toBe(false);
  expect(p.acknowledged(4)).toBe(false);
});

test('Progress in replicate state resets next on a rejection and ignores stale rejections', () => {
  const p = progress(3, 4);
  p.becomeReplicate();
  p.sent(2);
  expect(p.rejected(3, 0)).toBe(false);
  expect(p.rejected(5, 5)).toBe(true);
  expect(p.next).toBe(4);
});

test('Progress resumes probing after the pending snapshot, or after match if there is none', () => {
  const p = progress(3, 4);
  p.becomeSnapshot(10);
  expect([p.isPaused, p.next, p.pendingSnapshot]).toEqual([true, 11, 10]);
  p.becomeProbe();
  expect([p.isPaused, p.next, p.pendingSnapshot]).toEqual([false, 11, 0]);
  p.becomeSnapshot(10);
  p.pendingSnapshot = 0;
  p.becomeProbe();
  expect(p.next).toBe(4);
});

test('Progress.canRaiseCommit is true only for an unsent commit index that the follower can use', () => {
  const p = progress(3, 4);
  p.becomeReplicate();
  p.sentCommit = 2;
  expect(p.canRaiseCommit(2)).toBe(false);
  expect(p.canRaiseCommit(3)).toBe(true);
  p.sentCommit = 3;
  expect(p.canRaiseCommit(9)).toBe(false);
  p.sent(3);
  expect(p.canRaiseCommit(9)).toBe(true);
  // On a return to probing, `sentCommit` is lowered to exclude the entries that must be sent again.
  p.sentCommit = 6;
  p.becomeProbe();
  expect(p.sentCommit).toBe(3);
});

/** Returns the fields of a Progress as a plain object. */
function known(p: Progress): object {
  const { match, next, state, sentCommit, pendingSnapshot, paused, recentActive, inflights } = p;
  return { match, next, state, sentCommit, pendingSnapshot, paused, recentActive, inFlight: inflights.count };
}
const nothing = { match: 0, sentCommit: 0, pendingSnapshot: 0, paused: false, recentActive: true, inFlight: 0 };

test('a new Progress starts in probe state and counts as recently active', () => {
  expect([0, 1, 7].map((next) => known(new Progress(2n, next, true, inFlightMax)))).toEqual(
    [1, 1, 7].map((next) => ({ ...nothing, next, state: 'probe' })),
  );
});

test('Progress.restart resets all state to the given match and next', () => {
  const p = progress(3, 4);
  p.becomeReplicate();
  p.sent(3);
  p.sent(1);
  p.sentCommit = 3;
  p.restart(0, 12);
  expect(known(p)).toEqual({ ...nothing, next: 12, state: 'probe', recentActive: false });
  p.becomeSnapshot(9);
  p.restart(11, 12);
  expect(known(p)).toEqual({ ...nothing, match: 11, next: 12, state: 'probe', recentActive: false });
});

test('Progress keeps match and resets flow control on state transitions', () => {
  const p = progress(0, 1);
  p.sent(1);
  expect(p.acknowledged(4)).toBe(true);
  expect(known(p)).toEqual({ ...nothing, match: 4, next: 5, state: 'probe' });
  p.sent(0);
  p.becomeReplicate();
  expect(known(p)).toEqual({ ...nothing, match: 4, next: 5, state: 'replicate' });
  // An empty message does not count against the inflight limit.
  p.sent(0);
  expect(known(p)).toEqual({ ...nothing, match: 4, next: 5, state: 'replicate' });
  p.sent(2);
  p.sent(1);
  expect(known(p)).toEqual({ ...nothing, match: 4, next: 8, state: 'replicate', paused: true, inFlight: 2 });
  p.becomeSnapshot(10);
  expect(known(p)).toEqual({ ...nothing, match: 4, next: 11, state: 'snapshot', sentCommit: 10, pendingSnapshot: 10 });
  p.becomeSnapshot(2);
  expect(known(p)).toEqual({ ...nothing, match: 4, next: 5, state: 'snapshot', sentCommit: 2, pendingSnapshot: 2 });
  p.becomeReplicate();
  p.sent(2);
  p.becomeProbe();
  expect(known(p)).toEqual({ ...nothing, match: 4, next: 5, state: 'probe', sentCommit: 2 });
  const fresh = progress(0, 6);
  fresh.becomeProbe();
  expect(fresh.next).toBe(1);
});

test.each([
  // Columns: rejected index, the follower's hint, and the expected next index.
  [7, 9, 7],
  [7, 7, 7],
  [7, 6, 7],
  [7, 5, 6],
  [7, 3, 4],
  [7, 1, 4],
])('Progress handles a probe rejected at %i with hint %i by setting next to %i', (rejected, hint, next) => {
  const p = progress(3, 8);
  p.sentCommit = 6;
  p.sent(1);
  expect(p.rejected(rejected, hint)).toBe(true);
  expect([p.next, p.sentCommit, p.paused]).toEqual([next, Math.min(6, next - 1), false]);
});
