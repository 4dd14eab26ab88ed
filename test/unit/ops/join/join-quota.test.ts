import { expect, it } from 'vitest';
import { checkJoinQuota } from '../../../../src/ops/join/join-quota.ts';

const gib = 2 ** 30;

it.each([
  ['reports "exceeded" if the data is larger than the default quota', 0, 3 * gib, 8 * gib, 'exceeded'],
  ['reports "smaller" if the data fits but the cluster has a larger quota', 0, gib, 8 * gib, 'smaller'],
  ['reports "smaller" if the cluster has no quota', 0, gib, -1, 'smaller'],
  ['reports "exceeded" for too much data even if the cluster’s quota is unknown', 0, 3 * gib, 0, 'exceeded'],
  ['passes if the data fits and the cluster’s quota is unknown', 0, gib, 0, undefined],
  ['passes if the quota equals that of a full cluster', 8 * gib, 9 * gib, 8 * gib, undefined],
  ['passes if the joining member has no quota', -1, 3 * gib, 8 * gib, undefined],
])('checkJoinQuota %s', (_what, own, dbSize, dbSizeQuota, kind) => {
  expect(checkJoinQuota(own, { dbSize, dbSizeQuota })?.kind).toBe(kind);
});
