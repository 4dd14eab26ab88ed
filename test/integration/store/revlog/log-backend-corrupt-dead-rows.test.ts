// Tests that a corrupt record (row) never resurrects a deleted key or hides an intact one, and is harmless once
// compacted.
import { describe, expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { StoreCorruptError } from '../../../../src/store/backend.ts';
import { isRowRecordType, rowMainRevision } from '../../../../src/store/revlog/format.ts';
import type { LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { kvBytes, open, settle, tombstoneBytes } from '../../../unit/store/revlog/harness.ts';

const dir = '/data/snap/db';
const options = {
  verify: false,
  toleratesCorruption: true,
  segmentBytes: 1 << 20,
  checkpointBytes: 1 << 30,
  batchOps: 10_000,
};
const keyOf = (main: number): Buffer => Buffer.from(`key/${main}`);
const tombstoneBytesCount = 38;
/** The size of each put record. It is a power of two, so a bit flip in a length field can point to another record. */
const putBytes = 64;

/** A store in which revision N writes key N, for N from 10 to 59, except that revision 40 deletes key 20. */
class Store {
  readonly clock = new FakeClock();
  readonly disk = new MemoryDisk(this.clock);
  backend: LogBackend;

  constructor() {
    this.disk.mkdir('/data/snap', 0o700);
    this.backend = open(this.disk, this.clock, options);
  }

  static async make(isRewritten: boolean): Promise<Store> {
    const store = new Store();
    const { backend, clock } = store;
    for (let main = 8; main < 60; main++) {
      const tombstone = main === 40;
      const key = keyOf(tombstone ? 20 : Math.max(main, 10));
      const kv = tombstone ? tombstoneBytes(key) : kvBytes(key, main, Buffer.alloc(19, 'v'), 0n);
      backend.append({ main, sub: 0, tombstone, key, kv, lease: 0n });
      backend.setConsistentIndex(main, 1);
    }
    for (const main of [8, 9]) backend.kill(keyOf(10), { main, sub: 0 });
    if (isRewritten) await settle(clock, backend.defragment());
    await settle(clock, backend.close());
    return store;
  }

  /** Corrupts the record of revision `main` on disk. `change` gets a buffer that starts at that record. */
  damage(main: number, change: (b: Buffer) => void): void {
    const name = this.disk.list(dir).find((n) => n.startsWith('000000001-')) as string;
    const file = this.disk.open(`${dir}/${name}`, { write: true });
    const b = Buffer.alloc(file.size());
    file.read(b, 0);
    let at = 0;
    while (!isRowRecordType(b[at + 8] as number) || rowMainRevision(b, at) !== main) at += b.readUInt32LE(at + 4);
    expect(b.readUInt32LE(at + 4)).toBe(main === 40 ? tombstoneBytesCount : putBytes);
    change(b.subarray(at));
    file.write(b, 0);
    file.close();
  }

  /** Reopens the store. If it was not closed first, this simulates a crash. */
  start(): LogBackend {
    this.backend.abandon();
    this.clock.clear();
    return (this.backend = open(this.disk, this.clock, options));
  }

  /** Compacts away the deleted key 20, including its tombstone at revision 40. */
  async compact(): Promise<void> {
    this.backend.kill(keyOf(20), { main: 40, sub: 0 });
    await settle(this.clock, new Promise<void>((resolve) => this.backend.commit(resolve)));
  }

  /** Returns the revisions of all records. Like a snapshot, it throws StoreCorruptError at a corrupt record. */
  scan(): number[] {
    const scan = this.backend.scan(0, Infinity);
    const mains: number[] = [];
    try {
      for (let row = scan.next(); row !== undefined; row = scan.next()) mains.push(row.main);
    } finally {
      scan.close();
    }
    return mains;
  }
}

const flip =
  (at: number, mask: number) =>
  (b: Buffer): void =>
    void (b[at] = (b[at] as number) ^ mask);
const left = Array.from({ length: 50 }, (_, i) => i + 10).filter((main) => main !== 20 && main !== 40);
const tombstoneFlips = Array.from({ length: tombstoneBytesCount }, (_, at) =>
  [1, 0xff].map((mask) => [at, mask] as const),
).flat();

describe.each([
  ['that was never rewritten', false],
  ['that was rewritten', true],
])('LogBackend with corruption in a segment %s', { timeout: 60_000 }, (_name, isRewritten) => {
  it('keeps a key deleted when the index is rebuilt from its corrupt tombstone', async () => {
    for (const [at, mask] of tombstoneFlips) {
      const store = await Store.make(isRewritten);
      // Commit once more, or the corruption would look like a torn write at the end of the log.
      store.start().setConsistentIndex(60, 1);
      await settle(store.clock, store.backend.close());
      store.damage(40, flip(at, mask));
      store.disk.unlink(`${dir}/index.ckpt`);
      const backend = store.start();
      expect(backend.visible(keyOf(20), Infinity), `byte ${at}`).toBeUndefined();
      expect(backend.corruptAtOpen.map((e) => [e.revision?.main, Buffer.from(e.key ?? []).toString()])).toEqual([
        [40, 'key/20'],
      ]);
      await store.compact();
      expect(store.scan(), `byte ${at}`).toEqual(left);
    }
  });

  it('keeps a key deleted after its corrupt tombstone is compacted and the store crashes', async () => {
    const changes = [
      ...tombstoneFlips.map(([at, mask]) => flip(at, mask)),
      (b: Buffer) => void b.fill(0, 8, tombstoneBytesCount),
    ];
    for (const [i, change] of changes.entries()) {
      const store = await Store.make(isRewritten);
      store.damage(40, change);
      store.start();
      await store.compact();
      expect(store.scan(), `change ${i}`).toEqual(left);
      expect(store.start().latest(keyOf(20)), `change ${i}`).toBeUndefined();
      expect(store.scan(), `change ${i}`).toEqual(left);
    }
  });

  it('loses no rows when a corrupt length field points at a later row', async () => {
    const store = await Store.make(isRewritten);
    store.damage(20, flip(4, 2 * putBytes));
    const backend = store.start();
    await store.compact();
    expect(store.scan()).toEqual(left);
    for (const main of left) backend.read(backend.latest(keyOf(main)) as NonNullable<ReturnType<LogBackend['latest']>>);
  });

  it('drops a corrupt row on defragmentation once it is compacted', async () => {
    for (const [at, mask] of tombstoneFlips) {
      const store = await Store.make(isRewritten);
      store.damage(40, flip(at, mask));
      store.start();
      await store.compact();
      await settle(store.clock, store.backend.defragment());
      expect(store.backend.stats.deadBytes, `byte ${at}`).toBe(0);
      await settle(store.clock, store.backend.close());
      store.disk.unlink(`${dir}/index.ckpt`);
      expect(store.start().corruptAtOpen).toEqual([]);
      expect(store.scan()).toEqual(left);
    }
  });

  it('fails defragmentation while a corrupt row is live, and succeeds after compaction', async () => {
    const store = await Store.make(isRewritten);
    store.damage(40, flip(35, 1));
    const backend = store.start();
    backend.kill(keyOf(20), { main: 20, sub: 0 });
    await expect(settle(store.clock, backend.defragment())).rejects.toThrow(StoreCorruptError);
    await store.compact();
    await settle(store.clock, backend.defragment());
    expect(backend.stats.deadBytes).toBe(0);
    expect(store.scan()).toEqual(left);
  });

  it("keeps the rows in a defragmentation that are covered by a dead row's corrupt length", async () => {
    const store = await Store.make(isRewritten);
    store.damage(20, (b) => void b.fill(0, 0, 4).writeUInt32LE(3 * putBytes, 4));
    const backend = store.start();
    await store.compact();
    await settle(store.clock, backend.defragment());
    for (const main of left) backend.read(backend.latest(keyOf(main)) as NonNullable<ReturnType<LogBackend['latest']>>);
  });
});
