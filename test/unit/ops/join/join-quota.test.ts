import { expect, it } from 'vitest';
import { checkJoinQuota } from '../../../../src/ops/join/join-quota.ts';

const gib = 2 ** 30;

it.each([
  ['the default, with more data', 0, 3 * gib, 8 * gib, 'exceeded'],
  ['the default, with less data', 0, gib, 8 * gib, 'smaller'],
  ['the default, where the others have no limit', 0, gib, -1, 'smaller'],
  ['the default, with more data and an unknown quota', 0, 3 * gib, 0, 'exceeded'],
  ['the default, with less data and an unknown quota', 0, gib, 0, undefined],
  ['the same as that of a full cluster', 8 * gib, 9 * gib, 8 * gib, undefined],
  ['no limit', -1, 3 * gib, 8 * gib, undefined],
])('a quota that is %s', (_what, own, dbSize, dbSizeQuota, kind) => {
  expect(checkJoinQuota(own, { dbSize, dbSizeQuota })?.kind).toBe(kind);
});
