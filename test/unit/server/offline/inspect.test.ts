// Tests that offline inspection gives etcd's results for both store formats, and modifies nothing.
import assert from 'node:assert/strict';
import { describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { crc32c } from '../../../../src/base/crc32c.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { OfflineToolError } from '../../../../src/server/offline/errors.ts';
import { computeOfflineHashKv } from '../../../../src/server/offline/hash-kv.ts';
import { PerKeyNumberArray, KeyInternTable } from '../../../../src/server/offline/key-table.ts';
import { OverlayDisk } from '../../../../src/server/offline/overlay-disk.ts';
import { restoreSnapshot } from '../../../../src/server/offline/restore.ts';
import { readSnapshotStatus } from '../../../../src/server/offline/snapshot-status.ts';
import type { RevisionRow } from '../../../../src/store/backend.ts';
import { encodeRevisionKey } from '../../../../src/store/bbolt/revision-key.ts';
import { readKeyValueFields } from '../../../../src/store/revlog/format.ts';
import { randomBelow, type Content } from '../../store/bbolt/harness.ts';
import {
  del,
  readDiskFile,
  newDisk,
  openAt,
  put,
  restoreDefaults,
  sample,
  buildSnapshot,
  writeDiskFile,
  toolContext,
  readTree,
} from './harness.ts';

/** A reference implementation of HashKV that follows its definition directly. */
function hashKvOf(rows: readonly RevisionRow[], rev: number, compactRev: number): number {
  const newest = new Map<string, RevisionRow>();
  for (const row of rows)
    if (row.main <= rev) newest.set(Buffer.from(readKeyValueFields(row.value).key).toString('latin1'), row);
  const keep = new Set([...newest.values()].filter((r) => !r.tombstone));
  let hash = crc32c(0, utf8Bytes('key'));
  for (const row of rows) {
    if (row.main > rev) continue;
    if (row.main <= compactRev && keep.size > 0 && !keep.has(row)) continue;
    if (row.main === compactRev && row.tombstone) continue;
    const key = Buffer.concat([encodeRevisionKey(row.main, row.sub), Buffer.from(row.tombstone ? 't' : '')]);
    hash = crc32c(crc32c(hash, key), row.value);
  }
  return hash;
}

describe('snapshot status', () => {
  it('reports the same revision and key count for a snapshot and its restored directory', async () => {
    const disk = newDisk();
    writeDiskFile(disk, '/s.db', await buildSnapshot(sample));
    const tool = toolContext(disk);
    const status = await readSnapshotStatus(tool, '/s.db');
    expect(status).toMatchObject({
      revision: 6,
      totalKey: 3,
      totalSize: readDiskFile(disk, '/s.db').length - 32,
      version: '3.7.0',
    });
    await restoreSnapshot(tool, restoreDefaults);
    const before = readTree(disk, '/out');
    const ofDir = await readSnapshotStatus(tool, '/out');
    expect(ofDir).toMatchObject({ revision: 6, totalKey: 3, version: '3.7.0' });
    expect(await readSnapshotStatus(tool, '/out/member/snap/db/')).toEqual(ofDir);
    expect(readTree(disk, '/out')).toEqual(before);
  });

  it('reports revision 0 and no keys for an empty store', async () => {
    const disk = newDisk();
    writeDiskFile(disk, '/s.db', await buildSnapshot({ rows: [], entries: {} }));
    expect(await readSnapshotStatus(toolContext(disk), '/s.db')).toMatchObject({
      revision: 0,
      totalKey: 0,
      version: '',
    });
    expect(await computeOfflineHashKv(toolContext(disk), '/s.db', 0)).toEqual({
      hash: crc32c(0, utf8Bytes('key')),
      hashRevision: 1,
      compactRevision: -1,
      bare: true,
    });
  });

  it('rejects a path that is not a valid database', async () => {
    const disk = newDisk();
    const tool = toolContext(disk);
    writeDiskFile(disk, '/junk.db', utf8Bytes('this is not a database'));
    writeDiskFile(disk, '/empty.db', new Uint8Array(0));
    disk.mkdir('/dir', 0o700);
    for (const [path, text] of [
      ['/none.db', 'stat /none.db: no such file or directory'],
      ['/junk.db', 'invalid database'],
      ['/empty.db', 'invalid database'],
      ['/dir', 'invalid database'],
    ] as const) {
      for (const look of [readSnapshotStatus(tool, path), computeOfflineHashKv(tool, path, 0)])
        expect(await look.catch((e: unknown) => e)).toMatchObject({ message: text, exitCode: 1 });
    }
    writeDiskFile(disk, '/cut.db', (await buildSnapshot(sample)).subarray(0, 9000));
    const error = (await readSnapshotStatus(tool, '/cut.db').catch((e: unknown) => e)) as OfflineToolError;
    expect(error).toBeInstanceOf(OfflineToolError);
    expect(error.message).toContain('/cut.db');
  });
});

describe('hashkv', () => {
  it('matches a reference implementation at every revision, with and without compaction', async () => {
    for (let seed = 1; seed <= 6; seed++) {
      const random = new SeededRandom(seed);
      const rows: RevisionRow[] = [];
      const live = new Set<string>();
      for (let main = 2; main < 60; main++)
        for (let sub = 0; sub <= randomBelow(random, 3); sub++) {
          const key = `k${randomBelow(random, 12)}`;
          if (live.has(key) && randomBelow(random, 3) === 0) {
            live.delete(key);
            rows.push(del(main, sub, key));
          } else {
            live.add(key);
            rows.push(put(main, sub, key, `${main}`));
          }
        }
      const compactRev = [undefined, 2, 20, 40, 59, 30][seed - 1];
      // Remove the rows that the compaction deletes. Seed 6 simulates a compaction that was interrupted halfway.
      const half = seed === 6;
      const gone = (row: RevisionRow): boolean => {
        if (compactRev === undefined || row.main > compactRev || (half && row.main > compactRev / 2)) return false;
        const key = Buffer.from(readKeyValueFields(row.value).key).toString('latin1');
        const newest = rows.findLast(
          (r) => r.main <= compactRev && Buffer.from(readKeyValueFields(r.value).key).toString('latin1') === key,
        );
        return newest !== row || (row.tombstone && row.main !== compactRev);
      };
      const left = rows.filter((r) => !gone(r));
      const meta: [Uint8Array, Uint8Array][] =
        compactRev === undefined
          ? []
          : [
              [utf8Bytes('finishedCompactRev'), encodeRevisionKey(half ? 5 : compactRev, 0)],
              [utf8Bytes('scheduledCompactRev'), encodeRevisionKey(compactRev, 0)],
            ];
      const content: Content = { rows: left, entries: { meta } };
      const disk = newDisk();
      writeDiskFile(disk, '/s.db', await buildSnapshot(content));
      const tool = toolContext(disk);
      const intact = half ? rows.filter((r) => !gone(r) && !(r.main <= 30 && isDead(r, rows))) : left;
      for (let rev = compactRev ?? 1; rev < 60; rev++)
        expect(await computeOfflineHashKv(tool, '/s.db', rev)).toMatchObject({
          hash: hashKvOf(intact, rev, compactRev ?? -1),
          hashRevision: rev,
          compactRevision: compactRev ?? -1,
        });
      expect((await computeOfflineHashKv(tool, '/s.db', 0)).hashRevision).toBe(59);
      if (compactRev !== undefined && compactRev > 2)
        await expect(computeOfflineHashKv(tool, '/s.db', compactRev - 1)).rejects.toThrow(
          'mvcc: required revision has been compacted',
        );
      await expect(computeOfflineHashKv(tool, '/s.db', 60)).rejects.toThrow(
        'mvcc: required revision is a future revision',
      );
    }
  });

  /** Returns whether a compaction at revision 30 deletes the row. */
  function isDead(row: RevisionRow, rows: readonly RevisionRow[]): boolean {
    const key = Buffer.from(readKeyValueFields(row.value).key).toString('latin1');
    const newest = rows.findLast(
      (r) => r.main <= 30 && Buffer.from(readKeyValueFields(r.value).key).toString('latin1') === key,
    );
    return newest !== row || (row.tombstone && row.main !== 30);
  }

  it('is the same for a snapshot and for the directory made from it, and changes neither', async () => {
    const disk = newDisk();
    writeDiskFile(disk, '/s.db', await buildSnapshot(sample));
    const tool = toolContext(disk);
    await restoreSnapshot(tool, restoreDefaults);
    const before = readTree(disk, '/');
    const hash = await computeOfflineHashKv(tool, '/s.db', 0);
    expect(hash).toMatchObject({ hashRevision: 6, compactRevision: 3, hash: hashKvOf(sample.rows, 6, 3) });
    expect(await computeOfflineHashKv(tool, '/out', 0)).toEqual(hash);
    expect(readTree(disk, '/')).toEqual(before);
  });

  it('waits for the data directory lock until the timeout', async () => {
    const disk = newDisk();
    writeDiskFile(disk, '/s.db', await buildSnapshot(sample));
    const tool = toolContext(disk);
    await restoreSnapshot(tool, restoreDefaults);
    const lock = disk.lock('/out/member/lock');
    await expect(computeOfflineHashKv(tool, '/out', 0)).rejects.toThrow('timeout');
    // Release the lock after three failed attempts, so that the test does not depend on timing.
    let looks = 0;
    const take = disk.lock.bind(disk);
    disk.lock = (path) => {
      if (++looks === 4) lock?.release();
      return take(path);
    };
    expect((await computeOfflineHashKv({ ...tool, lockTimeoutMs: 0 }, '/out', 0)).hashRevision).toBe(6);
    expect(looks).toBe(4);
  });
});

describe('OverlayDisk', () => {
  it('lets a store recover without writing to the underlying disk', async () => {
    const disk = newDisk();
    writeDiskFile(disk, '/s.db', await buildSnapshot(sample));
    const tool = toolContext(disk);
    await restoreSnapshot(tool, restoreDefaults);
    const dir = '/out/member/snap/db.store';
    // Simulate a torn write and a lost index, so that opening must truncate the segment and rebuild the index.
    const segment = disk.list(dir).find((n) => n.endsWith('.seg')) as string;
    const file = disk.open(`${dir}/${segment}`, { write: true });
    file.write(Buffer.alloc(500, 0xab), file.size());
    for (const name of disk.list(dir)) if (!name.endsWith('.seg')) disk.unlink(`${dir}/${name}`);
    const before = readTree(disk, '/out');
    expect((await computeOfflineHashKv(tool, '/out', 0)).hash).toBe(hashKvOf(sample.rows, 6, 3));
    expect(readTree(disk, '/out')).toEqual(before);
    const backend = openAt(disk, dir);
    backend.abandon();
    expect(readTree(disk, '/out')).not.toEqual(before);
  });

  it('behaves like an ordinary disk under random operations', () => {
    const random = new SeededRandom(7);
    const base = newDisk();
    const model = newDisk();
    const initial = Buffer.alloc(200_000, 3);
    for (const d of [base, model]) for (const name of ['/a', '/b']) writeDiskFile(d, name, initial);
    const before = readTree(base, '/');
    const overlay = new OverlayDisk(base, new RealClock());
    const names = ['/a', '/b', '/c', '/d'];
    for (let i = 0; i < 3000; i++) {
      const [x, y] = [names[randomBelow(random, 4)] as string, names[randomBelow(random, 4)] as string];
      const both = (run: (d: typeof model | OverlayDisk) => unknown): void => {
        const results = [model, overlay].map((d) => {
          try {
            return run(d);
          } catch (error) {
            return (error as { code: string }).code;
          }
        });
        expect(results[1]).toEqual(results[0]);
      };
      const kind = randomBelow(random, 20);
      const at = randomBelow(random, 250_000);
      const bytes = Buffer.alloc(
        randomBelow(random, 3) === 0 ? randomBelow(random, 100_000) : randomBelow(random, 100),
        i,
      );
      const create = randomBelow(random, 2) === 0;
      if (kind < 8) both((d) => d.open(x, { write: true, create }).write(bytes, at));
      else if (kind < 10) both((d) => d.open(x, { write: true }).truncate(at));
      else if (kind < 11) both((d) => d.open(x, { write: true }).allocate(at));
      else if (kind < 12) both((d) => d.unlink(x));
      else if (kind < 13) both((d) => x !== y && d.rename(x, y));
      else if (kind < 16)
        both((d) => {
          const into = Buffer.alloc(1000);
          const n = d.open(x, { write: false }).read(into, at);
          return [n, into.toString('hex')];
        });
      else if (kind < 18) both((d) => d.list('/'));
      else both((d) => d.stat(x)?.bytes);
    }
    expect(readTree(overlay, '/')).toEqual(readTree(model, '/'));
    expect(readTree(base, '/')).toEqual(before);
  });
});

describe('KeyInternTable', () => {
  it('assigns each distinct key a stable number, like a Map', () => {
    const random = new SeededRandom(3);
    const table = new KeyInternTable();
    const numbers = new PerKeyNumberArray();
    const model = new Map<string, number>();
    for (let i = 0; i < 30_000; i++) {
      const key = Buffer.from(
        `k${randomBelow(random, 12_000)}`.padEnd(randomBelow(random, 10_000) === 0 ? 5_000_000 : 0, 'x'),
      );
      const name = key.toString().slice(0, 20) + key.length;
      const n = table.add(key);
      assert.equal(n, model.get(name) ?? model.size);
      model.set(name, n);
      numbers.set(n, n * 3);
      assert.equal(numbers.get(n), n * 3);
    }
    expect(table.count).toBe(model.size);
    expect(table.add(new Uint8Array(0))).toBe(model.size);
    expect(table.add(new Uint8Array(0))).toBe(model.size);
    expect(numbers.get(1e6)).toBe(0);
  });
});
