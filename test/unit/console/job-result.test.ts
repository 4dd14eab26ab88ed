import { expect, it } from 'vitest';
import { resultAfterRun } from '../../../src/console/job-result.ts';

const run = { isUndo: false, isComplete: false, done: 0, unsure: 0, skipped: 0 };

it.each([
  ['planned', {}, 'planned'],
  ['planned', { done: 1 }, 'interrupted'],
  ['planned', { unsure: 1 }, 'interrupted'],
  ['interrupted', { isComplete: true }, 'done'],
  ['done', { done: 1 }, 'done'],
  ['done', { isUndo: true }, 'done'],
  ['done', { isUndo: true, isComplete: true, skipped: 1 }, 'done'],
  ['done', { isUndo: true, isComplete: true, skipped: 1, done: 1 }, 'partly-undone'],
  ['interrupted', { isUndo: true, done: 1 }, 'undo-interrupted'],
  ['undo-interrupted', { isUndo: true, isComplete: true, skipped: 1 }, 'partly-undone'],
  ['undo-interrupted', { isUndo: true, isComplete: true }, 'undone'],
] as const)('a job in the state %s, after the run %j, is %s', (state, outcome, after) => {
  expect(resultAfterRun({ state, done: 0 }, { ...run, ...outcome }).state).toBe(after);
});

it('a resumed run that fails early keeps the counts of the first', () => {
  const first = { state: 'interrupted', done: 300, unsure: 100 } as const;
  expect(resultAfterRun(first, { ...run, done: 100, unsure: 100 })).toEqual(first);
  expect(resultAfterRun(first, { ...run, done: 500 })).toEqual({ state: 'interrupted', done: 500, unsure: 0 });
});
