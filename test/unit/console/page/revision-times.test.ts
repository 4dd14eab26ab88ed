// Tests how the console page records the time at which it first saw each revision.
import { beforeEach, expect, it } from 'vitest';
import {
  clearRevisionTimes,
  recordRevisionTime,
  revisionFirstSeenAt,
} from '../../../../src/console/page/revision-times.ts';

beforeEach(clearRevisionTimes);

it('revisionFirstSeenAt returns the time of the first feed message that covered a revision', () => {
  recordRevisionTime(5, 1_000);
  recordRevisionTime(5, 16_000);
  recordRevisionTime(8, 31_000);
  expect(revisionFirstSeenAt(5)).toBeUndefined();
  expect([6, 8].map((revision) => revisionFirstSeenAt(revision)?.getTime())).toEqual([31_000, 31_000]);
});

it('revisionFirstSeenAt is undefined for revisions written while the page was disconnected', () => {
  const hours = 3_600_000;
  recordRevisionTime(5, 0);
  recordRevisionTime(9, 8 * hours);
  recordRevisionTime(10, 8 * hours + 200);
  expect(revisionFirstSeenAt(7)).toBeUndefined();
  expect(revisionFirstSeenAt(9)).toBeUndefined();
  expect(revisionFirstSeenAt(10)?.getTime()).toBe(8 * hours + 200);
});
