// Tests that cache and buffer sizes are derived from the memory limit, unless a flag sets them.
import { expect, it } from 'vitest';
import { collectGarbageOnBufferGrowth } from '../../../../src/host/heap.ts';
import { buildServerConfig, type ServerConfigResult } from '../../../../src/server/config/build-config.ts';
import { reducedStoreMemory } from '../../../../src/server/config/memory-budget.ts';
import { readServerOptions } from '../../../../src/server/config/options.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const mebibyte = 1024 * 1024;
const build = (limitMiB: number, ...argv: string[]): ServerConfigResult =>
  buildServerConfig(
    readServerOptions({ argv, env: {}, readFile: () => '', parseYaml: () => undefined }),
    undefined,
    limitMiB * mebibyte,
  );
const levels = ({ remarks }: ServerConfigResult): string[] =>
  remarks.filter((r) => r.message.includes('memory limit')).map((r) => r.level);

it.each([
  [Infinity, 96, 64, []],
  [1024, 96, 64, []],
  [512, 48, 32, ['info']],
  [128, 12, 8, ['info']],
  [64, 12, 8, ['warn']],
])('a memory limit of %d MiB gives a cache of %d MiB and buffers of %d MiB', (limit, cache, buffer, logged) => {
  const built = build(limit);
  const sizes = { cacheBytes: cache * mebibyte, bufferBytes: buffer * mebibyte };
  expect(built.config).toMatchObject({ backendCacheBytes: sizes.cacheBytes, bufferBytes: sizes.bufferBytes });
  expect(reducedStoreMemory(built.config)).toEqual(limit < 1024 ? sizes : undefined);
  expect(levels(built)).toEqual(logged);
});

it('an explicit --backend-cache-bytes is kept, with a warning if it exceeds the memory budget', () => {
  const built = build(128, `--backend-cache-bytes=${96 * mebibyte}`);
  expect([built.config.backendCacheBytes, levels(built)]).toEqual([96 * mebibyte, ['warn']]);
});

it('collectGarbageOnBufferGrowth collects only when buffer memory has grown by the budget', () => {
  const clock = new FakeClock();
  let bytes = 20 * mebibyte;
  let collections = 0;
  const heap = { externalBytes: () => bytes, collect: () => void collections++ };
  expect(collectGarbageOnBufferGrowth(clock, 64 * mebibyte, heap)).toBeUndefined();
  collectGarbageOnBufferGrowth(clock, 8 * mebibyte, heap);
  const counts = [27, 28, 30, 10, 18].map((mebibytes) => {
    bytes = mebibytes * mebibyte;
    clock.advance(200);
    return collections;
  });
  expect(counts).toEqual([0, 1, 1, 1, 2]);
});
