// Tests that a snapshot reflects the moment it was opened, however the store changes while it is read.
import { describe, expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { encodeKeyValue, encodeTombstone } from '../../../../src/server/mvcc/key-value.ts';
import { bucketNames, StoreCorruptError, type BucketName, type RevisionRow } from '../../../../src/store/backend.ts';
import { BoltSnapshot } from '../../../../src/store/bbolt/bolt-snapshot.ts';
import { defaultBackendOptions, type LogBackend, openBackend } from '../../../../src/store/revlog/log-backend.ts';
import { randomBelow, readBoltContent, diskFile, toComparable, randomBytes, type Content } from './harness.ts';

/** Makes random puts, deletes, compactions and bucket changes on a store, and tracks the expected content. */
class Life {
  readonly backend: LogBackend;
  readonly #random: SeededRandom;
  #main = 1;
  readonly #rows = new Map<string, RevisionRow>();
  /** Versions of each key, oldest first. */
  readonly #versions = new Map<string, RevisionRow[]>();
  readonly #buckets = new Map<BucketName, Map<string, [Uint8Array, Uint8Array]>>();
  #index = 0;

  constructor(backend: LogBackend, random: SeededRandom) {
    this.backend = backend;
    this.#random = random;
    for (const b of bucketNames) this.#buckets.set(b, new Map());
  }

  step(): void {
    const random = this.#random;
    this.#main++;
    for (let sub = 0; sub <= randomBelow(random, 3); sub++) this.#write(sub);
    for (let i = randomBelow(random, 4); i > 0; i--) this.#kill();
    for (let i = randomBelow(random, 4); i > 0; i--) this.#change();
    this.backend.setConsistentIndex(++this.#index, 1);
  }

  #write(sub: number): void {
    const random = this.#random;
    const main = this.#main;
    const key = Buffer.from(`key ${randomBelow(random, 150)}`);
    const name = key.toString();
    const versions = this.#versions.get(name) ?? [];
    if (versions.at(-1)?.main === main) return;
    const tombstone = versions.length > 0 && versions.at(-1)?.tombstone === false && randomBelow(random, 5) === 0;
    const size = randomBelow(random, 30) === 0 ? 9000 : randomBelow(random, 400);
    const value = tombstone ? encodeTombstone(key) : encodeKeyValue(key, main, main, 1, randomBytes(random, size), 0n);
    const row: RevisionRow = { main, sub, tombstone, value };
    this.backend.append({ main, sub, tombstone, key, kv: value, lease: 0n });
    versions.push(row);
    this.#versions.set(name, versions);
    this.#rows.set(`${main}.${sub}`, row);
  }

  /** Removes superseded versions of a key, oldest first, as a compaction does. */
  #kill(): void {
    const names = [...this.#versions.keys()];
    const name = names[randomBelow(this.#random, names.length)];
    const versions = this.#versions.get(name ?? '');
    if (name === undefined || versions === undefined || versions.length < 2) return;
    const [oldest] = versions.splice(0, 1) as [RevisionRow];
    this.backend.kill(Buffer.from(name), oldest);
    this.#rows.delete(`${oldest.main}.${oldest.sub}`);
  }

  #change(): void {
    const random = this.#random;
    const bucket = bucketNames[randomBelow(random, bucketNames.length)] as BucketName;
    const key = Buffer.from(`entry ${randomBelow(random, 120)}`);
    const entries = this.#buckets.get(bucket) as Map<string, [Uint8Array, Uint8Array]>;
    if (entries.has(key.toString()) && randomBelow(random, 3) === 0) {
      entries.delete(key.toString());
      this.backend.delete(bucket, key);
    } else {
      const value = randomBytes(random, randomBelow(random, 80));
      entries.set(key.toString(), [key, value]);
      this.backend.put(bucket, key, value);
    }
  }

  /** Returns the expected content, without the meta entries that a commit adds. */
  content(): Content {
    const rows = [...this.#rows.values()].sort((a, b) => a.main - b.main || a.sub - b.sub);
    const entries: Partial<Record<BucketName, [Uint8Array, Uint8Array][]>> = {};
    for (const [bucket, map] of this.#buckets)
      entries[bucket] = [...map.values()].sort((a, b) => Buffer.compare(a[0], b[0]));
    return { rows, entries };
  }
}

function withoutOwn(content: Content): Content {
  const own = ['consistent_index', 'term', 'confState'];
  return {
    rows: content.rows,
    entries: {
      ...content.entries,
      meta: (content.entries.meta ?? []).filter(([key]) => !own.includes(Buffer.from(key).toString())),
    },
  };
}

describe('a snapshot of a store in use', () => {
  it.each([1, 2, 3, 4])('is a consistent point-in-time copy (seed %d)', async (seed) => {
    const random = new SeededRandom(seed);
    const clock = new RealClock();
    const disk = new MemoryDisk(clock);
    disk.mkdir('/d', 0o700);
    const backend = openBackend({
      ...defaultBackendOptions,
      disk,
      clock,
      log: silentLog,
      dir: '/d/db',
      segmentBytes: 192 * 1024,
      checkpointBytes: 64 * 1024,
      cacheBytes: 1024 * 1024,
      batchIntervalMs: 1,
    });
    const life = new Life(backend, random);
    for (let i = 0; i < 800; i++) life.step();
    let defrag: Promise<void> | undefined;
    for (let round = 0; round < 4; round++) {
      const expected = life.content();
      const index = backend.consistentIndex;
      const snapshot = new BoltSnapshot({ view: backend.view(), clock });
      const live = (): void => {
        for (let i = 0; i < 25; i++) life.step();
      };
      live();
      defrag = backend.defragment();
      const planned = snapshot.totalBytes();
      live();
      const total = await planned;
      const pieces: Uint8Array[] = [];
      for (let p = await snapshot.next(); p !== undefined; p = await snapshot.next()) {
        pieces.push(Buffer.from(p));
        // Overwrite and return most chunks. The snapshot may reuse a chunk's buffer only after it is returned.
        if (random.u32() % 4 > 0) {
          p.fill(0xff);
          snapshot.giveBack(p);
        }
        live();
      }
      await defrag;
      const file = Buffer.concat(pieces);
      expect(file.length).toBe(total);
      const got = readBoltContent(diskFile(file));
      expect(toComparable(withoutOwn(got))).toEqual(toComparable(expected));
      const stored = got.entries.meta?.find(([key]) => Buffer.from(key).toString() === 'consistent_index')?.[1];
      expect(Buffer.from(stored ?? []).readBigUInt64BE(0)).toBe(BigInt(index));
    }
    await backend.close();
  });

  it('fails rather than returning wrong data when a segment is corrupt', async () => {
    const random = new SeededRandom(5);
    const clock = new RealClock();
    const disk = new MemoryDisk(clock);
    disk.mkdir('/d', 0o700);
    const options = {
      ...defaultBackendOptions,
      disk,
      clock,
      log: silentLog,
      dir: '/d/db',
      segmentBytes: 64 * 1024,
      cacheBytes: 256 * 1024,
    };
    const backend = openBackend(options);
    const life = new Life(backend, random);
    for (let i = 0; i < 600; i++) {
      life.step();
      if (i % 50 === 49) await new Promise<void>((resolve) => backend.commit(resolve));
    }
    const made = async (): Promise<Buffer | Error> => {
      const snapshot = new BoltSnapshot({ view: backend.view(), clock });
      try {
        const pieces: Uint8Array[] = [];
        for (let p = await snapshot.next(); p !== undefined; p = await snapshot.next()) pieces.push(p);
        return Buffer.concat(pieces);
      } catch (error) {
        return error as Error;
      } finally {
        snapshot.close();
      }
    };
    const intact = await made();
    if (intact instanceof Error) throw intact;
    let refused = 0;
    for (let i = 0; i < 60; i++) {
      // Wait for background rewrites to finish, so that the segment files do not change while one is corrupted.
      while (backend.stats.rewriting || backend.stats.bulkJobs > 0)
        await new Promise((resolve) => setImmediate(resolve));
      const segments = disk.list('/d/db').filter((name) => name.endsWith('.seg'));
      const file = disk.open(`/d/db/${segments[i % (segments.length - 1)] as string}`, { write: true });
      const at = randomBelow(random, file.size());
      const byte = new Uint8Array(1);
      file.read(byte, at);
      const flip = (): void => {
        byte[0] = (byte[0] as number) ^ (1 << (i & 7));
        file.write(byte, at);
      };
      flip();
      const got = await made();
      if (got instanceof Error) expect(got).toBeInstanceOf(StoreCorruptError);
      else expect(got.equals(intact), `round ${String(i)}`).toBe(true);
      if (got instanceof Error) refused++;
      flip();
      file.close();
    }
    expect(refused).toBeGreaterThan(30);
    const last = await made();
    if (last instanceof Error) throw last;
    expect(last.equals(intact)).toBe(true);
    backend.abandon();
  });
});
