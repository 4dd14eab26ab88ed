// Tests reading committed entries from an open WAL. Entries that a later leader overwrote must never be returned.
import { expect, test } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import type { Entry } from '../../../../src/raft/types.ts';
import { WAL } from '../../../../src/server/wal/wal.ts';
import {
  closeAndWait,
  confState,
  entries,
  entry,
  createMachine,
  metadata,
  saveAndWait,
  state,
  type Machine,
} from './harness.ts';
import { listLockedSegments } from '../../../support/store/wal-segments.ts';

/** Reads the history from index `from`, formatted as `index/term`. */
async function read(m: Machine, wal: WAL, from: number): Promise<string[]> {
  const history = wal.history(from);
  const found: Entry[] = [];
  let isOver = false;
  const all = async (): Promise<void> => {
    for (let some = await history.next(); some !== undefined; some = await history.next()) found.push(...some);
    isOver = true;
  };
  const reading = all();
  await m.clock.run(() => isOver);
  await reading;
  history.close();
  return found.map((e) => `${e.Index}/${e.Term}`);
}

test('WAL history returns only committed entries, across segments', async () => {
  const m = createMachine({ segmentBytes: 4096 });
  const wal = WAL.create(m.options, metadata);
  for (let i = 1; i <= 200; i += 10) await saveAndWait(m, wal, entries(i, i + 9, 1, 100), state(1, i + 4));
  expect(listLockedSegments(m.disk, m.options.dir).length).toBeGreaterThan(3);
  wal.releaseTo(200);
  expect(await read(m, wal, 1)).toEqual(Array.from({ length: 195 }, (_, i) => `${i + 1}/1`));
  expect(await read(m, wal, 150)).toEqual(Array.from({ length: 46 }, (_, i) => `${i + 150}/1`));
  expect(await read(m, wal, 196)).toEqual([]);
  await closeAndWait(m, wal);
});

test('WAL history omits entries overwritten by a new leader', async () => {
  const m = createMachine();
  const wal = WAL.create(m.options, metadata);
  await saveAndWait(m, wal, entries(1, 6, 1), state(1, 2));
  await saveAndWait(m, wal, entries(4, 5, 2), state(2, 2));
  await saveAndWait(m, wal, entries(3, 3, 3), state(3, 3));
  await saveAndWait(m, wal, [entry(4, 3)], state(3, 4));
  expect(await read(m, wal, 1)).toEqual(['1/1', '2/1', '3/3', '4/3']);
  expect(await read(m, wal, 4)).toEqual(['4/3']);
  await closeAndWait(m, wal);
});

test('WAL history does not read across a received snapshot', async () => {
  const m = createMachine();
  const wal = WAL.create(m.options, metadata);
  // Entries 5 and 6 come from a leader that never committed them.
  await saveAndWait(m, wal, entries(1, 6, 1), state(1, 4));
  let done = false;
  wal.saveSnapshot({ index: 6, term: 2, confState }, () => (done = true));
  await m.clock.run(() => done);
  await saveAndWait(m, wal, entries(7, 9, 2), state(2, 9));
  expect(await read(m, wal, 2)).toEqual(['2/1', '3/1', '4/1']);
  expect(await read(m, wal, 7)).toEqual(['7/2', '8/2', '9/2']);
  await closeAndWait(m, wal);
});

test('WAL history matches a model under random leader changes', async () => {
  for (let seed = 1; seed <= 60; seed++) {
    const random = new SeededRandom(seed);
    const below = (n: number): number => random.u32() % n;
    const m = createMachine({ seed, segmentBytes: 2048 });
    const wal = WAL.create(m.options, metadata);
    const model: number[] = [];
    let [term, commit] = [1, 0];
    for (let step = 0; step < 40; step++) {
      if (below(4) === 0) {
        term++;
        model.length = commit + below(model.length - commit + 1);
      }
      const first = model.length + 1;
      for (let n = 1 + below(5); n > 0; n--) model.push(term);
      commit += below(model.length - commit + 1);
      await saveAndWait(m, wal, entries(first, model.length, term, 1 + below(200)), state(term, commit));
    }
    const from = 1 + below(commit);
    expect(await read(m, wal, from), `seed ${seed}`).toEqual(
      model.slice(from - 1, commit).map((t, i) => `${from + i}/${t}`),
    );
    await closeAndWait(m, wal);
  }
});
