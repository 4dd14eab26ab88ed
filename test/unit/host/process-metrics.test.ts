// Tests a member's process metrics against independent measurements from Node.
import fs, { closeSync, openSync } from 'node:fs';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { describe, expect, it, vi } from 'vitest';
import { processMetricReaders, readMemoryUsage } from '../../../src/host/process-metrics.ts';
import { startRuntimeMetrics } from '../../../src/host/runtime-metrics.ts';
import { stubModule } from '../../support/stub-module.ts';
import { sleep, until } from '../../support/wait.mjs';

/** Blocks the event loop for `ms` milliseconds. */
function block(ms: number): void {
  const end = performance.now() + ms;
  while (performance.now() < end);
}

describe('process metrics', () => {
  it('report resident memory in bytes', () => {
    const { rss } = process.memoryUsage();
    expect(processMetricReaders.residentBytes() / rss).toBeGreaterThan(0.5);
    expect(processMetricReaders.residentBytes() / rss).toBeLessThan(2);
  });

  it.runIf(process.platform === 'linux')('report virtual memory and its limit', () => {
    expect(processMetricReaders.virtualBytes()).toBeGreaterThan(processMetricReaders.residentBytes());
    expect(processMetricReaders.virtualBytesMax()).toBeGreaterThan(processMetricReaders.virtualBytes());
  });

  it('report CPU time and start time in seconds', () => {
    const before = processMetricReaders.cpuSeconds();
    const { user, system } = process.cpuUsage();
    expect(before).toBeCloseTo((user + system) / 1e6, 0);
    expect(Math.abs(processMetricReaders.startSeconds() - performance.timeOrigin / 1000)).toBeLessThan(0.011);
  });

  it.skipIf(process.platform === 'win32')('count open file descriptors', async () => {
    // Retry, since other code in this process may open and close files at the same time.
    await until('five more', () => {
      const before = processMetricReaders.openFds();
      const fds = Array.from({ length: 5 }, () => openSync('/dev/null', 'r'));
      const more = processMetricReaders.openFds() - before;
      for (const fd of fds) closeSync(fd);
      return more === 5;
    });
    expect(processMetricReaders.maxFds()).toBeGreaterThan(processMetricReaders.openFds());
    expect(processMetricReaders.threads()).toBeGreaterThan(process.platform === 'linux' ? 1 : 0);
  });

  it.runIf(process.platform === 'linux')('report memory and the descriptor limit without /proc', () => {
    const limit = processMetricReaders.maxFds();
    const fail = (): never => {
      throw Object.assign(new Error('no /proc'), { code: 'ENOENT' });
    };
    const usage = vi.spyOn(process, 'memoryUsage').mockImplementation(fail);
    const restore = stubModule(fs, { readFileSync: fail });
    try {
      expect(processMetricReaders.maxFds()).toBe(limit);
      expect(processMetricReaders.residentBytes()).toBeGreaterThan(readMemoryUsage().heapUsed);
    } finally {
      restore();
      usage.mockRestore();
    }
  });
});

it('runtime metrics report event loop delay, utilization and heap use', async () => {
  const figures = startRuntimeMetrics();
  expect(figures.loopDelay()).toMatchObject({
    count: 0,
    sum: 0,
    quantiles: [
      [0.5, 0],
      [0.9, 0],
      [0.99, 0],
      [1, 0],
    ],
  });
  // The event loop delay is sampled every 20 ms, so a stall shows only with a sample before and after it.
  const looks = (): Promise<void> => sleep(50);
  let latest = 0;
  await until('a stall to show', async () => {
    await looks();
    block(200);
    await looks();
    const { count, sum, quantiles } = figures.loopDelay();
    latest = quantiles.at(-1)?.[1] ?? 0;
    expect(sum).toBeLessThanOrEqual(count * latest + 0.001);
    return latest > 0.1;
  });
  // The value is in seconds, not milliseconds.
  expect(latest).toBeLessThan(30);
  figures.loopUtilization();
  block(50);
  expect(figures.loopUtilization()).toBeGreaterThan(0.5);
  const { used, total, limit } = figures.heap();
  expect([used > 1e6, used <= total, total < limit]).toEqual([true, true, true]);
});

it('allocated bytes include short-lived objects that a major garbage collection frees', () => {
  setFlagsFromString('--expose-gc');
  const collectGarbage = runInNewContext('gc') as () => void;
  const figures = startRuntimeMetrics();
  const before = figures.allocated();
  const recent: number[][] = [];
  for (let i = 0; i < 1_000_000; i++) recent[i % 16] = [i, i];
  collectGarbage();
  expect(figures.allocated() - before).toBeGreaterThan(10e6);
});
