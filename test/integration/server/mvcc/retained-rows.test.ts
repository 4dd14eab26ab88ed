// Tests listing the key versions (rows) that survive a compaction. The list is read from the index file if possible,
// and otherwise built by walking the index.
import { describe, expect, it } from 'vitest';
import { ProtoReader } from '../../../../src/api/proto-io.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { finishedCompactKey } from '../../../../src/server/mvcc/compaction.ts';
import { listRowsKeptByCompaction, RetainedRowsChangedError } from '../../../../src/server/mvcc/retained-rows.ts';
import { WatchableStore } from '../../../../src/server/mvcc/store.ts';
import { encodeRevisionKey } from '../../../../src/store/bbolt/revision-key.ts';
import type { LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import { pinnedMsMax } from '../../../../src/store/revlog/old-rows.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { keyOf, open, settle } from '../../../unit/store/revlog/harness.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

class World {
  readonly clock = new FakeClock();
  readonly disk = new FaultyDisk(this.clock);
  readonly backend: LogBackend;
  readonly #kv: WatchableStore;
  /** The versions of each key, oldest first. */
  readonly #history = new Map<string, { main: number; sub: number; isPut: boolean }[]>();
  /** How often the index was walked key by key. */
  walks = 0;
  /** The total number of steps in all walks of the index. Other work may run between two steps. */
  walkSteps = 0;

  constructor(indexRunBytes?: number) {
    this.disk.mkdir('/data/snap', 0o700);
    this.backend = open(this.disk, this.clock, {
      verify: false,
      ...(indexRunBytes === undefined ? {} : { indexRunBytes }),
    });
    this.#kv = new WatchableStore({ backend: this.backend, clock: this.clock, log: silentLog, hashedKeysMax: 0 });
    const cursor = this.backend.cursor.bind(this.backend);
    this.backend.cursor = (range, rev, options) => {
      const opened = cursor(range, rev, options);
      if (range.key.length > 0) return opened;
      this.walks++;
      const fill = opened.fill.bind(opened);
      opened.fill = (list, max) => {
        this.walkSteps++;
        fill(list, max);
      };
      return opened;
    };
  }

  get compactRev(): number {
    return this.#kv.compactRev;
  }
  get rev(): number {
    return this.#kv.currentRev;
  }

  write(changes: readonly { key: Uint8Array; isPut: boolean; lease?: bigint }[]): void {
    const main = this.rev + 1;
    const txn = this.#kv.write();
    let sub = 0;
    for (const { key, isPut, lease = 0n } of changes) {
      if (isPut) txn.put(key, utf8Bytes('v'), lease);
      else if (txn.deleteRange({ key, end: undefined }).deleted === 0) continue;
      const name = Buffer.from(key).toString('latin1');
      this.#history.set(name, [...(this.#history.get(name) ?? []), { main, sub: sub++, isPut }]);
    }
    txn.end();
    this.#endEntry();
  }

  fill(keys: number): void {
    for (let k = 0; k < keys; k += 100)
      this.write(Array.from({ length: 100 }, (_, i) => ({ key: keyOf(k + i, false), isPut: true })));
  }

  beginCompaction(rev: number): Promise<unknown> {
    const done = new Promise((resolve) => this.#kv.compact(rev, resolve));
    this.#endEntry();
    return done;
  }

  async compact(rev: number): Promise<void> {
    await settle(this.clock, this.beginCompaction(rev));
  }

  expected(last: number, compactRev = this.compactRev): string[] {
    const visible = [...this.#history.values()].map((rows) => rows.findLast(({ main }) => main <= compactRev));
    return visible
      .flatMap((r) => (r?.isPut === true && r.main < compactRev && r.main <= last ? [`${r.main}.${r.sub}`] : []))
      .sort();
  }

  /**
   * Lists the revisions that the compaction kept, as `main.sub`. `meanwhile` is called after the first chunk is read.
   */
  async kept(last: number, meanwhile?: () => unknown): Promise<string[]> {
    const lists = listRowsKeptByCompaction(this, last, this.clock);
    const rows: string[] = [];
    for (let step = await this.#soon(lists.next()); step.done !== true; step = await this.#soon(lists.next())) {
      if (rows.length === 0) await meanwhile?.();
      for (const reader = new ProtoReader(step.value); reader.pos < step.value.length;)
        rows.push(`${reader.uint64()}.${reader.uint64()}`);
    }
    return rows.sort();
  }

  /**
   * Runs the fake clock until `promise` settles. It uses 10 ms steps, so that it does not jump to the listing's
   * timeout.
   */
  async #soon<T>(promise: Promise<T>): Promise<T> {
    const tick = this.clock.every(10, () => undefined);
    return settle(this.clock, promise).finally(() => tick.cancel());
  }

  #endEntry(): void {
    this.backend.setConsistentIndex(this.backend.consistentIndex + 1, 1);
  }
}

describe.each([
  ['one key tree', undefined],
  ['several key trees', 2000],
])('listRowsKeptByCompaction with %s', (_, runBytes) => {
  it.each([1, 2, 3, 4])(
    'lists the rows visible at the compacted revision from the index file (seed %d)',
    async (seed) => {
      const random = new SeededRandom(seed);
      const below = (n: number): number => random.u32() % n;
      const w = new World(runBytes);
      for (let round = 0; round < 8; round++) {
        for (let i = 0; i < 150; i++) {
          const keys = new Set(Array.from({ length: 1 + below(4) }, () => below(300)));
          w.write([...keys].map((k) => ({ key: keyOf(k, seed === 4), isPut: below(4) > 0, lease: BigInt(below(3)) })));
          w.backend.put('lease', utf8Bytes(String(below(50))), utf8Bytes('x'));
        }
        await w.compact(w.rev - below(100));
        for (const last of [w.rev, 1 + below(w.rev)]) expect(await w.kept(last)).toEqual(w.expected(last));
      }
      expect([w.expected(w.rev).length > 100, w.walks]).toEqual([true, 0]);
    },
  );

  it('skips many deleted keys in several steps when it walks the index', async () => {
    const w = new World(runBytes);
    w.fill(10_200);
    w.write(Array.from({ length: 10_000 }, (_, i) => ({ key: keyOf(100 + i, false), isPut: false })));
    w.write([{ key: keyOf(0, false), isPut: true }]);
    void w.beginCompaction(w.rev);
    expect([await w.kept(w.rev), w.walks]).toEqual([w.expected(w.rev), 1]);
    expect(w.walkSteps).toBeGreaterThan(8);
  });

  it.each(['put', 'tombstone'])(
    'fails on a %s that compaction missed, then falls back to walking the index',
    async (kind) => {
      const w = new World(runBytes);
      w.fill(300);
      await w.compact(w.rev);
      w.write([{ key: keyOf(7, false), isPut: kind === 'put' }]);
      w.write([{ key: keyOf(1000, false), isPut: true }]);
      w.backend.put('meta', finishedCompactKey, encodeRevisionKey(w.rev, 0));
      Object.defineProperty(w, 'compactRev', { value: w.rev });
      await expect(w.kept(w.rev)).rejects.toThrow(RetainedRowsChangedError);
      expect([await w.kept(w.rev), w.walks]).toEqual([w.expected(w.rev), 1]);
    },
  );
});

it('listRowsKeptByCompaction walks the index while a compaction is running', async () => {
  const w = new World();
  w.fill(300);
  w.fill(200);
  void w.beginCompaction(w.rev);
  expect([await w.kept(w.rev), w.walks]).toEqual([w.expected(w.rev), 1]);
});

it('listRowsKeptByCompaction fails if a compaction starts before the index is written', async () => {
  const w = new World();
  w.fill(300);
  await w.compact(w.rev);
  w.fill(300);
  const kept = w.kept(w.rev);
  void w.beginCompaction(w.rev);
  await expect(kept).rejects.toThrow(RetainedRowsChangedError);
});

it('listRowsKeptByCompaction walks the index when writing it fails with ENOSPC', async () => {
  const w = new World();
  w.fill(300);
  await w.compact(w.rev);
  w.disk.fault = (op, path) => (op === 'write' && path.includes('index') ? 'ENOSPC' : undefined);
  expect([await w.kept(w.rev), w.walks]).toEqual([w.expected(w.rev), 1]);
});

describe('listRowsKeptByCompaction with many batches', () => {
  const keys = 60_000;
  async function large(): Promise<World> {
    const w = new World();
    w.fill(keys);
    await w.compact(w.rev);
    return w;
  }

  it('returns the rows as of its start despite concurrent writes and compactions', async () => {
    const w = await large();
    const expected = w.expected(w.rev);
    const kept = await w.kept(w.rev, async () => {
      for (let round = 0; round < 2; round++) {
        w.fill(keys / 3);
        await w.compact(w.rev);
        await settle(w.clock, w.backend.releaseMemory());
      }
    });
    expect([kept.length, kept.join() === expected.join(), w.walks]).toEqual([keys - 100, true, 0]);
  });

  it('fails when its consumer stalls or a disk read fails', async () => {
    const w = await large();
    await expect(
      w.kept(w.rev, () => settle(w.clock, new Promise<void>((r) => w.clock.after(pinnedMsMax, r)))),
    ).rejects.toThrow(RetainedRowsChangedError);
    expect([(await w.kept(w.rev)).length, w.walks]).toEqual([keys - 100, 0]);
    const other = await large();
    const fail = (): void => void (other.disk.fault = (op) => (op === 'read' ? 'EIO' : undefined));
    await expect(other.kept(other.rev, fail)).rejects.toThrow(RetainedRowsChangedError);
  });
});
