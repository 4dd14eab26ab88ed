// Tests that every reader of a corrupt revision log either returns correct data or reports the corruption.
import { beforeAll, describe, expect, it, vi } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { StoreCorruptError } from '../../../../src/store/backend.ts';
import { BoltSnapshot } from '../../../../src/store/bbolt/bolt-snapshot.ts';
import { isRowRecordType, revlogRecordType, rowMainRevision } from '../../../../src/store/revlog/format.ts';
import type { LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import { UnmarkedDeadRows } from '../../../../src/store/revlog/repair/unmarked-dead-rows.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { readSampleFiles } from '../../../support/store-samples.ts';
import { kvBytes, open, settle, runTurns } from './harness.ts';

const dir = '/data/snap/db';
const options = {
  verify: false,
  toleratesCorruption: true,
  segmentBytes: 1 << 20,
  checkpointBytes: 1 << 30,
  batchOps: 10_000,
};
const sector = 2048;
/**
 * This value makes each row 512 bytes long, so that a flipped bit in a length can point at the start of another row.
 */
const value = Buffer.alloc(466, 'v');
/** Each key is written twice, so that the rows with even revisions can be compacted. */
const keyOf = (main: number): Buffer => Buffer.from(`key/${main | 1}`);
const mains = Array.from({ length: 60 }, (_, i) => i + 10);
const killed = [12, 42, 56];
const users = [40, 50, 60];
const live = mains.filter((main) => !killed.includes(main));

interface Place {
  readonly at: number;
  readonly size: number;
  readonly type: number;
  /** The row's revision, or 0 if the record is not a row. */
  readonly main: number;
}

/** A single-segment store whose rows are interleaved with user changes, kill (compaction) records and commits. */
class Store {
  readonly clock = new FakeClock();
  readonly disk = new MemoryDisk(this.clock);

  constructor(files: ReadonlyMap<string, Buffer> = new Map()) {
    this.disk.mkdir('/data/snap', 0o700);
    if (files.size > 0) this.disk.mkdir(dir, 0o700);
    for (const [name, bytes] of files) this.write(0, bytes, name);
  }

  static async files(isRewritten: boolean): Promise<Map<string, Buffer>> {
    const store = new Store();
    const backend = store.open();
    for (const main of mains) {
      backend.append({
        main,
        sub: 0,
        tombstone: false,
        key: keyOf(main),
        kv: kvBytes(keyOf(main), main, value, 0n),
        lease: 0n,
      });
      if (users.includes(main)) backend.put('authUsers', keyOf(main), Buffer.of(1));
      if (killed.includes(main - 7)) backend.kill(keyOf(main - 7), { main: main - 7, sub: 0 });
      backend.setConsistentIndex(main, 1);
      if (main % 8 === 0) await store.commit(backend);
    }
    if (isRewritten) await settle(store.clock, backend.defragment());
    // Without later commits, corruption would look like a torn write at the end of the log.
    for (const index of [70, 71]) {
      backend.setConsistentIndex(index, 1);
      await store.commit(backend);
    }
    await settle(store.clock, backend.close());
    return new Map(store.disk.list(dir).map((name) => [name, store.read(name)]));
  }

  get #segment(): string {
    return this.disk.list(dir).find((name) => name.startsWith('000000001-')) as string;
  }

  read(name = this.#segment): Buffer {
    const file = this.disk.open(`${dir}/${name}`, { write: false });
    const b = Buffer.alloc(file.size());
    file.read(b, 0);
    file.close();
    return b;
  }

  write(at: number, bytes: Uint8Array, name = this.#segment): void {
    const file = this.disk.open(`${dir}/${name}`, { write: true, create: true });
    file.write(bytes, at);
    file.close();
  }

  /** Returns the position and type of each record in the segment, up to the last key-value record. */
  records(): Place[] {
    const b = this.read();
    const list: Place[] = [];
    for (let at = 0; list.at(-1)?.main !== mains.at(-1); at += b.readUInt32LE(at + 4)) {
      const type = b[at + 8] as number;
      list.push({ at, size: b.readUInt32LE(at + 4), type, main: isRowRecordType(type) ? rowMainRevision(b, at) : 0 });
    }
    return list.slice(1);
  }

  flip(at: number, mask: number): void {
    this.write(at, Buffer.of((this.read()[at] as number) ^ mask));
  }

  /** Simulates losing the sector at an offset. Returns a function that restores it. */
  lose(at: number): () => void {
    const bytes = this.read().subarray(at, at + sector);
    this.write(at, Buffer.alloc(sector));
    return () => this.write(at, bytes);
  }

  open(): LogBackend {
    return open(this.disk, this.clock, options);
  }

  openWithoutIndex(): LogBackend {
    this.disk.unlink(`${dir}/index.ckpt`);
    return this.open();
  }

  commit(backend: LogBackend): Promise<void> {
    return settle(this.clock, new Promise<void>((resolve) => backend.commit(resolve)));
  }

  async snapshot(backend: LogBackend): Promise<Buffer> {
    const snapshot = new BoltSnapshot({ view: backend.view(), clock: this.clock });
    const pieces: Uint8Array[] = [];
    const read = async (): Promise<void> => {
      for (let piece = await snapshot.next(); piece !== undefined; piece = await snapshot.next()) pieces.push(piece);
    };
    await settle(this.clock, read()).finally(() => snapshot.close());
    return Buffer.concat(pieces);
  }
}

function scan(backend: LogBackend): { readonly rows: number[]; readonly errors: StoreCorruptError[] } {
  const rows: number[] = [];
  const errors: StoreCorruptError[] = [];
  const all = backend.scan(0, Infinity, { onCorrupt: (error) => errors.push(error) });
  for (let row = all.next(); row !== undefined; row = all.next()) rows.push(row.main);
  all.close();
  return { rows, errors };
}

/** Returns one offset inside each row's value, at which a lost sector can start. */
const sectors = (files: Map<string, Buffer>): number[] =>
  new Store(files).records().flatMap(({ at, main }) => (main > 0 && main < 62 ? [at + 100] : []));

let written: Map<string, Buffer>;
let rewritten: Map<string, Buffer>;

beforeAll(async () => {
  written = await Store.files(false);
  rewritten = await Store.files(true);
});

describe('an index rebuild on a corrupt log', { timeout: 60_000 }, () => {
  it('recovers the records that follow a row with a corrupt length', () => {
    const records = new Store(written).records();
    const followed = records.filter((r, i) => r.main > 0 && records[i + 1]?.main === 0);
    expect(followed.map((r) => r.main)).toEqual(expect.arrayContaining(users));
    for (const { at, main } of followed)
      for (let bit = 0; bit < 32; bit++) {
        const store = new Store(written);
        store.flip(at + 4 + (bit >> 3), 1 << (bit & 7));
        const backend = store.openWithoutIndex();
        const where = `row ${main}, bit ${bit}`;
        expect([backend.entries('authUsers').length, backend.corruptAtOpen.length], where).toEqual([users.length, 1]);
        expect(scan(backend).rows, where).toEqual(live.filter((other) => other !== main));
      }
  });

  it('reports unrecognised bytes and incomplete buckets for a lost sector', () => {
    for (const at of sectors(written)) {
      const store = new Store(written);
      store.lose(at);
      const backend = store.openWithoutIndex();
      expect(backend.corruptAtOpen.at(-1)?.what, `offset ${at}`).toMatch('bytes that cannot be recognized');
      // Users count as outdated also if the sector only may have held a change of them.
      if (backend.entries('authUsers').length < users.length) expect(backend.incompleteAtOpen).toContain('authUsers');
      expect(backend.incompleteAtOpen.filter((bucket) => !bucket.startsWith('auth'))).toEqual([]);
    }
  });
});

describe('a temporarily unreadable sector', { timeout: 60_000 }, () => {
  it('yields all its live rows afterwards, even if one row was compacted meanwhile', async () => {
    for (const at of sectors(rewritten)) {
      const store = new Store(rewritten);
      const { main } = store.records().findLast((r) => r.at < at + sector && r.main > 0 && r.main % 2 === 0) as Place;
      const recover = store.lose(at);
      const backend = store.open();
      backend.kill(keyOf(main), { main, sub: 0 });
      recover();
      expect(scan(backend).rows, `offset ${at}`).toEqual(
        expect.arrayContaining(live.filter((other) => other !== main)),
      );
    }
  });

  it('is no longer reported once readable, and is reported again if it fails again', async () => {
    for (const files of [written, rewritten]) {
      const store = new Store(files);
      const { at } = store.records().find((r) => r.main === 25) as Place;
      const recover = store.lose(at);
      const backend = store.open();
      const [error] = scan(backend).errors as [StoreCorruptError];
      recover();
      backend.lostRows(error);
      await runTurns(store.clock, 5);
      expect(backend.lostRows(error)).toEqual([]);
      store.lose(at);
      expect(scan(backend).errors).toContainEqual(error);
    }
  });
});

describe('a snapshot of a corrupt store', { timeout: 60_000 }, () => {
  it('is unaffected by a flipped bit in the header of a compacted row', async () => {
    const healthy = new Store(written);
    const expected = await healthy.snapshot(healthy.open());
    const { at } = healthy.records().find((r) => r.main === killed[0]) as Place;
    for (let bit = 0; bit < 8 * 12; bit++) {
      const store = new Store(written);
      store.flip(at + (bit >> 3), 1 << (bit & 7));
      expect((await store.snapshot(store.open())).equals(expected), `bit ${bit}`).toBe(true);
    }
  });

  it('fails rather than counting a commit record with a corrupt type as a row', async () => {
    const store = new Store(written);
    store.flip((store.records().findLast((r) => r.type === revlogRecordType.commit) as Place).at + 8, 2);
    const snapshot = new BoltSnapshot({ view: store.open().view(), clock: store.clock });
    await expect(settle(store.clock, snapshot.totalBytes())).rejects.toThrow(StoreCorruptError);
  });
});

describe('a transient read error', () => {
  /**
   * Compacts revision 28 while an unreadable sector prevents the store from finding its record in the rewritten
   * segment.
   */
  function killUnreadable(): { readonly store: Store; readonly backend: LogBackend } {
    const store = new Store(rewritten);
    const recover = store.lose((store.records().find((r) => r.main === 25) as Place).at);
    const backend = store.open();
    // The last segment will record that revision 28 was compacted. Add a compacted revision (80) to that segment, so
    // that a defragmentation rewrites it and drops that record.
    for (const main of [80, 81])
      backend.append({
        main,
        sub: 0,
        tombstone: false,
        key: keyOf(main),
        kv: kvBytes(keyOf(main), main, value, 0n),
        lease: 0n,
      });
    for (const main of [28, 80]) backend.kill(keyOf(main), { main, sub: 0 });
    backend.setConsistentIndex(81, 1);
    recover();
    return { store, backend };
  }
  const left = [...live.filter((main) => main !== 28), 81];

  it('does not resurrect a row compacted meanwhile, even after restart, defrag and reindexing', async () => {
    const { store, backend } = killUnreadable();
    const expected = await store.snapshot(backend);
    expect(scan(backend).rows).toEqual(left);
    await settle(store.clock, backend.close());
    const next = store.open();
    expect((await store.snapshot(next)).equals(expected)).toBe(true);
    await settle(store.clock, next.defragment());
    expect(next.stats.deadBytes).toBe(0);
    await settle(store.clock, next.close());
    const rebuilt = store.openWithoutIndex();
    expect([scan(rebuilt).rows, rebuilt.corruptAtOpen]).toEqual([left, []]);
  });

  it('does not resurrect a compacted row in the stored format sample', () => {
    expect(scan(new Store(readSampleFiles('index-3-unplaced-dead')).open()).rows).toEqual(left);
  });

  it('does not hide a compacted row from a scan opened before the compaction', () => {
    const store = new Store(rewritten);
    const recover = store.lose((store.records().find((r) => r.main === 25) as Place).at);
    const backend = store.open();
    backend.kill(keyOf(26), { main: 26, sub: 0 });
    const earlier = backend.scan(26, 29);
    backend.kill(keyOf(28), { main: 28, sub: 0 });
    recover();
    expect([earlier.next()?.main, earlier.next()?.main]).toEqual([27, 28]);
  });

  it('does not prevent defragmentation of the segment', async () => {
    const { store, backend } = killUnreadable();
    await settle(store.clock, backend.defragment());
    expect([backend.stats.deadBytes, scan(backend).rows]).toEqual([0, left]);
  });

  it('is not cached', () => {
    const store = new Store(rewritten);
    const recover = store.lose((store.records().find((r) => r.main === 25) as Place).at);
    const backend = store.open();
    const read = (): Uint8Array =>
      backend.read(backend.latest(keyOf(27)) as NonNullable<ReturnType<LogBackend['latest']>>);
    expect(read).toThrow(StoreCorruptError);
    recover();
    expect(read).not.toThrow();
  });

  it('is reported on index rebuild if it made an earlier release keep a compacted row', async () => {
    const forgets = vi.spyOn(UnmarkedDeadRows.prototype, 'add').mockReturnValue(false);
    const { store, backend } = killUnreadable();
    forgets.mockRestore();
    await expect(store.snapshot(backend)).rejects.toMatchObject({ code: 'row-count' });
    await settle(store.clock, backend.defragment());
    await settle(store.clock, backend.close());
    // The corruption that the index rebuild finds must be reported again at the next open, so that a restart does not
    // hide it.
    store.openWithoutIndex().abandon();
    const rebuilt = store.open();
    expect(rebuilt.corruptAtOpen).toHaveLength(1);
    await store.snapshot(rebuilt);
  });
});
