// Tests that an idle store can release its caches and still return the same data.
import { expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import type { LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { kvBytes, open, settle } from './harness.ts';

const rows = 30_000;
const keyOf = (main: number): Buffer => Buffer.from(`key ${(main * 7919) % rows}`);

function start(): { clock: FakeClock; disk: MemoryDisk; backend: LogBackend } {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const sizes = { segmentBytes: 1 << 24, cacheBytes: 1 << 26, checkpointBytes: 1 << 26 };
  return { clock, disk, backend: open(disk, clock, { ...sizes, verify: false }) };
}
async function fill({ clock, backend }: ReturnType<typeof start>): Promise<void> {
  for (let main = 2; main <= rows; main++) {
    const key = keyOf(main);
    backend.append({ main, sub: 0, tombstone: false, key, kv: kvBytes(key, main, Buffer.alloc(40), 0n), lease: 0n });
    backend.setConsistentIndex(main, 1);
  }
  await settle(clock, new Promise<void>((resolve) => backend.commit(resolve)));
}
const expectRows = (backend: LogBackend): void => {
  for (let main = 2; main <= rows; main += 97) {
    const latest = backend.latest(keyOf(main));
    expect(latest?.main).toBe(main);
    expect(backend.read(latest as NonNullable<typeof latest>)).toEqual(
      kvBytes(keyOf(main), main, Buffer.alloc(40), 0n),
    );
  }
};

it('LogBackend.releaseMemory writes the index and evicts cached pages and rows', async () => {
  const store = start();
  await fill(store);
  const { clock, disk, backend } = store;
  const before = backend.stats.indexFrames;
  const released = await settle(clock, backend.releaseMemory());
  expect(before).toBeGreaterThan(256);
  expect([backend.stats.indexFrames, disk.stat('/data/snap/db/index.ckpt') !== undefined]).toEqual([0, true]);
  expect(released).toBeGreaterThan(before * 4096);
  expectRows(backend);
  // The second call has no index pages to write, and releases only what was read since.
  const read = Math.ceil(backend.stats.indexFrames / 256) * 2 ** 20;
  expect(await settle(clock, backend.releaseMemory())).toBe(read);
  await settle(clock, backend.close());
  expect(await backend.releaseMemory()).toBe(0);
});
