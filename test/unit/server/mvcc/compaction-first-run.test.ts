// Tests that a store's first compaction skips the rows before the first overwrite, whatever the store's history.
import { expect, it } from 'vitest';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { WatchableStore } from '../../../../src/server/mvcc/store.ts';
import type { LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import { open, settle } from '../../store/revlog/harness.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

interface Version {
  readonly main: number;
  readonly isDeleted: boolean;
}

class Filled {
  readonly clock = new FakeClock();
  readonly disk = new MemoryDisk(this.clock);
  readonly random: SeededRandom;
  /** Versions of each key that should be in the store. */
  readonly versions = new Map<string, Version[]>();
  backend: LogBackend;
  store: WatchableStore;
  #index = 0;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    this.disk.mkdir('/data/snap', 0o700);
    [this.backend, this.store] = this.#open();
  }

  #open(): [LogBackend, WatchableStore] {
    const backend = open(this.disk, this.clock, { verify: false });
    return [backend, new WatchableStore({ backend, clock: this.clock, log: silentLog, hashedKeysMax: 0 })];
  }

  write(key: string, isDeleted = false): void {
    const txn = this.store.write();
    if (isDeleted) txn.deleteRange({ key: utf8Bytes(key), end: undefined });
    else txn.put(utf8Bytes(key), Buffer.alloc(100, 'v'), 0n);
    txn.end();
    this.backend.setConsistentIndex(++this.#index, 1);
    this.versions.set(key, [...(this.versions.get(key) ?? []), { main: this.store.currentRev, isDeleted }]);
  }

  /** Closes and reopens the store, sometimes without its index. */
  async restart(): Promise<void> {
    this.store.close();
    await settle(this.clock, this.backend.close());
    if (this.random.u32() % 2 === 0) this.disk.unlink('/data/snap/db/index.ckpt');
    [this.backend, this.store] = this.#open();
  }

  async compact(): Promise<void> {
    const rev = this.store.currentRev;
    const done = new Promise<void>((resolve) => this.store.compact(rev, () => resolve()));
    this.backend.setConsistentIndex(++this.#index, 1);
    await settle(this.clock, done);
    for (const [key, list] of this.versions) {
      const newest = list.at(-1);
      if (newest === undefined || (newest.isDeleted && newest.main < rev)) this.versions.delete(key);
      else this.versions.set(key, [newest]);
    }
  }

  rows(): string[] {
    const found: string[] = [];
    const scan = this.backend.scan(0, Infinity);
    for (let row = scan.next(); row !== undefined; row = scan.next()) found.push(`${row.main}`);
    scan.close();
    return found;
  }

  expected(): string[] {
    const mains = [...this.versions.values()].flatMap((list) => list.map(({ main }) => main));
    return mains.sort((a, b) => a - b).map(String);
  }
}

it.each([1, 2, 3, 4, 5, 6, 7, 8])(
  'the first compaction skips rows before the first overwrite with the same result (seed %i)',
  async (seed) => {
    const filled = new Filled(seed);
    const { random } = filled;
    for (let i = 0; i < 300; i++) filled.write(`first/${i}`);
    expect(filled.backend.singleUpTo).toBe(301);
    if (seed % 2 === 0) await filled.restart();
    const firstReplacing = filled.store.currentRev + 1;
    filled.write(`first/${random.u32() % 300}`, random.u32() % 2 === 0);
    for (let round = 0; round < 4; round++) {
      for (let i = 0; i < 100; i++) {
        const key = [...filled.versions.keys()][random.u32() % filled.versions.size] ?? '';
        const isThere = filled.versions.get(key)?.at(-1)?.isDeleted === false;
        if (random.u32() % 3 === 0) filled.write(`${round}/${i}`);
        else filled.write(key, isThere && random.u32() % 3 === 0);
      }
      if (random.u32() % 2 === 0) await filled.restart();
      if (round === 0) {
        expect(filled.backend.singleUpTo).toBe(firstReplacing - 1);
        const { scan } = filled.backend;
        const from: number[] = [];
        filled.backend.scan = (at, ...rest) => (from.push(at), scan.call(filled.backend, at, ...rest));
        await filled.compact();
        expect(from).toEqual([firstReplacing - 1]);
        filled.backend.scan = scan;
      } else await filled.compact();
      expect(filled.rows()).toEqual(filled.expected());
    }
  },
);
