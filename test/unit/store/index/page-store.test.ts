// Tests that IndexPageStore recovers its pages as of the last checkpoint, and detects flipped bits.
import assert from 'node:assert/strict';
import { describe, expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { IndexPageError, indexPageBytes, indexPageType } from '../../../../src/store/index/page-format.ts';
import type { IndexPageTable } from '../../../../src/store/index/page-store.ts';
import { IndexPageStore, cacheFrameOffset, cacheFrameChunk } from '../../../../src/store/index/page-store.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { withReason } from '../../../support/error-reason.ts';

const path = '/index.pages';
const makeDisk = (): MemoryDisk => new MemoryDisk({ defer: (fn) => fn() });

function fill(store: IndexPageStore, id: number, byte: number): void {
  const f = store.touch(id);
  (store.chunks[cacheFrameChunk(f)] as Buffer).fill(
    byte,
    cacheFrameOffset(f) + 16,
    cacheFrameOffset(f) + indexPageBytes,
  );
}
function byteOf(store: IndexPageStore, id: number): number {
  store.beginOp();
  const f = store.fetch(id);
  return (store.chunks[cacheFrameChunk(f)] as Buffer)[cacheFrameOffset(f) + 100] as number;
}
/** Performs the checkpoint's pending writes. */
function drain(store: IndexPageStore): void {
  const { ops, buffers } = store.takeCheckpointOps();
  for (const op of ops) if (op.kind === 'write') op.file.write(op.bytes, op.position);
  store.giveBack(buffers);
}

/** Writes a whole checkpoint. */
function checkpoint(store: IndexPageStore): IndexPageTable {
  store.beginOp();
  store.beginCheckpoint();
  while (store.stepCheckpoint(100)) drain(store);
  drain(store);
  const table = store.checkpointTable();
  store.endCheckpoint();
  store.verify();
  return table;
}
/** Allocates pages whose content is derived from their ID. */
function addPages(store: IndexPageStore, count: number): number[] {
  return Array.from({ length: count }, () => {
    store.beginOp();
    const id = store.allocate(indexPageType.overflow);
    fill(store, id, id & 255);
    return id;
  });
}
function expectPages(store: IndexPageStore, ids: readonly number[]): void {
  for (const id of ids) if (byteOf(store, id) !== (id & 255)) throw new Error(`page ${id} holds something else`);
}

describe('IndexPageStore', () => {
  it('writes new pages contiguously in allocation order', () => {
    const store = IndexPageStore.create({ disk: makeDisk(), path, cacheBytes: 200 * indexPageBytes });
    const old = addPages(store, 100);
    checkpoint(store);
    for (const [i, id] of old.entries())
      if (i % 3 === 0) store.free(id);
      else fill(store, id, 1);
    const added = addPages(store, 60);
    const { slots } = checkpoint(store);
    expect(added.map((id) => slots[id])).toEqual(added.map((_, i) => 101 + i));
  });

  it('checkpoints a consistent state while pages are changed, freed and allocated', () => {
    const random = new SeededRandom(7);
    const disk = makeDisk();
    const cacheBytes = 80 * indexPageBytes;
    let store = IndexPageStore.create({ disk, path, cacheBytes });
    let now = new Map<number, number>();
    let table: IndexPageTable | undefined;
    for (let round = 0; round < 60; round++) {
      const change = (): void => {
        store.beginOp();
        const ids = [...now.keys()];
        const dice = random.u32() % 10;
        if (ids.length < 20 || dice < 3) {
          const id = store.allocate(indexPageType.overflow);
          now.set(id, random.u32() & 255);
          fill(store, id, now.get(id) as number);
        } else {
          const id = ids[random.u32() % ids.length] as number;
          if (dice < 5) {
            store.free(id);
            now.delete(id);
          } else {
            now.set(id, random.u32() & 255);
            fill(store, id, now.get(id) as number);
          }
        }
      };
      for (let i = random.u32() % 200; i > 0; i--) change();
      const then = new Map(now);
      store.beginCheckpoint();
      for (let more = true; more;) {
        more = store.stepCheckpoint(1 + (random.u32() % 20));
        for (let i = random.u32() % 12; i > 0; i--) change();
        drain(store);
      }
      table = store.checkpointTable();
      store.endCheckpoint();
      store.verify();
      for (let i = random.u32() % 50; i > 0; i--) change();
      for (const [id, byte] of now) assert.equal(byteOf(store, id), byte);
      if (random.u32() % 3 === 0) {
        // Reopen from the checkpoint, which discards all later changes.
        store.close();
        store = IndexPageStore.open({ disk, path, cacheBytes, table });
        now = then;
        store.verify();
        for (const [id, byte] of now) assert.equal(byteOf(store, id), byte);
        expect(store.livePages).toBe(now.size);
      }
    }
  });

  it('stays within its cache size while writing and reading 5,000 pages', () => {
    const disk = makeDisk();
    const store = IndexPageStore.create({ disk, path, cacheBytes: 64 * indexPageBytes });
    for (let i = 0; i < 5000; i++) {
      store.beginOp();
      fill(store, store.allocate(indexPageType.overflow), i & 255);
    }
    expect(store.frames).toBeLessThanOrEqual(64);
    for (let id = 1; id <= 5000; id++) assert.equal(byteOf(store, id), (id - 1) & 255);
    expect(store.frames).toBeLessThanOrEqual(64);
  });

  it('keeps checkpointed pages in memory only until they are written', () => {
    const disk = makeDisk();
    const store = IndexPageStore.create({ disk, path, cacheBytes: 64 * indexPageBytes });
    const add = (n: number): void => {
      store.beginOp();
      fill(store, store.allocate(indexPageType.overflow), n & 255);
    };
    const check = (count: number): void => {
      for (let id = 1; id <= count; id++) assert.equal(byteOf(store, id), (id - 1) & 255);
    };
    for (let i = 0; i < 500; i++) add(i);
    store.beginCheckpoint();
    while (store.stepCheckpoint(10));
    drain(store);
    store.endCheckpoint();
    for (let i = 500; i < 600; i++) add(i);
    const before = store.frames;
    expect(before).toBe(100);
    store.beginCheckpoint();
    while (store.stepCheckpoint(10));
    expect(store.excessBytes).toBe(36 * indexPageBytes);
    check(600);
    const during = store.frames;
    drain(store);
    expect(store.excessBytes).toBe(0);
    check(600);
    for (let i = 600; i < 650; i++) add(i);
    check(650);
    store.verify();
    expect(store.frames, 'those copied make room for others').toBe(during);
    store.endCheckpoint();
    check(650);
    store.verify();
  });

  it('retains little extra memory after a checkpoint on a slow disk', () => {
    const disk = makeDisk();
    const cacheBytes = 4096 * indexPageBytes;
    const store = IndexPageStore.create({ disk, path, cacheBytes });
    const pages = 3500;
    for (let id = 1; id <= pages; id++) {
      store.beginOp();
      fill(store, store.allocate(indexPageType.overflow), id & 255);
    }
    let table: IndexPageTable | undefined;
    let before: readonly Buffer[] = [];
    for (let round = 0; round < 3; round++) {
      store.beginCheckpoint();
      // Change every page before the checkpoint gets to write it.
      for (let id = 1; id <= pages; id++) {
        store.beginOp();
        fill(store, id, (id + round + 1) & 255);
      }
      while (store.stepCheckpoint(100));
      const { ops, buffers } = store.takeCheckpointOps();
      expect(buffers.length).toBe(Math.ceil(pages / 128));
      expect(buffers.filter((b) => before.includes(b)).length, 'what is kept is used again').toBe(round === 0 ? 0 : 4);
      before = buffers;
      for (const op of ops) if (op.kind === 'write') op.file.write(op.bytes, op.position);
      store.giveBack(buffers);
      table = store.checkpointTable();
      store.endCheckpoint();
      store.verify();
    }
    const opened = IndexPageStore.open({ disk, path, cacheBytes, table: table as IndexPageTable });
    for (let id = 1; id <= pages; id++) assert.equal(byteOf(opened, id), (id + 2) & 255);
  });

  it('releases only clean pages, and none during a checkpoint', () => {
    const store = IndexPageStore.create({ disk: makeDisk(), path, cacheBytes: 1024 * indexPageBytes });
    const ids = addPages(store, 700);
    expect([store.release(), store.frames, store.dirtyPages]).toEqual([0, 700, 700]);
    checkpoint(store);
    const changed = ids.filter((id) => id % 100 === 0);
    store.beginOp();
    for (const id of changed) fill(store, id, 1);
    expect([store.release(), store.frames, store.dirtyPages]).toEqual([2 * 256 * indexPageBytes, 7, 7]);
    store.verify();
    expect(changed.map((id) => byteOf(store, id))).toEqual(changed.map(() => 1));
    expectPages(
      store,
      ids.filter((id) => !changed.includes(id)),
    );
    for (const id of changed) fill(store, id, id & 255);
    store.beginCheckpoint();
    store.stepCheckpoint(3);
    expect(store.release()).toBe(0);
    while (store.stepCheckpoint(100)) drain(store);
    drain(store);
    store.endCheckpoint();
    expect(store.release()).toBe(3 * 256 * indexPageBytes);
    store.verify();
    expectPages(store, ids);
  });

  it('detects every flipped bit in a page', () => {
    const disk = makeDisk();
    const store = IndexPageStore.create({ disk, path, cacheBytes: 64 * indexPageBytes });
    store.beginOp();
    fill(store, store.allocate(indexPageType.overflow), 0x5a);
    store.beginCheckpoint();
    while (store.stepCheckpoint(10));
    drain(store);
    const table = store.checkpointTable();
    store.endCheckpoint();
    const file = store.file;
    const bytes = Buffer.alloc(indexPageBytes);
    file.read(bytes, 0);
    const reader = IndexPageStore.open({ disk, path, cacheBytes: 64 * indexPageBytes, table });
    for (let bit = 0; bit < indexPageBytes * 8; bit++) {
      bytes[bit >> 3] = (bytes[bit >> 3] as number) ^ (1 << (bit & 7));
      file.write(bytes, 0);
      bytes[bit >> 3] = (bytes[bit >> 3] as number) ^ (1 << (bit & 7));
      let noticed = false;
      try {
        reader.fetch(1);
      } catch (error) {
        noticed = error instanceof IndexPageError;
      }
      if (!noticed) throw new Error(`bit ${bit} was not noticed`);
    }
    file.write(bytes, 0);
    const opened = IndexPageStore.open({ disk, path, cacheBytes: 64 * indexPageBytes, table });
    expect(byteOf(opened, 1)).toBe(0x5a);
  });

  it('keeps earlier checkpoints valid when one is aborted, and completes the next', () => {
    const random = new SeededRandom(12);
    const disk = makeDisk();
    const cacheBytes = 80 * indexPageBytes;
    const store = IndexPageStore.create({ disk, path, cacheBytes });
    const now = new Map<number, number>();
    /** The checkpoints that a restart could find on disk. */
    let valid: { table: IndexPageTable; then: Map<number, number> }[] = [];
    const change = (): void => {
      store.beginOp();
      const ids = [...now.keys()];
      const dice = random.u32() % 10;
      const id =
        ids.length < 100 || dice < 2
          ? store.allocate(indexPageType.overflow)
          : (ids[random.u32() % ids.length] as number);
      if (dice > 7 && now.delete(id)) return store.free(id);
      now.set(id, random.u32() & 255);
      fill(store, id, now.get(id) as number);
    };
    for (let round = 0; round < 80; round++) {
      for (let i = random.u32() % 60; i > 0; i--) change();
      const then = new Map(now);
      store.beginCheckpoint();
      const end = round === 0 ? 'durable' : (['given up', 'named', 'durable'] as const)[random.u32() % 3];
      for (let more = true; more && !(end === 'given up' && random.u32() % 4 === 0);) {
        more = store.stepCheckpoint(1 + (random.u32() % 20));
        for (let i = random.u32() % 6; i > 0; i--) change();
        if (end !== 'given up' || random.u32() % 2 === 0) drain(store);
      }
      if (end === 'given up') {
        // Writes that were already in flight complete after the checkpoint is aborted.
        const { ops, buffers } = store.takeCheckpointOps();
        store.abandonCheckpoint(false);
        for (const op of ops) if (op.kind === 'write') op.file.write(op.bytes, op.position);
        store.giveBack(buffers);
      } else {
        const made = { table: store.checkpointTable(), then };
        if (end === 'durable') store.endCheckpoint();
        else store.abandonCheckpoint(true);
        valid = end === 'durable' ? [made] : [...valid, made];
      }
      expect(store.checkpointing).toBe(false);
      store.verify();
      for (const [id, byte] of now) if (byteOf(store, id) !== byte) throw new Error(`page ${id} after ${end}`);
      for (const v of valid) {
        const opened = IndexPageStore.open({ disk, path, cacheBytes, table: v.table });
        opened.verify();
        for (const [id, byte] of v.then)
          if (byteOf(opened, id) !== byte) throw new Error(`page ${id} of a checkpoint, after ${end}`);
        opened.close();
      }
    }
  });

  it('shrinks a mostly free file gradually', () => {
    const disk = makeDisk();
    const store = IndexPageStore.create({ disk, path, cacheBytes: 4096 * indexPageBytes });
    const ids = addPages(store, 3000);
    checkpoint(store);
    expect(store.fileBytes).toBe(3000 * indexPageBytes);
    expect(store.takeTruncation()).toBeUndefined();
    const kept = ids.filter((id) => id % 10 === 0);
    for (const id of ids) if (id % 10 !== 0) store.free(id);
    checkpoint(store);
    const moved: number[] = [];
    let table = checkpoint(store);
    for (let round = 0; round < 3; round++) {
      store.beginOp();
      store.beginCheckpoint();
      while (store.stepCheckpoint(1000));
      const { ops, bytes, buffers } = store.takeCheckpointOps();
      moved.push(bytes / indexPageBytes);
      for (const op of ops) if (op.kind === 'write') op.file.write(op.bytes, op.position);
      store.giveBack(buffers);
      table = store.checkpointTable();
      store.endCheckpoint();
    }
    // A checkpoint moves at most 256 pages, and none once the file is compact.
    expect(Math.max(...moved)).toBeLessThanOrEqual(256);
    expect(moved.at(-1)).toBe(0);
    expect(store.fileBytes).toBeLessThan(2.2 * kept.length * indexPageBytes);
    const cut = store.takeTruncation();
    expect(cut?.bytes).toBe(store.fileBytes);
    cut?.file.truncate(cut.bytes);
    expect(store.takeTruncation()).toBeUndefined();
    expectPages(store, kept);
    const opened = IndexPageStore.open({ disk, path, cacheBytes: 64 * indexPageBytes, table });
    expectPages(opened, kept);
    expect([opened.livePages, opened.fileBytes]).toEqual([kept.length, store.fileBytes]);
  });

  it('reuses the IDs and memory of freed pages', () => {
    const store = IndexPageStore.create({ disk: makeDisk(), path, cacheBytes: 1024 * indexPageBytes });
    const ids = addPages(store, 500);
    const { frames, pageCount } = store;
    for (const id of ids.slice(100)) store.free(id);
    expect([store.livePages, store.dirtyPages]).toEqual([100, 100]);
    store.beginOp();
    const leaf = store.allocate(indexPageType.leaf);
    const f = store.fetch(leaf);
    const page = (store.chunks[cacheFrameChunk(f)] as Buffer).subarray(
      cacheFrameOffset(f),
      cacheFrameOffset(f) + indexPageBytes,
    );
    // The reused page has a new header (ID, type and cell offset), and none of its old content.
    expect([page.readUInt32LE(0), page[4], page.readUInt16LE(8)]).toEqual([leaf, indexPageType.leaf, indexPageBytes]);
    expect(page.subarray(10).every((b) => b === 0)).toBe(true);
    addPages(store, 399);
    expect([store.frames, store.pageCount, store.livePages]).toEqual([frames, pageCount, 500]);
  });

  it('frees memory above its cache limit once dirty pages are written', () => {
    const store = IndexPageStore.create({ disk: makeDisk(), path, cacheBytes: 64 * indexPageBytes });
    expect(store.dirtyPagesMax).toBe(56);
    const ids = addPages(store, 10);
    checkpoint(store);
    ids.push(...addPages(store, 900));
    expect(store.frames).toBeGreaterThanOrEqual(900);
    expect([store.dirtyPages, store.excessBytes]).toEqual([900, (900 - 64) * indexPageBytes]);
    checkpoint(store);
    expect([store.dirtyPages, store.excessBytes]).toEqual([0, 0]);
    expect(store.frames).toBe(256);
    expect(store.chunks).toHaveLength(1);
    expectPages(store, ids);
    expect(store.frames).toBe(256);
    store.verify();
  });

  it('coalesces adjacent pages into one write', () => {
    const store = IndexPageStore.create({ disk: makeDisk(), path, cacheBytes: 1024 * indexPageBytes });
    addPages(store, 300);
    store.beginCheckpoint();
    while (store.stepCheckpoint(300));
    const { ops, bytes, buffers } = store.takeCheckpointOps();
    expect(
      ops.map((op) => op.kind === 'write' && [op.position / indexPageBytes, op.bytes.length / indexPageBytes]),
    ).toEqual([
      [0, 128],
      [128, 128],
      [256, 44],
    ]);
    expect([bytes, buffers.length]).toEqual([300 * indexPageBytes, 3]);
    expect(store.takeCheckpointOps()).toEqual({ ops: [], bytes: 0, buffers: [] });
  });

  it('keeps pages in memory when eviction fails with ENOSPC', () => {
    const disk = new FaultyDisk({ defer: (fn) => fn() });
    const store = IndexPageStore.create({ disk, path, cacheBytes: 64 * indexPageBytes });
    const ids = addPages(store, 200);
    disk.fault = (op) => (op === 'write' ? 'ENOSPC' : undefined);
    ids.push(...addPages(store, 300));
    expect(store.spill).toBe(false);
    expectPages(store, ids);
    store.verify();
    disk.fault = () => undefined;
    const table = checkpoint(store);
    expectPages(IndexPageStore.open({ disk, path, cacheBytes: 64 * indexPageBytes, table }), ids);
  });

  it('keeps a frequently read page cached during a scan', () => {
    const disk = new FaultyDisk({ defer: (fn) => fn() });
    const cacheBytes = 64 * indexPageBytes;
    const made = IndexPageStore.create({ disk, path, cacheBytes });
    const ids = addPages(made, 1000);
    const store = IndexPageStore.open({ disk, path, cacheBytes, table: checkpoint(made) });
    let reads = 0;
    disk.fault = (op) => void (reads += op === 'read' ? 1 : 0);
    for (const [i, id] of ids.entries()) {
      store.beginOp();
      if (i % 48 === 0) store.fetch(ids[0] as number);
      store.beginOp();
      store.fetch(id);
      store.fetch(id);
    }
    expect(reads).toBe(1000);
  });

  it('reports the reason for a corrupt page or page table without leaking memory', () => {
    const disk = new FaultyDisk({ defer: (fn) => fn() });
    const cacheBytes = 64 * indexPageBytes;
    const made = IndexPageStore.create({ disk, path, cacheBytes });
    addPages(made, 3);
    made.free(2);
    const table = checkpoint(made);
    const store = IndexPageStore.open({ disk, path, cacheBytes, table });
    for (const id of [0, 2, 4, 5000])
      expect(() => store.fetch(id)).toThrow(withReason('indexPageMissing', `page ${id} `));
    disk.fault = (op) => (op === 'read' ? 'EIO' : undefined);
    for (let i = 0; i < 300; i++)
      expect(() => store.fetch(3)).toThrow(withReason('indexPageUnreadable', 4096, 3, 'EIO'));
    expect(store.frames).toBe(1);
    disk.fault = () => undefined;
    expect(byteOf(store, 3)).toBe(3);
    made.file.truncate(2 * indexPageBytes - 1);
    expect(() => IndexPageStore.open({ disk, path, cacheBytes, table }).fetch(3)).toThrow(
      withReason('indexPageTruncated'),
    );
    for (const slots of [
      [0, 1, 0, 1],
      [0, 1, 0, 3],
    ])
      expect(() =>
        IndexPageStore.open({ disk, path, cacheBytes, table: { ...table, slots: Uint32Array.from(slots) } }),
      ).toThrow(withReason('indexPagesOverlap'));
    expect(() => IndexPageStore.open({ disk, path: '/other.pages', cacheBytes, table })).toThrow(
      withReason('indexFileUnopenable', 'ENOENT'),
    );
  });
});
