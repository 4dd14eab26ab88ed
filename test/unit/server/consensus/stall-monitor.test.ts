import { expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { StallMonitor } from '../../../../src/server/consensus/stall-monitor.ts';

it.each([
  { disk: 'is slow but advances', syncsMs: [2900, 2900, 2900], behindAfterMs: 0, states: [] },
  { disk: 'hangs while the others commit', syncsMs: [3100], behindAfterMs: 0, states: ['outdated'] },
  { disk: 'takes 10 s for every sync', syncsMs: [10_000, 10_000], behindAfterMs: 0, states: ['outdated'] },
  { disk: 'recovers and is idle', syncsMs: [5000, 0], behindAfterMs: 0, states: ['outdated', 'none'] },
  { disk: 'recovers under load', syncsMs: [5000, 100, 100], behindAfterMs: 0, states: ['outdated', 'none'] },
  { disk: 'is a little slower than other slow disks', syncsMs: [5000, 5000], behindAfterMs: 4000, states: [] },
  { disk: 'hangs like all others', syncsMs: [7000], behindAfterMs: Infinity, states: ['read-only'] },
  { disk: 'hangs longer than the others', syncsMs: [20_000], behindAfterMs: 9000, states: ['read-only', 'outdated'] },
])('StallMonitor reports $states when the disk $disk', ({ syncsMs, behindAfterMs, states }) => {
  const monitor = new StallMonitor({ electionMs: 1000, requestTimeoutMs: 7000 }, silentLog);
  const reported: string[] = [];
  monitor.onChange((state) => reported.push(state));
  for (const syncMs of syncsMs)
    for (let ms = Math.min(100, syncMs); ms <= syncMs; ms += 100) monitor.update(ms, ms > behindAfterMs);
  expect(reported).toEqual(states);
});
