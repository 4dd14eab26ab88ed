// Tests how a member releases heap memory.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { getHeapSpaceStatistics } from 'node:v8';
import { describe, expect, it } from 'vitest';
import { buildSync } from 'esbuild';
import { collectGarbageWhenIdle, realHeapControl } from '../../../src/host/heap.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('collectGarbageWhenIdle', () => {
  interface Heap {
    cpu: number;
    readonly collected: number;
    readonly trimmed: number;
  }
  function member(youngBytes: number, cacheBytes = 0): { heap: Heap; lookAfter: (cpuMs: number) => Promise<void> } {
    const clock = new FakeClock({ startMs: 1000 });
    const heap = { cpu: 5_000, collected: 0, trimmed: 0 };
    collectGarbageWhenIdle(clock, {
      cpuMs: () => heap.cpu,
      youngBytes: () => youngBytes,
      release: () => Promise.resolve(cacheBytes),
      collect: () => heap.collected++,
      trim: () => heap.trimmed++,
    });
    const lookAfter = async (cpuMs: number): Promise<void> => {
      heap.cpu += cpuMs;
      clock.fire();
      await Promise.resolve();
    };
    return { heap, lookAfter };
  }

  it('collects once after each busy period, when the member has become idle', async () => {
    const { heap, lookAfter } = member(32 * 2 ** 20);
    for (const cpuMs of [8_000, 149, 149, 150, 149, 149, 149]) await lookAfter(cpuMs);
    expect(heap.collected).toBe(0);
    await lookAfter(50);
    expect(heap.collected).toBe(1);
    for (let i = 0; i < 10; i++) await lookAfter(50);
    expect(heap.collected).toBe(1);
    for (const cpuMs of [500, 50, 50, 50, 50]) await lookAfter(cpuMs);
    expect(heap.collected).toBe(2);
  });

  it('skips the collection when it would free little memory', async () => {
    const small = 2 * 2 ** 20;
    for (const [cacheBytes, collected] of [
      [small - 1, 0],
      [small, 1],
    ] as const) {
      const { heap, lookAfter } = member(small, cacheBytes);
      for (let i = 0; i < 10; i++) await lookAfter(50);
      expect(heap.collected).toBe(collected);
    }
  });

  it("trims malloc's free memory under load and once afterwards, without a collection", async () => {
    const { heap, lookAfter } = member(0);
    for (let i = 0; i < 3; i++) await lookAfter(5_000);
    expect(heap.trimmed).toBe(3);
    for (let i = 0; i < 10; i++) await lookAfter(50);
    expect([heap.trimmed, heap.collected]).toEqual([4, 0]);
  });

  it('reduces the memory use of the real V8 heap', async () => {
    // Retain objects to make V8's young generation grow.
    const kept: object[] = [];
    while (realHeapControl.youngBytes() < 4 * 2 ** 20) for (let i = 0; i < 10_000; i++) kept.push({ i });
    const used = (): number =>
      getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')?.space_used_size ?? NaN;
    kept.length = 0;
    for (let i = 0; i < 10_000; i++) kept.push({ i });
    const before = used();
    const clock = new FakeClock({ startMs: 1000 });
    collectGarbageWhenIdle(clock, {
      ...realHeapControl,
      cpuMs: () => 0,
      release: () => Promise.resolve(0),
      trim: () => {},
    });
    for (let i = 0; i < 4; i++) clock.fire();
    await Promise.resolve();
    expect(used()).toBeLessThan(before);
  });
});

describe('V8 young generation limit', () => {
  it('keeps the young generation small under load and lets it regrow after idling', () => {
    const dir = mkdtempSync(join(tmpdir(), 'tsetcd-heap-'));
    try {
      const bundle = join(dir, 'heap.mjs');
      const entry = join(import.meta.dirname, '../../../src/host/heap.ts');
      const esbuild = join(import.meta.dirname, '../../../node_modules/.bin/esbuild');
      execFileSync(esbuild, [
        entry,
        '--bundle',
        '--platform=node',
        '--format=esm',
        `--outfile=${bundle}`,
        '--log-level=error',
      ]);
      const script = join(dir, 'load.mjs');
      writeFileSync(
        script,
        `import { limitHeapGrowth, realHeapControl } from './heap.mjs';
         const turn = () => new Promise((resolve) => setImmediate(resolve));
         const load = async () => {
           let largest = 0;
           let kept = [];
           for (let i = 0; i < 400; i++) {
             for (let n = 0; n < 5_000; n++) {
               if (kept.length === 20_000) kept = [];
               kept.push({ n, list: [n] });
             }
             await turn();
             largest = Math.max(largest, realHeapControl.youngBytes());
           }
           return largest / 2 ** 20;
         };
         if (process.argv[2] === 'small') limitHeapGrowth();
         const first = await load();
         realHeapControl.collect();
         await turn();
         console.log(JSON.stringify([first, await load()]));`,
      );
      const run = (how: string): [number, number] =>
        JSON.parse(execFileSync(process.execPath, [script, how], { encoding: 'utf8' })) as [number, number];
      const [first, second] = run('small');
      const [usual] = run('usual');
      expect(first).toBeLessThanOrEqual(usual / 2);
      expect(second).toBeGreaterThan(4);
      expect(second).toBeLessThanOrEqual(usual / 2);
    } finally {
      rmSync(dir, { recursive: true, force: true });
    }
  });
});

it.each([
  ['26.1.0', true],
  ['25.0.0', false],
  ['28.0.0', false],
])('V8 tuning flags are set on Node %s: %s', (version, isSet) => {
  const entryPoints = [join(import.meta.dirname, '../../../src/host/heap.ts')];
  const { outputFiles } = buildSync({ entryPoints, bundle: true, platform: 'node', format: 'cjs', write: false });
  const input = `Object.defineProperty(process.versions, 'node', { value: '${version}' });
    require('node:v8').setFlagsFromString = console.log;
    ${outputFiles[0].text}
    limitHeapGrowth();
    minimiseFootprint();`;
  const flags = execFileSync(process.execPath, { input, encoding: 'utf8' });
  expect(flags).toEqual(isSet ? expect.stringContaining('--external-memory-accounted-in-global-limit') : '');
});
