// Tests that the index stores each key's version number and create revision, so that a put need not read the log.
import assert from 'node:assert/strict';
import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { WatchableStore } from '../../../../src/server/mvcc/store.ts';
import type { BackendOptions, NewestVersion, StoredVersion } from '../../../../src/store/backend.ts';
import { buildBackend } from '../../../../src/store/revlog/build-backend.ts';
import { readKeyValueFields } from '../../../../src/store/revlog/format.ts';
import { defaultBackendOptions, type LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { readSampleFiles } from '../../../support/store-samples.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { open, settle, runTurns } from './harness.ts';

const dir = '/data/snap/db';
/** The cache is tiny, so that any access to a row causes a file read. */
const cold: Partial<BackendOptions> = { segmentBytes: 60_000, cacheBytes: 64 * 1024, checkpointBytes: 100_000 };

function newDisk(clock: FakeClock): FaultyDisk {
  const disk = new FaultyDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  return disk;
}

const keyOf = (n: number): Buffer => Buffer.from(n % 11 === 0 ? `long/${'x'.repeat(500)}${n}` : `key/${n}`);

/**
 * Makes random puts, deletes and compactions on a store, and tracks each key's expected version and create revision.
 */
class Writer {
  readonly counts = new Map<number, { version: number; createRevision: number }>();
  readonly clock: FakeClock;
  store!: WatchableStore;
  backend!: LogBackend;

  constructor(clock: FakeClock) {
    this.clock = clock;
  }

  use(backend: LogBackend): void {
    this.backend = backend;
    this.store = new WatchableStore({ backend, clock: this.clock, log: silentLog });
  }

  txn(fn: (txn: ReturnType<WatchableStore['write']>) => void): void {
    const txn = this.store.write();
    fn(txn);
    txn.end();
    this.backend.setConsistentIndex(this.backend.consistentIndex + 1, 1);
  }

  change(random: SeededRandom): void {
    const n = random.u32() % 60;
    const main = this.backend.lastMain + 1;
    const former = this.counts.get(n);
    if (former !== undefined && random.u32() % 8 === 0) {
      this.txn((t) => t.deleteRange({ key: keyOf(n), end: undefined }));
      this.counts.delete(n);
      return;
    }
    const times = 1 + (random.u32() % 2);
    const lease = BigInt(random.u32() % 3);
    this.txn((t) => {
      for (let i = 0; i < times; i++) t.put(keyOf(n), Buffer.alloc(random.u32() % 400, 'v'), lease);
    });
    this.counts.set(n, { version: (former?.version ?? 0) + times, createRevision: former?.createRevision ?? main });
  }

  check(): void {
    for (let n = 0; n < 60; n++) {
      const latest = this.backend.latest(keyOf(n));
      const expected = this.counts.get(n);
      assert.equal(latest === undefined || latest.tombstone, expected === undefined);
      if (expected === undefined) continue;
      expect(latest).toMatchObject(expected);
      expect(readKeyValueFields(this.backend.read(latest as StoredVersion))).toMatchObject(expected);
    }
  }
}

it('key versions and create revisions are read from the stored layout 4 index sample', () => {
  const clock = new FakeClock();
  const disk = newDisk(clock);
  disk.mkdir(dir, 0o700);
  for (const [path, content] of readSampleFiles('index-4-versions')) {
    const file = disk.open(`${dir}/${path.split('/').at(-1) as string}`, { write: true, create: true });
    file.write(content, 0);
    file.close();
  }
  const warned: string[] = [];
  const backend = open(disk, clock, { log: { ...silentLog, warn: (message) => warned.push(message) } });
  expect(warned, 'the index is not built anew').toEqual([]);
  const all = backend.cursor({ key: Buffer.alloc(0), end: Buffer.alloc(0) }, Infinity);
  const seen: number[] = [];
  while (all.next()) {
    const latest = backend.latest(Buffer.from(all.key)) as NewestVersion;
    const { version, createRevision } = readKeyValueFields(backend.read(latest));
    expect(latest).toMatchObject({ version, createRevision });
    seen.push(latest.version);
  }
  expect(seen.length).toBeGreaterThan(10);
  expect(Math.max(...seen)).toBeGreaterThan(5);
  backend.abandon();
});

describe("a key's version number in the index", () => {
  it.each([1, 2, 3, 4, 5, 6])(
    'stays correct across writes, compactions, restarts and index rebuilds (seed %d)',
    async (seed) => {
      const clock = new FakeClock();
      const disk = newDisk(clock);
      const random = new SeededRandom(seed);
      const writer = new Writer(clock);
      for (let round = 0; round < 8; round++) {
        writer.use(open(disk, clock, cold));
        writer.check();
        let reads = 0;
        for (let i = 0; i < 150; i++) {
          disk.fault = (op, path) => {
            if (op === 'read' && path.endsWith('.seg')) reads++;
            return undefined;
          };
          writer.change(random);
          disk.fault = () => undefined;
          if (i % 20 === 0) await runTurns(clock, 10);
          if (i === 100) {
            let done = false;
            writer.store.compact(writer.backend.lastMain - (random.u32() % 20), () => (done = true));
            writer.backend.setConsistentIndex(writer.backend.consistentIndex + 1, 1);
            while (!done) await runTurns(clock, 10);
          }
        }
        assert.equal(reads, 0, 'reads of the log while keys were written');
        writer.check();
        writer.store.close();
        if (random.u32() % 3 === 0) {
          await settle(clock, new Promise<void>((resolve) => writer.backend.commit(resolve)));
          writer.backend.abandon();
        } else await settle(clock, writer.backend.close());
        clock.clear();
        if (round % 3 === 1) disk.unlink(`${dir}/index.ckpt`);
      }
    },
  );

  it.each([true, false])('is preserved by buildBackend (incremental: %s)', async (inSlices) => {
    const clock = new FakeClock();
    const disk = newDisk(clock);
    const random = new SeededRandom(7);
    const writer = new Writer(clock);
    const from = open(disk, clock, cold);
    writer.use(from);
    for (let i = 0; i < 400; i++) writer.change(random);
    const to = '/data/built';
    const builder = buildBackend(
      { disk, dir: to, clock, log: silentLog, ...defaultBackendOptions, ...cold },
      { inSlices },
    );
    const rows = from.scan(0, Infinity);
    for (let row = rows.next(); row !== undefined; row = rows.next()) builder.addRow(row);
    rows.close();
    await builder.finish();
    from.abandon();
    clock.clear();
    writer.use(open(disk, clock, { ...cold, dir: to }));
    writer.check();
    writer.backend.abandon();
  });
});
