// Tests repairing corrupt rows with copies from peers: the requests, their retries, and the handling of responses.
import { beforeEach, expect, it } from 'vitest';
import { type LogFields, silentLog } from '../../../../src/base/log.ts';
import { PeerRowRepairer, type RepairableStore } from '../../../../src/server/maintenance/row-repairer.ts';
import { StoreCorruptError, type Revision } from '../../../../src/store/backend.ts';
import type { RowRepairResult } from '../../../../src/store/revlog/repair/row-repair.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

let clock: FakeClock;
let lines: unknown[];
let asked: { readonly revision: Revision; readonly each: (copy: Uint8Array | undefined) => void }[];
/** The store's results for the next repair attempts. */
let results: RowRepairResult[];
let store: RepairableStore;
/** The rows that the store reports as lost when the corrupt bytes do not identify a row. */
let lost: readonly StoreCorruptError[] | undefined;
let rows: PeerRowRepairer;

const damage = (offset: number, main = offset): StoreCorruptError =>
  new StoreCorruptError({ path: '1.seg', offset, what: 'x', revision: { main, sub: 0 } });
const copy = new Uint8Array(1);
const newStore = (): RepairableStore => ({
  repairRow: (_error, _copy, done) => done(results.shift() ?? 'repaired'),
  lostRows: () => lost,
});

beforeEach(() => {
  clock = new FakeClock();
  [lines, asked, results, store] = [[], [], [], newStore()];
  const note = (_: string, fields?: LogFields): void => void lines.push(fields?.['event']);
  rows = new PeerRowRepairer({ clock, log: { ...silentLog, info: note, warn: note, error: note }, store: () => store });
  rows.bind({ row: (revision, each) => void asked.push({ revision, each }) });
});

it('PeerRowRepairer sends one request per corrupt row and uses the first valid copy', () => {
  results = ['unfit', 'failed', 'repaired'];
  for (let i = 0; i < 3; i++) expect(rows.fetch(damage(5, 7))).toBe(true);
  expect(asked).toEqual([]);
  clock.step(0);
  expect(asked.map((a) => a.revision)).toEqual([{ main: 7, sub: 0 }]);
  for (const answer of [undefined, copy, copy, copy, copy]) asked[0]?.each(answer);
  expect(lines).toEqual(['fetchingCorruptRecord', 'recordRepaired']);
  while (clock.step());
  expect(asked).toHaveLength(1);
});

it('PeerRowRepairer retries while peers are silent, and gives up for a while if none has the row', () => {
  rows.fetch(damage(5));
  for (let i = 0; i < 100; i++) clock.step();
  expect([asked.length, rows.fetch(damage(5))]).toEqual([100, true]);
  asked[0]?.each(undefined);
  // One peer has answered that it has no copy. The repairer keeps asking for a while, since that peer may have just
  // started.
  for (let i = 0; i < 19; i++) clock.step();
  expect([asked.length, rows.fetch(damage(5))]).toEqual([119, true]);
  clock.step();
  expect([asked.length, rows.fetch(damage(5))]).toEqual([119, false]);
  // A copy that arrives after the repairer gave up is ignored, since the member may already be stopping.
  asked[1]?.each(copy);
  expect(lines.at(-1)).toBe('recordLost');
  clock.step();
  expect(rows.fetch(damage(5))).toBe(true);
});

it('PeerRowRepairer asks the store which rows were lost if the error names only an offset', () => {
  const place = new StoreCorruptError({ path: '1.seg', offset: 5, what: 'x' });
  lost = undefined;
  expect(rows.fetch(place)).toBe(true);
  lost = [damage(6), damage(7)];
  expect(rows.fetch(place)).toBe(true);
  clock.step(0);
  expect(asked.map((a) => a.revision.main)).toEqual([6, 7]);
  lost = [];
  expect(rows.fetch(place)).toBeUndefined();
});

it('PeerRowRepairer abandons a repair when the store is replaced or it is closed', () => {
  rows.fetch(damage(5));
  store = newStore();
  while (clock.step());
  expect(asked).toEqual([]);
  expect(rows.fetch(damage(5))).toBe(true);
  clock.step(0);
  expect(asked).toHaveLength(1);
  rows.close();
  while (clock.step());
  expect(asked).toHaveLength(1);
});

it('PeerRowRepairer fetches at most 100 rows at a time', () => {
  for (let i = 0; i < 150; i++) expect(rows.fetch(damage(i))).toBe(true);
  clock.step(0);
  expect(asked).toHaveLength(100);
});
