// Tests that a growing store caches the RowDirectory (the index from revisions to file offsets) of only a limited
// number of segments.
import { afterEach, expect, it, vi } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { LogSegmentFile } from '../../../../src/store/revlog/log-file.ts';
import { cachedRowDirectoriesMax } from '../../../../src/store/revlog/log-store.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { Model, type Op, compare, applyOp, kvBytes, open, settle, runTurns } from './harness.ts';

afterEach(() => vi.restoreAllMocks());

it('LogBackend limits cached row directories, including those of newly written segments', async () => {
  const finished = vi.spyOn(LogSegmentFile.prototype, 'finished');
  const files = (): LogSegmentFile[] => finished.mock.contexts as LogSegmentFile[];
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const model = new Model();
  const backend = open(disk, clock, { segmentBytes: 16 * 1024 });
  const apply = (op: Op): void => {
    model.apply(op);
    applyOp(backend, op, model.index);
  };
  for (let i = 0; i < 1600; i++) {
    const key = Buffer.from(`key/${i % 3 === 0 ? i : 'hot'}`);
    const main = model.main + 1;
    apply({
      kind: 'write',
      main,
      rows: [{ key, tombstone: false, kv: kvBytes(key, main, Buffer.alloc(1000, i), 0n), lease: 0n }],
    });
    if (i === 800) apply({ kind: 'kill', kills: model.compaction(model.main) });
    if (i % 8 === 0) await runTurns(clock, 20);
  }
  expect(files().length).toBeGreaterThan(1.5 * cachedRowDirectoriesMax);
  expect(files().some((file) => !file.original)).toBe(true);
  expect(files().filter((file) => file.hasDirectory).length).toBeLessThanOrEqual(cachedRowDirectoriesMax);
  compare(backend, model, new SeededRandom(1));
  await settle(clock, backend.close());
});
