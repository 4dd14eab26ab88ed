import { expect, it } from 'vitest';
import { judgeLastRun, skipMissedPeriods } from '../../../../src/bulk/locks/last-run.ts';

const minute = 60_000;

it.each([
  ['no run is recorded', undefined, 0, 'due'],
  ['cron fires a little early', -59, 0, 'due'],
  ['90 % of the period have passed', -54, 0, 'due'],
  ['less has passed', -53, 0, 'recent'],
  ['this caller has waited for the lock for longer than a period', -1, 120, 'recent'],
  ['a later caller got the lock first', 90, 120, 'recent'],
  ["the other machine's clock is ahead by less than a period", 59, 0, 'recent'],
  ["the other machine's clock is ahead by more", 61, 0, 'future'],
])('judges an hourly run when %s', (_, lastMinute, nowMinute, verdict) => {
  const run = { name: 'job', periodMs: 60 * minute, startedAtMs: 0 };
  expect(judgeLastRun(run, lastMinute && lastMinute * minute, nowMinute * minute)).toBe(verdict);
});

it.each([
  [-5, 0],
  [59, 0],
  [60, 60],
  [250, 240],
])('an hourly run that has waited for %i minutes is recorded at minute %i', (waited, recorded) => {
  const run = { name: 'job', periodMs: 60 * minute, startedAtMs: 0 };
  expect(skipMissedPeriods(run, waited * minute).startedAtMs).toBe(recorded * minute);
});
