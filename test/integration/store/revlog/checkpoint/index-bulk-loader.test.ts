// Tests that bulk loading in key order builds the same index as appending each key version in revision order.
import { describe, expect, it } from 'vitest';
import { MemoryDisk } from '../../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';
import { KeyIndex } from '../../../../../src/store/index/key-index.ts';
import { IndexPageStore } from '../../../../../src/store/index/page-store.ts';
import { IndexBulkLoader } from '../../../../../src/store/revlog/checkpoint/index-bulk-loader.ts';
import type { KeyIndexEntry } from '../../../../../src/store/revlog/row-batch.ts';
import { FaultyDisk } from '../../../../support/faulty-disk.ts';
import { withReason } from '../../../../support/error-reason.ts';

const clock = { defer: (fn: () => void): void => fn() };

function makeIndex(): KeyIndex {
  const store = IndexPageStore.create({ disk: new MemoryDisk(clock), path: '/index.pages', cacheBytes: 64 * 4096 });
  return new KeyIndex(store, { keys: 0, leases: 0, buckets: 0 });
}

function append(index: KeyIndex, row: KeyIndexEntry): void {
  const { key, main, sub, tombstone, segment, offset, size, lease, version, createRevision } = row;
  index.append(key, main, sub, tombstone, segment, offset, size, lease, version, createRevision);
}

/** Returns the full content of the key tree and the lease tree. */
function contentOf(index: KeyIndex, leases: number): unknown {
  const versions: unknown[] = [];
  index.verify((key, version) => versions.push([Buffer.from(key).toString('hex'), version]));
  const newest = versions.map((v) => index.latest(Buffer.from((v as [string])[0], 'hex')));
  const all = { key: Buffer.alloc(0), end: Buffer.alloc(0) };
  return {
    versions,
    newest,
    count: index.countLatest(all),
    leases: Array.from({ length: leases }, (_, i) => index.leaseKeys(BigInt(i + 1))),
  };
}

const shapes = {
  'any bytes': (n, _i, random) => Buffer.from(random.bytes(n % 4)),
  ascending: (_n, i) => Buffer.from(String(i >> 1).padStart(8, '0')),
  'one key': () => Buffer.from('k'.repeat(5000)),
  long: (n) =>
    Buffer.concat([Buffer.alloc([0, 1, 399, 400, 401, 3000][n % 6] as number, 'x'), Buffer.from([n >>> 28, n >>> 24])]),
} satisfies Record<string, (n: number, i: number, random: SeededRandom) => Buffer>;

/** Generates 1,500 random index entries in revision order. */
function makeRows(shape: keyof typeof shapes, seed: number): KeyIndexEntry[] {
  const random = new SeededRandom(seed);
  const rows: KeyIndexEntry[] = [];
  let main = 1;
  for (let i = 0; i < 1500; i++) {
    const n = random.u32();
    const key = (shapes[shape] as (n: number, i: number, random: SeededRandom) => Buffer)(n, i, random);
    const sub = i % 3 === 0 ? 0 : 1;
    main += sub === 0 ? 1 + (n % 3) : 1;
    const tombstone = n % 9 === 0;
    const lease = n % 5 === 0 && !tombstone ? BigInt(1 + (n % 7)) : 0n;
    const version = tombstone ? 0 : 1 + (n % 3);
    const createRevision = version === 1 ? main : 1 + (n % main);
    rows.push({
      key,
      main,
      sub,
      tombstone,
      segment: 1 + (i >> 8),
      offset: i * 40,
      size: 40 + (n % 99),
      lease,
      version,
      createRevision,
    });
  }
  return rows;
}

describe('IndexBulkLoader', () => {
  for (const batchBytes of [1, 700, 30_000, undefined])
    for (const shape of Object.keys(shapes) as (keyof typeof shapes)[])
      it(`builds the same index as appending (batches of ${batchBytes ?? 'the usual'} bytes, keys: ${shape})`, () => {
        const disk = new MemoryDisk(clock);
        const [one, many] = [makeIndex(), makeIndex()];
        const load = new IndexBulkLoader(many, { disk, dir: '', ...(batchBytes === undefined ? {} : { batchBytes }) });
        const rows = makeRows(shape, batchBytes ?? 2);
        for (const row of rows) {
          const key = Buffer.from(row.key);
          append(one, row);
          load.add({ ...row, key });
          // Overwrite the key, to check that the loader has copied it.
          key.fill(0);
        }
        expect(load.finish()).toBe(rows.length);
        expect(contentOf(many, 7)).toEqual(contentOf(one, 7));
        expect(disk.list('/'), 'no temporary file is left').toEqual([]);
        // The bulk-loaded index must accept new versions like a normal one.
        const main = (rows.at(-1)?.main ?? 0) + 1;
        for (const index of [one, many]) index.append(Buffer.from('new'), main, 0, false, 9, 9, 40, 3n);
        expect(contentOf(many, 7)).toEqual(contentOf(one, 7));
      });

  it.each([500, undefined])(
    'omits dead rows and makes the newest remaining version current (batchBytes: %s)',
    (batchBytes) => {
      const [some, all] = [makeIndex(), makeIndex()];
      const rows = makeRows('any bytes', 5);
      const isDead = (main: number): boolean => main % 3 !== 0;
      const load = new IndexBulkLoader(some, {
        disk: new MemoryDisk(clock),
        dir: '',
        ...(batchBytes === undefined ? {} : { batchBytes }),
      });
      const left: number[] = [];
      for (const row of rows) {
        load.add(row);
        if (!isDead(row.main)) append(all, row);
      }
      load.finish({ isDead, leftOut: (_segment, offset) => left.push(offset) });
      expect(contentOf(some, 7)).toEqual(contentOf(all, 7));
      expect(left.sort((a, b) => a - b)).toEqual(rows.filter((row) => isDead(row.main)).map((row) => row.offset));
    },
  );

  it('continues in memory when the disk is full', () => {
    const disk = new FaultyDisk(clock);
    let refused = 0;
    disk.fault = (op, path) => (op === 'write' && path.endsWith('.tmp') && refused++ % 2 === 0 ? 'ENOSPC' : undefined);
    const [one, many] = [makeIndex(), makeIndex()];
    const load = new IndexBulkLoader(many, { disk, dir: '', batchBytes: 9000 });
    for (const row of makeRows('any bytes', 3)) {
      load.add(row);
      append(one, row);
    }
    load.finish();
    expect(refused).toBeGreaterThan(2);
    expect(contentOf(many, 7)).toEqual(contentOf(one, 7));
    expect(disk.list('/')).toEqual([]);
  });

  it('rejects a corrupt temporary sort file and removes its files', () => {
    const disk = new MemoryDisk(clock);
    const load = new IndexBulkLoader(makeIndex(), { disk, dir: '', batchBytes: 9000 });
    for (const row of makeRows('ascending', 3)) load.add(row);
    const file = disk.open(`/${disk.list('/')[0] as string}`, { write: true });
    file.write(Buffer.from([99]), 60);
    file.close();
    expect(() => load.finish()).toThrow(withReason('sortFileCorrupt'));
    expect(disk.list('/')).toEqual([]);
  });
});
