import { expect, it } from 'vitest';
import { sumOverMembers } from '../../../../src/console/methods/cluster.ts';

it('sumOverMembers gives each client one row', () => {
  const rates = { callsPerSecond: 1, bytesPerSecond: 2, keysScannedPerSecond: 3, watchers: 4 };
  const load = (member: string, user: string) => ({ member, user, address: '10.0.0.1', userAgent: 'go', ...rates });
  expect(sumOverMembers([load('b', 'app'), load('a', 'app'), load('b', 'root')])).toEqual([
    { ...load('a, b', 'app'), callsPerSecond: 2, bytesPerSecond: 4, keysScannedPerSecond: 6, watchers: 8 },
    load('b', 'root'),
  ]);
});
