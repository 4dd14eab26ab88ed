// Tests when a store received from a running leader needs a worker thread to complete its index.
import { expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { ensureReceivedStoreIndex } from '../../../../src/server/start/complete-index.ts';
import { StoreCorruptError } from '../../../../src/store/backend.ts';
import type { LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import { kvBytes, open, settle } from '../../store/revlog/harness.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const key = (i: number): Buffer => Buffer.from(`key/${String(i).padStart(6, '0')}`);
const valueBytes = 1000;

async function put(clock: FakeClock, backend: LogBackend, from: number, to: number): Promise<void> {
  for (let i = from; i < to; i++) {
    const kv = kvBytes(key(i), i + 2, Buffer.alloc(valueBytes, i), 0n);
    backend.append({ main: i + 2, sub: 0, tombstone: false, key: key(i), kv, lease: 0n });
    backend.setConsistentIndex(i + 1, 1);
    if (i % 100 === 99) await settle(clock, new Promise<void>((done) => backend.commit(done)));
  }
}

/** Modifies a file in transit. */
type Change = (name: string, content: Buffer) => void;

/**
 * Creates a store as received from a leader. Its index covers the first `indexed` records, but not the `rest` records
 * after them.
 */
async function received(
  indexed: number,
  rest: number,
  change?: Change,
): Promise<{ clock: FakeClock; disk: MemoryDisk }> {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  disk.mkdir('/received', 0o700);
  const backend = open(disk, clock, { segmentBytes: 64 << 20, checkpointBytes: 64 << 20, verify: false });
  await put(clock, backend, 0, indexed);
  // Listing the files triggers an index checkpoint if many rows are not yet in one.
  const first = await settle(
    clock,
    backend.files(() => undefined),
  );
  await put(clock, backend, indexed, indexed + rest);
  await settle(clock, new Promise<void>((done) => backend.commit(done)));
  for (const name of disk.list('/data/snap/db')) {
    const from = disk.open(`/data/snap/db/${name}`, { write: false });
    const content = Buffer.alloc(from.size());
    from.read(content, 0);
    from.close();
    change?.(name, content);
    const to = disk.open(`/received/${name}`, { write: true, create: true });
    to.write(content, 0);
    to.close();
  }
  first.release();
  backend.abandon();
  return { clock, disk };
}

const losesIndex: Change = (name, content) => {
  if (name === 'index.ckpt') content.fill(0);
};
const damagesPage: Change = (name, content) => {
  if (name.endsWith('.pages')) content.fill(1, 100, 200);
};

it.each([
  ['starts no worker when the index lacks only the last rows', 3000, 100, undefined, false],
  ['starts a worker when the index lacks many rows', 3000, 3000, undefined, true],
  ['starts a worker when there is no index', 3000, 100, losesIndex, true],
  ['starts a worker when an index page is corrupt', 3000, 100, damagesPage, true],
] as const)('ensureReceivedStoreIndex %s', async (_, indexed, rest, change, needsThread) => {
  const { clock, disk } = await received(indexed, rest, change);
  const built: string[] = [];
  const buildIndex = (dir: string): Promise<void> => {
    built.push(dir);
    return Promise.reject(new StoreCorruptError({ path: dir, offset: 0, what: 'no thread in this test' }));
  };
  const completed = ensureReceivedStoreIndex('/received', { disk, clock, log: silentLog, buildIndex });
  if (needsThread) await expect(settle(clock, completed)).rejects.toThrow('no thread');
  else await settle(clock, completed);
  expect(built).toEqual(needsThread ? ['/received'] : []);
  if (needsThread) return;
  const store = open(disk, clock, { dir: '/received' });
  expect([store.latest(key(0))?.main, store.latest(key(indexed + rest - 1))?.main]).toEqual([2, indexed + rest + 1]);
  expect(store.consistentIndex).toBe(indexed + rest);
  store.abandon();
});
