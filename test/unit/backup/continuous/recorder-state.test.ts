import { expect, it } from 'vitest';
import { classifyWatchProgress, nextRecorderState } from '../../../../src/backup/continuous/recorder-state.ts';

const healthy = {
  hasEnded: false,
  isStopRequested: false,
  isBufferFull: false,
  hasProblem: false,
  hasBase: true,
  isWatchOpen: true,
};

it.each([
  [{}, 'following'],
  [{ hasBase: false }, 'resuming'],
  [{ isWatchOpen: false }, 'resuming'],
  [{ hasProblem: true, hasBase: false }, 'stalled'],
  [{ isBufferFull: true, hasProblem: true }, 'storage-full'],
  [{ isStopRequested: true, isBufferFull: true }, 'draining'],
  [{ hasEnded: true, isStopRequested: true }, 'stopped'],
] as const)('nextRecorderState with %j returns %s', (facts, state) => {
  expect(nextRecorderState('following', { ...healthy, ...facts })).toBe(state);
  expect(nextRecorderState('stopped', { ...healthy, ...facts })).toBe('stopped');
});

it('classifyWatchProgress reports a stuck watch only if pending changes do not arrive', () => {
  const before = { revision: 5, partialBytes: 2, atMs: 0 };
  expect([5000, 10_000, 25_000].map((atMs) => classifyWatchProgress(before, { ...before, atMs }, false))).toEqual([
    'waiting',
    'slow',
    'stuck',
  ]);
  const late = { ...before, atMs: 25_000 };
  expect(classifyWatchProgress(before, late, true)).toBe('healthy');
  expect(classifyWatchProgress(before, { ...late, partialBytes: 2000 }, false)).toBe('stuck');
  for (const progress of [{ revision: 6 }, { partialBytes: 50_000 }])
    expect(classifyWatchProgress(before, { ...late, ...progress }, false)).toBe('healthy');
});
