// Counts the work of a compaction and of a hash on the real store.
import { afterEach, expect, it, vi } from 'vitest';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { hashRow, isRowVisibleAtRevision, KvHasher } from '../../../../src/server/mvcc/hash.ts';
import { WatchableStore } from '../../../../src/server/mvcc/store.ts';
import { IndexBTree } from '../../../../src/store/index/tree.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { open, settle } from '../../store/revlog/harness.ts';

afterEach(() => vi.restoreAllMocks());

function makeStore(indexRunBytes?: number) {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const backend = open(disk, clock, { verify: false, indexRunBytes });
  const store = new WatchableStore({ backend, clock, log: silentLog, hashedKeysMax: 0 });
  const write = (key: string, value?: Uint8Array): void => {
    const txn = store.write();
    if (value === undefined) txn.deleteRange({ key: utf8Bytes(key), end: undefined });
    else txn.put(utf8Bytes(key), value, 0n);
    txn.end();
    backend.setConsistentIndex(store.currentRev, 1);
  };
  return { clock, backend, store, write };
}

it.each([
  ['one key tree', undefined, 1.2],
  ['several key trees', 40_000, 2.6],
])('a compaction searches %s only once for each overwritten key', async (_name, indexRunBytes, searchesPerKeyMax) => {
  const { clock, backend, store, write } = makeStore(indexRunBytes);
  const keys = 2000;
  for (let i = 0; i < 2 * keys; i++) write(`/registry/pods/${(i * 7919) % keys}`, utf8Bytes('v'));
  const [seek, seekNear] = ['seek', 'seekNear'].map((name) => vi.spyOn(IndexBTree.prototype, name));
  await settle(clock, new Promise<void>((resolve) => store.compact(store.currentRev, () => resolve())));
  expect(seekNear.mock.calls.length / keys).toBeLessThan(searchesPerKeyMax);
  // Most searches begin in the leaf of the previous one.
  expect(seek.mock.calls.length / keys).toBeLessThan(0.5);
  const scan = backend.scan(0, Infinity);
  const mains: number[] = [];
  for (let row = scan.next(); row !== undefined; row = scan.next()) mains.push(row.main);
  expect(mains).toEqual(Array.from({ length: keys }, (_, i) => keys + 2 + i));
});

it('a hash of a compacted store walks the index once, instead of searching it for each row', async () => {
  const { clock, backend, store, write } = makeStore();
  for (let i = 0; i < 3000; i++) write(`key/${(i * 7919) % 2000}`, utf8Bytes('v'));
  await settle(clock, new Promise<void>((resolve) => store.compact(2500, () => resolve())));
  const hashAt = (rev: number) =>
    settle(clock, new Promise((resolve) => store.hashByRev(rev, (_error, result) => resolve(result?.hash))));
  const hashBySearching = (rev: number): number => {
    const hasher = new KvHasher({ rev, compactRev: 2500 });
    const scan = backend.scan(0, rev + 1);
    for (let row = scan.next(); row !== undefined; row = scan.next())
      hasher.add(row, isRowVisibleAtRevision(backend, row, rev));
    return hasher.result().hash;
  };
  const wanted = hashBySearching(3001);
  const visible = vi.spyOn(backend, 'visible');
  expect(await hashAt(0)).toBe(wanted);
  expect(visible.mock.calls.length).toBeLessThan(600);

  // The table is sized for the current keys. Those of an earlier revision that do not fit are searched for.
  for (let i = 0; i < 1990; i++) write(`key/${i}`);
  expect(await hashAt(3001)).toBe(wanted);
  expect(await hashAt(0)).toBe(hashBySearching(store.currentRev));
});

it("a scan derives a row's hash from its checksum, without reading the value", () => {
  const { backend, write } = makeStore();
  const sizes = [0, 1, 500, 2048, 70_000, 200_000];
  for (const size of sizes) write('k', Buffer.alloc(size, `${size}`));
  write('k');
  const scan = backend.scan(0, Infinity, { lent: true });
  let [hash, rows] = [0, 0];
  for (let row = scan.next(); row !== undefined; row = scan.next(), rows++) {
    const wanted = hashRow(hash, row);
    hash = hashRow(hash, { ...row, value: Buffer.alloc(0) }, scan);
    expect(hash).toBe(wanted);
  }
  expect(rows).toBe(sizes.length + 1);
});
