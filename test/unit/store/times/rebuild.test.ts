// Tests rebuilding the revision times table during writes: known times are kept, gaps are filled from a peer, and
// compacted revisions are dropped.
import assert from 'node:assert/strict';
import { expect, it } from 'vitest';
import { fillUnknownTimes, trimCompactedTimes } from '../../../../src/store/times/rebuild.ts';
import { decodeRevisionTimes, encodeRevisionTimes } from '../../../../src/store/times/times-file.ts';
import { RevisionTimesTable } from '../../../../src/store/times/times-table.ts';
import type { RevisionRow, RowScan } from '../../../../src/store/backend.ts';
import { random } from '../../../support/random.ts';

interface Steps {
  next(): IteratorResult<void, RevisionTimesTable>;
}

/** Runs a rebuild to completion, calling `meanwhile` between its steps. */
function finished(steps: Steps, meanwhile: () => void): RevisionTimesTable {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    meanwhile();
  }
}

const truth = (revision: number): { time: number; user: string } => ({
  time: 1_700_000_000 + Math.floor(revision / 3),
  user: `user ${Math.floor(revision / 7) % 4}`,
});

it.each([1, 2, 3, 4])("fillUnknownTimes fills gaps from another member's table (seed %i)", (seed) => {
  const next = random(seed);
  const pick = (below: number): number => Math.floor(next() * below);
  const table = new RevisionTimesTable();
  const other = new RevisionTimesTable();
  const isKnown: boolean[] = [true];
  const write = (knows: boolean): void => {
    const revision = table.last + 1;
    const { time, user } = truth(revision);
    isKnown[revision] = knows;
    table.add(revision, knows ? time : 0, knows ? user : undefined);
  };
  for (let i = 0; i < 40; i++) {
    const knows = pick(2) === 0;
    for (let n = pick(300); n >= 0; n--) write(knows);
  }
  const otherKnows = table.last - 200;
  for (let revision = 1; revision <= otherKnows; revision++)
    other.add(revision, truth(revision).time, truth(revision).user);
  // Encode and decode the peer's table as a transfer would, starting at the first unknown revision.
  const from = isKnown.indexOf(false);
  const received = new RevisionTimesTable();
  const reading = decodeRevisionTimes(Buffer.concat([...encodeRevisionTimes(other, from)]), received);
  while (reading.next().done !== true);
  const result = finished(fillUnknownTimes(table, received), () => pick(3) === 0 && write(true));
  expect(result.last).toBe(table.last);
  for (let revision = 1; revision <= result.last; revision++) {
    const known = isKnown[revision] === true || revision <= otherKnows;
    assert.equal(result.find(revision)?.time, known ? truth(revision).time : 0, String(revision));
    if (known) assert.equal(result.find(revision)?.user, truth(revision).user);
  }
});

it('fillUnknownTimes accepts a source table whose oldest revisions were trimmed', () => {
  const table = new RevisionTimesTable();
  table.add(50, 0, undefined);
  const other = new RevisionTimesTable();
  other.begin({ first: 30, time: 1000, user: 'ann' });
  other.last = 45;
  const result = finished(fillUnknownTimes(table, other), () => undefined);
  expect([29, 30, 45, 46].map((revision) => result.find(revision)?.time)).toEqual([0, 1000, 1000, 0]);
});

it('fillUnknownTimes leaves known times unchanged', () => {
  const [table, other] = [new RevisionTimesTable(), new RevisionTimesTable()];
  for (const [i, time] of [1000, 0, 0, 1002, 1009].entries()) table.add(i + 1, time, '');
  for (const [i, time] of [999, 999, 1004].entries()) other.add(i + 1, time, '');
  const result = finished(fillUnknownTimes(table, other), () => undefined);
  expect([1, 2, 3, 4, 5].map((revision) => result.find(revision)?.time)).toEqual([1000, 999, 1004, 1002, 1009]);
});

it.each([5, 6, 7])('trimCompactedTimes drops the times of compacted revisions and keeps the rest (seed %i)', (seed) => {
  const next = random(seed);
  const pick = (below: number): number => Math.floor(next() * below);
  const table = new RevisionTimesTable();
  const write = (): void => table.add(table.last + 1, truth(table.last + 1).time, truth(table.last + 1).user);
  while (table.last < 20_000) write();
  const compacted = 15_000;
  const alive = Array.from({ length: compacted }, (_, revision) => revision).filter(
    (revision) => revision > 0 && pick(100) === 0,
  );
  let closed = 0;
  const scan = (): RowScan => {
    const rows = alive.map((main): RevisionRow => ({ main, sub: 0, tombstone: false, value: new Uint8Array(0) }));
    return { next: () => rows.shift(), close: () => void closed++ };
  };
  const result = finished(trimCompactedTimes(table, { scan }, compacted), () => pick(5) === 0 && write());
  for (const revision of [...alive, ...Array.from({ length: result.last - compacted }, (_, i) => compacted + 1 + i)])
    expect(result.find(revision), String(revision)).toMatchObject(truth(revision));
  expect(result.bytes).toBeLessThan(table.bytes / 2);
  expect([result.last, closed]).toEqual([table.last, 1]);
  expect(result.stretch(16_000)).toEqual(table.stretch(16_000));
});
