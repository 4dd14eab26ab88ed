// Tests WAL recovery after a crash at every disk operation, with unsynced changes kept, lost, torn or reordered.
// @module-tag windows-disk
import { describe, expect, test } from 'vitest';
import type { Entry, HardState } from '../../../../src/raft/types.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { WAL } from '../../../../src/server/wal/wal.ts';
import { WalError } from '../../../../src/server/wal/errors.ts';
import { SimCrash } from '../../../simulation/sim-disk.ts';
import {
  confState,
  dir,
  entry,
  createMachine,
  metadata,
  noSnapshot,
  state,
  type Machine,
} from '../../../unit/server/wal/harness.ts';

/** Tracks what was submitted to the WAL, and what the WAL has acknowledged as durable. */
interface Ledger {
  created: boolean;
  /** The `acked…` fields hold the WAL's content as of the last save that was synced and acknowledged. */
  ackedEntries: Map<number, Entry>;
  ackedState: HardState;
  ackedLast: number;
  ackedSnapshots: number[];
  /** Every entry ever handed to `save`, by index and term. */
  asked: Set<string>;
  lastAsked: number;
  commitAsked: number;
  termAsked: number;
}

const segmentBytes = 2048;

function newLedger(): Ledger {
  return {
    created: false,
    ackedEntries: new Map(),
    ackedState: state(0, 0, 0n),
    ackedLast: 0,
    ackedSnapshots: [],
    asked: new Set(),
    lastAsked: 0,
    commitAsked: 0,
    termAsked: 0,
  };
}

function open(m: Machine, ledger: Ledger): WAL {
  if (!WAL.exists(m.disk, dir)) {
    const wal = WAL.create(m.options, metadata);
    ledger.created = true;
    return wal;
  }
  const opened = WAL.open(m.options, noSnapshot);
  check(
    opened.entries,
    opened.hardState,
    opened.lastIndex,
    opened.snapshots.map((s) => s.index),
    ledger,
  );
  ledger.created = true;
  // Treat the recovered state as acknowledged, since a member would act on it.
  ledger.lastAsked = ledger.ackedLast = opened.lastIndex;
  ledger.ackedEntries = new Map(opened.entries.map((e) => [e.Index, e]));
  ledger.ackedState = opened.hardState;
  return opened.wal;
}

function check(
  entries: readonly Entry[],
  hardState: HardState,
  lastIndex: number,
  snapshots: readonly number[],
  ledger: Ledger,
): void {
  // The WAL must contain everything that it acknowledged.
  expect(lastIndex).toBeGreaterThanOrEqual(ledger.ackedLast);
  for (const e of entries) {
    const acked = ledger.ackedEntries.get(e.Index);
    if (acked === undefined || e.Index > ledger.ackedLast) continue;
    // An acknowledged entry must be unchanged, or replaced by one from a later term.
    if (acked.Term === e.Term) expect(Buffer.from(e.Data).equals(Buffer.from(acked.Data))).toBe(true);
    else expect(e.Term).toBeGreaterThan(acked.Term);
  }
  expect(hardState.term).toBeGreaterThanOrEqual(ledger.ackedState.term);
  if (hardState.term === ledger.ackedState.term) expect(hardState.vote).toBe(ledger.ackedState.vote);
  for (const s of ledger.ackedSnapshots) expect(snapshots).toContain(s);
  // The WAL must contain nothing that was never submitted.
  for (const e of entries)
    expect(ledger.asked.has(`${e.Index}/${e.Term}/${Buffer.from(e.Data).toString('base64')}`)).toBe(true);
  expect(hardState.commit).toBeLessThanOrEqual(ledger.commitAsked);
}

/** Opens the WAL and saves random batches, some concurrently, until `steps` are done or the machine crashes. */
function live(m: Machine, ledger: Ledger, random: SeededRandom, steps: number): void {
  const wal = open(m, ledger);
  let term = ++ledger.termAsked;
  const promises: { last: number }[] = [];
  for (let i = 0; i < steps; i++) {
    const kind = random.u32() % 10;
    if (kind === 0 && ledger.commitAsked > 0) {
      const index = 1 + (random.u32() % ledger.commitAsked);
      // A snapshot has the term of the entry at its index.
      const snapshot = { index, term: ledger.ackedEntries.get(index)?.Term ?? 0, confState };
      wal.saveSnapshot(snapshot, () => ledger.ackedSnapshots.push(index));
    } else if (kind === 1) {
      ledger.commitAsked = Math.max(
        ledger.commitAsked,
        Math.min(ledger.ackedLast, ledger.commitAsked + 1 + (random.u32() % 5)),
      );
      wal.save([], state(term, ledger.commitAsked, BigInt(term)), false, () => {});
    } else {
      if (kind === 2) term = ++ledger.termAsked;
      // Sometimes simulate a new leader that overwrites uncommitted entries.
      const from = kind === 2 ? Math.max(ledger.commitAsked + 1, ledger.lastAsked - 1) : ledger.lastAsked + 1;
      const list: Entry[] = [];
      for (let n = 0; n < 1 + (random.u32() % 4); n++)
        list.push(entry(from + n, term, random.bytes(random.u32() % 700)));
      for (const e of list) ledger.asked.add(`${e.Index}/${e.Term}/${Buffer.from(e.Data).toString('base64')}`);
      ledger.lastAsked = from + list.length - 1;
      // This batch overwrites the entries from index `from` on, so earlier, pending saves need not preserve them.
      for (const p of promises) p.last = Math.min(p.last, from - 1);
      const promise = { last: ledger.lastAsked };
      promises.push(promise);
      const hardState = state(term, ledger.commitAsked, BigInt(term));
      // Acknowledged entries that this batch overwrites need not survive a crash.
      for (const index of [...ledger.ackedEntries.keys()]) if (index >= from) ledger.ackedEntries.delete(index);
      ledger.ackedLast = Math.min(ledger.ackedLast, from - 1);
      wal.save(list, hardState, true, () => {
        for (const e of list) if (e.Index <= promise.last) ledger.ackedEntries.set(e.Index, e);
        ledger.ackedLast = Math.max(ledger.ackedLast, promise.last);
        ledger.ackedState = hardState;
      });
    }
    if (random.u32() % 3 !== 0) m.clock.settle();
    if (m.disk.epoch !== epochOf.get(m)) return;
  }
  m.clock.settle();
}

const epochOf = new WeakMap<Machine, number>();

/** Runs the workload (`live`) with a crash at disk operation `k`. Returns whether the crash occurred. */
function crashAt(m: Machine, ledger: Ledger, random: SeededRandom, k: number, steps: number): boolean {
  epochOf.set(m, m.disk.epoch);
  m.disk.crashAt = m.disk.operations + k;
  try {
    live(m, ledger, random, steps);
  } catch (error) {
    if (!(error instanceof SimCrash)) throw error;
  }
  const crashed = m.disk.epoch !== epochOf.get(m);
  if (!crashed) m.disk.crash();
  return crashed;
}

describe('WAL crash recovery', () => {
  test.each(['nothing', 'all', 'random'] as const)(
    'keeps acknowledged entries after a crash at any disk operation (unsynced kept: %s)',
    (crashKeeps) => {
      const seeds = crashKeeps === 'random' ? 6 : 2;
      let crashes = 0;
      for (let seed = 1; seed <= seeds; seed++) {
        for (let k = 1; ; k++) {
          const m = createMachine({ seed: seed * 1000 + k, segmentBytes, faults: { crashKeeps } });
          const ledger = newLedger();
          try {
            const more = crashAt(m, ledger, new SeededRandom(seed), k, 24);
            // Run and crash again with different entries, then reopen for a final check.
            crashAt(m, ledger, new SeededRandom(seed + 77), 1 + ((k * 7) % 40), 8);
            epochOf.set(m, m.disk.epoch);
            open(m, ledger);
            expect(m.fatal).toEqual([]);
            if (!more) break;
            crashes++;
          } catch (error) {
            throw new Error(
              `seed ${seed}, operation ${k}: ${error instanceof WalError ? error.message : String(error)}`,
              { cause: error },
            );
          }
        }
      }
      expect(crashes).toBeGreaterThan(seeds * 50);
    },
  );

  test('keeps acknowledged entries across repeated crashes on one disk', () => {
    for (let seed = 1; seed <= 40; seed++) {
      const m = createMachine({ seed, segmentBytes });
      const ledger = newLedger();
      const random = new SeededRandom(seed);
      try {
        for (let life = 0; life < 12; life++) crashAt(m, ledger, random, 1 + (random.u32() % 60), 20);
      } catch (error) {
        throw new Error(`seed ${seed}: ${String(error)}`, { cause: error });
      }
    }
  });

  test("the test's checker detects data loss on a disk that ignores syncs", () => {
    let noticed = 0;
    for (let seed = 1; seed <= 20; seed++) {
      const m = createMachine({ seed, segmentBytes, faults: { crashKeeps: 'nothing' } });
      const ledger = newLedger();
      try {
        crashAt(m, ledger, new SeededRandom(seed), 10_000, 10);
        m.disk.faults.lyingSync = true;
        crashAt(m, ledger, new SeededRandom(seed + 1), 10_000, 10);
        m.disk.faults.lyingSync = false;
        open(m, ledger);
      } catch {
        noticed++;
      }
    }
    expect(noticed).toBe(20);
  });
});

describe('WAL on a failing disk', () => {
  test.each(['writeError', 'syncError'] as const)('stops at a random %s and loses no acknowledged entry', (fault) => {
    let failed = 0;
    for (let seed = 1; seed <= 120; seed++) {
      const m = createMachine({ seed, segmentBytes });
      const ledger = newLedger();
      epochOf.set(m, m.disk.epoch);
      open(m, ledger);
      m.disk.settle();
      m.disk.crash();
      epochOf.set(m, m.disk.epoch);
      m.disk.faults[fault] = 0.05;
      try {
        live(m, ledger, new SeededRandom(seed), 24);
      } catch (error) {
        // A disk error during `open` is thrown, since opening is synchronous.
        expect((error as { code: string }).code).toBe('EIO');
      }
      m.disk.faults[fault] = 0;
      failed += m.fatal.length;
      expect(m.fatal.length).toBeLessThanOrEqual(1);
      m.disk.crash();
      epochOf.set(m, m.disk.epoch);
      open(m, ledger);
    }
    expect(failed).toBeGreaterThan(40);
  });

  test('loses no acknowledged entry after a failed sync, a restart and a power loss', () => {
    let failed = 0;
    let restarts = 0;
    for (let seed = 1; seed <= 200; seed++) {
      const m = createMachine({ seed, segmentBytes });
      const ledger = newLedger();
      epochOf.set(m, m.disk.epoch);
      open(m, ledger);
      m.disk.settle();
      const random = new SeededRandom(seed);
      // Restart several times without a power loss, with and without sync errors. Some errors occur while the WAL is
      // opened.
      for (let life = 0; life < 4; life++) {
        m.disk.kill();
        epochOf.set(m, m.disk.epoch);
        m.disk.faults.syncError = life % 2 === 0 ? 0.08 : 0;
        try {
          live(m, ledger, random, 12);
        } catch (error) {
          expect((error as { code: string }).code).toBe('EIO');
        }
        restarts++;
      }
      failed += m.fatal.length;
      m.disk.faults.syncError = 0;
      m.disk.crash();
      epochOf.set(m, m.disk.epoch);
      open(m, ledger);
    }
    expect(restarts).toBe(800);
    expect(failed).toBeGreaterThan(100);
  });
});
