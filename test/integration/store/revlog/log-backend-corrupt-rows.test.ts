// Tests that a corrupt record (row) affects no other record. A scan with `onCorrupt` reports it and continues.
import { describe, expect, it } from 'vitest';
import type { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { StoreCorruptError, type RowScan, type StoredVersion } from '../../../../src/store/backend.ts';
import { readKeyValueFields, recordHeaderBytes, rowValue } from '../../../../src/store/revlog/format.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { kvBytes, open, settle, runTurns } from '../../../unit/store/revlog/harness.ts';

const dir = '/data/snap/db';
const last = 600;

/** Creates a store of several segments, with records of many sizes, some larger than the read buffer. */
async function make(): Promise<{
  clock: FakeClock;
  disk: FaultyDisk;
  places: Map<number, { path: string; offset: number; size: number }>;
}> {
  const clock = new FakeClock();
  const disk = new FaultyDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const backend = open(disk, clock, { segmentBytes: 400_000 });
  for (let main = 2; main <= last; main++) {
    const key = Buffer.from(`key/${main}`);
    const bytes = main % 97 === 0 ? 200_000 : (main * 37) % 900;
    backend.append({
      main,
      sub: 0,
      tombstone: false,
      key,
      kv: kvBytes(key, main, Buffer.alloc(bytes, main), 0n),
      lease: 0n,
    });
    backend.setConsistentIndex(main, 1);
    if (main % 40 === 0) await runTurns(clock, 20);
  }
  await settle(clock, backend.close());
  const places = new Map<number, { path: string; offset: number; size: number }>();
  for (const name of disk.list(dir).filter((n) => n.endsWith('.seg'))) {
    const path = `${dir}/${name}`;
    const file = disk.open(path, { write: false });
    const b = Buffer.alloc(file.size());
    file.read(b, 0);
    file.close();
    for (let at = 0; at < b.length; at += b.readUInt32LE(at + 4))
      if (b[at + 8] === 1)
        places.set(b.readUInt32BE(at + recordHeaderBytes + 4), { path, offset: at, size: b.readUInt32LE(at + 4) });
  }
  return { clock, disk, places };
}

function flip(disk: MemoryDisk, path: string, offset: number, bit: number): void {
  const file = disk.open(path, { write: true });
  const b = Buffer.alloc(1);
  file.read(b, offset);
  b[0] = (b[0] as number) ^ (1 << bit);
  file.write(b, offset);
  file.close();
}

function read(disk: MemoryDisk, path: string): Buffer {
  const file = disk.open(path, { write: false });
  const b = Buffer.alloc(file.size());
  file.read(b, 0);
  file.close();
  return b;
}

function write(disk: MemoryDisk, path: string, b: Buffer): void {
  const file = disk.open(path, { write: true, create: true, truncate: true });
  file.write(b, 0);
  file.close();
}

/** Returns the key of the record that begins at `offset`. */
function keyAt(segment: Buffer, offset: number): Buffer {
  return Buffer.from(readKeyValueFields(rowValue(segment, offset)).key);
}

function mainsOf(scan: RowScan): number[] {
  const mains: number[] = [];
  for (let row = scan.next(); row !== undefined; row = scan.next()) mains.push(row.main);
  scan.close();
  return mains;
}

function loseIndex(disk: MemoryDisk): void {
  for (const name of disk.list(dir).filter((n) => n.startsWith('index'))) disk.unlink(`${dir}/${name}`);
}

const all = Array.from({ length: last - 1 }, (_, i) => i + 2);

describe('LogBackend with a corrupt row', () => {
  it(
    'skips and reports only that row in a scan with onCorrupt, whichever byte is corrupt',
    { timeout: 60_000 },
    async () => {
      const { clock, disk, places } = await make();
      expect(places.size).toBe(last - 1);
      const firstOfSegment = all.find((main) => places.get(main)?.path !== places.get(2)?.path) as number;
      const backend = open(disk, clock, { verify: false, segmentBytes: 400_000 });
      const random = new SeededRandom(1);
      for (const main of [
        2,
        firstOfSegment,
        97,
        194,
        last,
        ...Array.from({ length: 60 }, () => 2 + (random.u32() % (last - 1))),
      ]) {
        const { path, offset, size } = places.get(main) as { path: string; offset: number; size: number };
        // Corrupt the value, the length, the type and the checksum in turn.
        for (const at of [size - 1, 4, 5, 8, 0]) {
          flip(disk, path, offset + at, 1);
          const errors: StoreCorruptError[] = [];
          const found = mainsOf(backend.scan(0, Infinity, { onCorrupt: (error) => errors.push(error) }));
          expect(found, `row ${main}, byte ${at}`).toEqual(all.filter((m) => m !== main));
          expect(errors).toHaveLength(1);
          expect(errors[0]).toMatchObject({ path, offset });
          if (at !== 8)
            expect(errors[0]).toMatchObject({
              revision: { main, sub: 0 },
              key: Uint8Array.from(Buffer.from(`key/${main}`)),
            });
          flip(disk, path, offset + at, 1);
        }
      }
      backend.abandon();
    },
  );

  it('throws from a scan without onCorrupt only if the range includes the row', async () => {
    const { clock, disk, places } = await make();
    const damaged = [100, 101, 300].map((main) => places.get(main) as { path: string; offset: number; size: number });
    for (const { path, offset, size } of damaged) flip(disk, path, offset + size - 3, 0);
    const backend = open(disk, clock, { verify: false, segmentBytes: 400_000 });
    expect(() => mainsOf(backend.scan(0, Infinity))).toThrow(StoreCorruptError);
    expect(mainsOf(backend.scan(102, 300))).toEqual(all.filter((m) => m >= 102 && m < 300));
    const none: StoreCorruptError[] = [];
    mainsOf(backend.scan(102, 300, { onCorrupt: (error) => none.push(error) }));
    expect(none).toEqual([]);
    const view = backend.view();
    const errors: StoreCorruptError[] = [];
    const rows = view.rows({ lent: true, onCorrupt: (error) => errors.push(error) });
    let measured = 0;
    while (rows.measure?.({ tombstone: false, bytes: 0 }) === true) measured++;
    rows.close();
    expect(measured).toBe(last - 1 - 3);
    expect(errors.map((e) => e.revision?.main)).toEqual([100, 101, 300]);
    view.release();
    backend.abandon();
  });

  it('can remove the row, after which scans report no corruption', async () => {
    const { clock, disk, places } = await make();
    const { path, offset, size } = places.get(20) as { path: string; offset: number; size: number };
    flip(disk, path, offset + size - 1, 0);
    const backend = open(disk, clock, { verify: false, segmentBytes: 400_000 });
    for (let main = 2; main <= last; main += 2) {
      const key = Buffer.from(`key/${main}`);
      const next = last + main;
      backend.append({
        main: next,
        sub: 0,
        tombstone: false,
        key,
        kv: kvBytes(key, next, Buffer.alloc(9), 0n),
        lease: 0n,
      });
      backend.kill(key, { main, sub: 0 });
      backend.setConsistentIndex(next, 1);
    }
    await settle(clock, backend.defragment()).catch(() => undefined);
    const errors: StoreCorruptError[] = [];
    const left = mainsOf(backend.scan(0, last + 1, { onCorrupt: (error) => errors.push(error) }));
    expect(left).toEqual(all.filter((m) => m % 2 === 1));
    expect(errors, 'a row that died is missed by nobody').toEqual([]);
    await settle(clock, backend.close());
  });
});

it.each(['in its original segment', 'in a rewritten segment'])(
  'LogBackend opens with a corrupt row that is no longer live, %s',
  async (where) => {
    const { clock, disk, places } = await make();
    const options = { verify: false, segmentBytes: 400_000, checkpointBytes: 1 << 30 };
    let backend = open(disk, clock, options);
    const replace = (main: number, next: number): void => {
      const key = Buffer.from(`key/${main}`);
      backend.append({
        main: next,
        sub: 0,
        tombstone: false,
        key,
        kv: kvBytes(key, next, Buffer.alloc(9), 0n),
        lease: 0n,
      });
      backend.kill(key, { main, sub: 0 });
      backend.setConsistentIndex(next, 1);
    };
    let { path, offset, size } = places.get(20) as { path: string; offset: number; size: number };
    if (where === 'in a rewritten segment') {
      replace(10, last + 1);
      await settle(clock, backend.defragment());
      path = `${dir}/${disk.list(dir).find((name) => name.startsWith('000000001-') && !name.endsWith('-0000.seg')) as string}`;
      const file = disk.open(path, { write: false });
      const b = Buffer.alloc(file.size());
      file.read(b, 0);
      file.close();
      offset = b.indexOf(Buffer.from('key/20\x10', 'latin1')) - recordHeaderBytes - 19;
      size = b.readUInt32LE(offset + 4);
    }
    flip(disk, path, offset + size - 1, 0);
    replace(20, last + 2);
    await settle(clock, new Promise<void>((resolve) => backend.commit(resolve)));
    // Simulate a kill, so that the next start must replay the removal of an unreadable record.
    backend.abandon();
    clock.clear();
    backend = open(disk, clock, options);
    expect(backend.consistentIndex).toBe(last + 2);
    const main = (n: number): number | undefined => backend.visible(Buffer.from(`key/${n}`), last)?.main;
    expect([main(19), main(20), main(21)]).toEqual([19, undefined, 21]);
    expect(mainsOf(backend.scan(19, 22))).toEqual([19, 21]);
    await settle(clock, backend.close());
  },
);

describe('LogBackend index rebuild with toleratesCorruption', () => {
  const options = { verify: false, segmentBytes: 400_000 };

  it('indexes every version and fails only reads of the corrupt rows', async () => {
    const { clock, disk, places } = await make();
    // Corrupt one record in a closed segment, and the second-to-last record of the active segment.
    const damaged = [97, last - 1];
    for (const main of damaged) {
      const { path, offset, size } = places.get(main) as { path: string; offset: number; size: number };
      flip(disk, path, offset + size - 1, 0);
    }
    loseIndex(disk);
    expect(() => open(disk, clock, options)).toThrow(StoreCorruptError);
    const backend = open(disk, clock, { ...options, toleratesCorruption: true });
    expect(backend.corruptAtOpen.map((e) => [e.revision?.main, Buffer.from(e.key ?? []).toString()])).toEqual(
      damaged.map((main) => [main, `key/${main}`]),
    );
    for (const main of all) {
      const version = backend.latest(Buffer.from(`key/${main}`));
      expect(version?.main).toBe(main);
      if (damaged.includes(main)) expect(() => backend.read(version as StoredVersion)).toThrow(StoreCorruptError);
      else backend.read(version as StoredVersion);
    }
    await settle(clock, backend.close());
  });

  it.each([1, 2, 3, 4, 5, 6])(
    'loses only the rows in a randomly corrupted region (seed %d)',
    { timeout: 120_000 },
    async (seed) => {
      const random = new SeededRandom(seed);
      const { clock, disk, places } = await make();
      if (seed % 2 === 0) {
        // For even seeds, first make the store rewrite a segment, so that rewritten segments are tested too.
        const backend = open(disk, clock, options);
        const key = Buffer.from('key/10');
        backend.append({
          main: last + 1,
          sub: 0,
          tombstone: false,
          key,
          kv: kvBytes(key, last + 1, Buffer.alloc(9), 0n),
          lease: 0n,
        });
        backend.kill(key, { main: 10, sub: 0 });
        backend.setConsistentIndex(last + 1, 1);
        await settle(clock, backend.defragment());
        await settle(clock, backend.close());
      }
      const files = new Map<string, Buffer>();
      for (const name of disk.list(dir).filter((n) => n.endsWith('.seg')))
        files.set(`${dir}/${name}`, read(disk, `${dir}/${name}`));
      places.clear();
      for (const [path, b] of files)
        for (let at = 0; at < b.length; at += b.readUInt32LE(at + 4))
          if (b[at + 8] === 1)
            places.set(b.readUInt32BE(at + recordHeaderBytes + 4), { path, offset: at, size: b.readUInt32LE(at + 4) });
      for (let round = 0; round < 25; round++) {
        for (const name of disk.list(dir)) disk.unlink(`${dir}/${name}`);
        for (const [path, b] of files) write(disk, path, b);
        const [path, b] = [...files][random.u32() % files.size] as [string, Buffer];
        // Leave the last two commits (600 bytes) intact. The store would treat corruption there as a torn write, and
        // rely on the WAL to replay them.
        const end = path === [...files.keys()].at(-1) ? b.length - 600 : b.length;
        const bytes = [1, 16, 700, 4096][round % 4] as number;
        const from = round < 2 ? 0 : random.u32() % Math.max(1, end - bytes);
        const to = Math.min(end, from + bytes);
        const copy = Buffer.from(b);
        for (let i = from; i < to; i++)
          copy[i] = round % 3 === 0 ? 0 : (copy[i] as number) ^ (1 + (random.u32() % 255));
        write(disk, path, copy);
        const what = `${path}: ${from} to ${to}`;
        const backend = open(disk, clock, { ...options, toleratesCorruption: true });
        for (const [main, place] of places) {
          const isHit = place.path === path && place.offset < to && place.offset + place.size > from;
          const key = keyAt(files.get(place.path) as Buffer, place.offset);
          const version = backend.visible(key, main);
          if (!isHit) {
            expect(version?.main, `${what}: row ${main}`).toBe(main);
            backend.read(version as StoredVersion);
          } else if (version?.main === main && !copy.equals(b))
            expect(() => backend.read(version), what).toThrow(StoreCorruptError);
        }
        const hit = [...places.values()].some((p) => p.path === path && p.offset < to && p.offset + p.size > from);
        if (hit && !copy.equals(b)) expect(backend.corruptAtOpen.length, what).toBeGreaterThan(0);
        // The store must still accept writes and reopen.
        const key = Buffer.from('new');
        const main = backend.lastMain + 1;
        backend.append({ main, sub: 0, tombstone: false, key, kv: kvBytes(key, main, Buffer.alloc(9), 0n), lease: 0n });
        backend.setConsistentIndex(main, 1);
        await settle(clock, backend.close());
        clock.clear();
        const again = open(disk, clock, { ...options, toleratesCorruption: true });
        expect(again.latest(key)?.main).toBe(main);
        again.abandon();
        clock.clear();
      }
    },
  );
});

describe('LogBackend with a corrupt metadata record', () => {
  const options = { verify: false, segmentBytes: 1 << 20 };

  /**
   * Creates a store with 100 leases. Returns its only segment's path, and a function that finds a text's offset in it.
   */
  async function with100Leases(): Promise<{
    clock: FakeClock;
    disk: MemoryDisk;
    path: string;
    find: (text: string) => number;
  }> {
    const clock = new FakeClock();
    const disk = new FaultyDisk(clock);
    disk.mkdir('/data/snap', 0o700);
    const backend = open(disk, clock, options);
    for (let i = 0; i < 100; i++) {
      backend.put(i === 50 ? 'auth' : 'lease', Buffer.from(`entry${i}.`), Buffer.from(`value${i}.`));
      backend.setConsistentIndex(i + 1, 1);
      if (i % 10 === 0) await runTurns(clock, 20);
    }
    await settle(clock, backend.close());
    const path = `${dir}/${disk.list(dir).find((name) => name.endsWith('.seg')) as string}`;
    return { clock, disk, path, find: (text) => read(disk, path).indexOf(text) };
  }

  it.each([
    ['lease', 'entry30.'],
    ['auth', 'entry50.'],
  ] as const)('loses only that %s entry and reports its bucket as incomplete', async (bucket, entry) => {
    const { clock, disk, path, find } = await with100Leases();
    flip(disk, path, find(entry) + 2, 0);
    loseIndex(disk);
    expect(() => open(disk, clock, options)).toThrow(StoreCorruptError);
    const backend = open(disk, clock, { ...options, toleratesCorruption: true });
    expect(backend.entries('lease').length + backend.entries('auth').length).toBe(99);
    expect(backend.get(bucket, Buffer.from(entry))).toBeUndefined();
    expect(backend.corruptAtOpen).toHaveLength(1);
    expect(backend.incompleteAtOpen).toEqual([bucket]);
    backend.abandon();
  });

  it('falls back to an earlier commit if the last is corrupt, and keeps a .broken copy', async () => {
    const { clock, disk, path, find } = await with100Leases();
    const commit = read(disk, path).lastIndexOf('TSCOMMIT');
    expect(commit).toBeGreaterThan(find('entry99.'));
    flip(disk, path, commit + 30, 1);
    expect(() => open(disk, clock, options)).toThrow(StoreCorruptError);
    const backend = open(disk, clock, { ...options, toleratesCorruption: true });
    expect(backend.consistentIndex).toBeGreaterThanOrEqual(90);
    expect(backend.entries('lease').length).toBe(backend.consistentIndex - 1);
    expect(disk.list(dir).filter((name) => name.endsWith('.broken'))).toHaveLength(1);
    backend.abandon();
  });
});

describe('LogBackend with an unreadable sector', () => {
  const page = 4096;

  it('loses only the rows in that sector', async () => {
    const { clock, disk, places } = await make();
    const { path, offset } = places.get(50) as { path: string; offset: number };
    const bad = Math.floor(offset / page) * page;
    disk.fault = (op, where, from, to) =>
      op === 'read' && where === path && from < bad + page && to > bad ? 'EIO' : undefined;
    const backend = open(disk, clock, { verify: false, segmentBytes: 400_000 });
    const lost = all.filter((main) => {
      const place = places.get(main) as { path: string; offset: number; size: number };
      return place.path === path && place.offset < bad + page && place.offset + place.size > bad;
    });
    expect(lost).toContain(50);
    for (const main of all) {
      const version = backend.latest(Buffer.from(`key/${main}`)) as StoredVersion;
      if (lost.includes(main)) expect(() => backend.read(version)).toThrow(StoreCorruptError);
      else expect(backend.read(version).length).toBeGreaterThan(0);
    }
    const errors: StoreCorruptError[] = [];
    expect(mainsOf(backend.scan(0, Infinity, { onCorrupt: (error) => errors.push(error) }))).toEqual(
      all.filter((m) => !lost.includes(m)),
    );
    expect(errors.length).toBeGreaterThan(0);
    backend.abandon();
  });

  it('fails to open instead of truncating when the sector is at the end of the log', async () => {
    const { clock, disk, places } = await make();
    const { path, offset } = places.get(last) as { path: string; offset: number };
    const bytes = disk.stat(path)?.bytes;
    loseIndex(disk);
    disk.fault = (op, where, from, to) =>
      op === 'read' && where === path && from <= offset && to > offset ? 'EIO' : undefined;
    expect(() => open(disk, clock)).toThrow(/EIO|checksum/);
    expect(disk.stat(path)?.bytes).toBe(bytes);
    // An unreadable tail is never truncated: it may hold acknowledged writes, even with no later commit to prove that.
    const tail = `${dir}/${disk.list(dir).findLast((name) => name.endsWith('.seg')) as string}`;
    const end = disk.stat(tail)?.bytes as number;
    disk.fault = (op, where, _from, to) => (op === 'read' && where === tail && to > end - 10 ? 'EIO' : undefined);
    expect(() => open(disk, clock, { toleratesCorruption: true })).toThrow(/EIO/);
    expect(disk.stat(tail)?.bytes).toBe(end);
  });
});

describe('LogBackend.view', () => {
  it('stays valid for hours while it is read, and expires when idle', async () => {
    const { clock, disk } = await make();
    const backend = open(disk, clock, { segmentBytes: 400_000 });
    const slow = backend.view();
    const idle = backend.view();
    const rows = slow.rows();
    let count = 0;
    let main = last;
    for (let row = rows.next(); row !== undefined; row = rows.next()) {
      if (++count % 20 !== 0) continue;
      // Advance the clock and commit, since reader expiry is checked at each commit.
      clock.now += 20 * 60 * 1000;
      main++;
      const key = Buffer.from('busy');
      backend.append({ main, sub: 0, tombstone: false, key, kv: kvBytes(key, main, Buffer.alloc(9), 0n), lease: 0n });
      backend.setConsistentIndex(main, 1);
      await runTurns(clock, 10);
    }
    expect(count, 'after hours').toBe(last - 1);
    expect(() => idle.rows().next()).toThrow('nothing was read');
    slow.release();
    idle.release();
    await settle(clock, backend.close());
  });
});

it('an index rebuild does not invent a key from a row with a corrupt key length', async () => {
  const { clock, disk, places } = await make();
  // Flip a bit in the key length of revision 73, whose value is only one byte long.
  const { path, offset } = places.get(73) as { path: string; offset: number };
  flip(disk, path, offset + recordHeaderBytes + 17 + 1, 6);
  // Also corrupt the checksum, or the store could use it to locate the single wrong byte.
  flip(disk, path, offset, 0);
  disk.unlink(`${dir}/index.ckpt`);
  const backend = open(disk, clock, { segmentBytes: 400_000, toleratesCorruption: true, verify: false });
  expect(backend.corruptAtOpen.map((error) => error.message)).toEqual([
    expect.stringContaining('bytes that cannot be recognized'),
  ]);
  expect(backend.countLatest({ key: Buffer.alloc(0), end: Buffer.alloc(0) })).toBe(places.size - 1);
  backend.abandon();
});
