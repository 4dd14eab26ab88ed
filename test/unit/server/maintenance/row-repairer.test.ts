// Tests repairing corrupt rows with copies from peers: the requests, their retries, and the handling of responses.
import { beforeEach, expect, it } from 'vitest';
import { type LogFields, silentLog } from '../../../../src/base/log.ts';
import {
  PeerRowRepairer,
  type RepairableStore,
  type RowRepairState,
} from '../../../../src/server/maintenance/row-repairer.ts';
import { StoreCorruptError, type Revision } from '../../../../src/store/backend.ts';
import type { RowRepairResult } from '../../../../src/store/revlog/repair/segment-repair.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

let clock: FakeClock;
let lines: unknown[];
let asked: { readonly revision: Revision; readonly each: (copy: Uint8Array | undefined) => void }[];
/** The store's results for the next repair attempts. */
let results: RowRepairResult[];
let store: RepairableStore;
let rows: PeerRowRepairer;

const damage = (offset: number, main = offset): StoreCorruptError =>
  new StoreCorruptError({ path: '1.seg', offset, what: 'x', revision: { main, sub: 0 } });
const copy = new Uint8Array(1);
const newStore = (): RepairableStore => ({
  repairRow: (_error, _copy, done) => done(results.shift() ?? 'repaired'),
});

beforeEach(() => {
  clock = new FakeClock();
  [lines, asked, results, store] = [[], [], [], newStore()];
  const note = (_: string, fields?: LogFields): void => void lines.push(fields?.['event']);
  rows = new PeerRowRepairer({ clock, log: { ...silentLog, info: note, warn: note, error: note }, store: () => store });
  rows.bind({ row: (revision, each) => (asked.push({ revision, each }), peers) });
});

const peers = 2;
const fetch = (error: StoreCorruptError): RowRepairState => rows.fetch(error, error.revision as Revision);

/** Lets time pass while the row is wanted, and gives these answers to each request. */
function keepAsking(error: StoreCorruptError, answers: readonly (Uint8Array | undefined)[], ms: number): void {
  for (const end = clock.now + ms; clock.now < end; clock.now += 100) {
    fetch(error);
    while (clock.step(0));
    for (const { each } of asked.splice(0)) for (const answer of answers) each(answer);
  }
}

it('PeerRowRepairer sends one request per corrupt row and uses the first valid copy', () => {
  results = ['unfit', 'failed', 'repaired'];
  for (let i = 0; i < 3; i++) expect(fetch(damage(5, 7))).toBe('fetching');
  expect(asked).toEqual([]);
  clock.step(0);
  expect(asked.map((a) => a.revision)).toEqual([{ main: 7, sub: 0 }]);
  for (const answer of [undefined, copy, copy, copy, copy]) asked[0]?.each(answer);
  expect(lines).toEqual(['fetchingCorruptRecord', 'recordRepaired']);
  while (clock.step());
  expect(asked).toHaveLength(1);
});

it('PeerRowRepairer never calls a row lost while one peer is silent, and takes its late copy', () => {
  keepAsking(damage(5), [undefined], 9000);
  expect(fetch(damage(5))).toBe('fetching');
  keepAsking(damage(5), [undefined], 120_000);
  expect(fetch(damage(5))).toBe('overdue');
  keepAsking(damage(5), [copy], 1500);
  expect(lines).toContain('recordRepaired');
  expect(lines).not.toContain('recordLost');
});

it('PeerRowRepairer calls a row lost when all peers keep answering without a usable copy, and asks again later', () => {
  results = Array.from({ length: 20 }, () => 'unfit');
  keepAsking(damage(5), [undefined, copy], 9000);
  expect(fetch(damage(5))).toBe('fetching');
  keepAsking(damage(5), [undefined, copy], 2000);
  expect({ state: fetch(damage(5)), logged: lines.at(-1) }).toEqual({ state: 'lost', logged: 'recordLost' });
  keepAsking(damage(5), [copy], 60_000);
  expect(lines).toContain('recordRepaired');
});

it('PeerRowRepairer lets other rows take turns with those that nobody sends', () => {
  for (let i = 0; i < 100; i++) fetch(damage(i));
  keepAsking(damage(100), [], 11_000);
  clock.now += 500;
  while (clock.step(0));
  expect(asked.map(({ revision }) => revision.main)).toEqual([100]);
});

it('PeerRowRepairer abandons a repair when the store is replaced or it is closed', () => {
  fetch(damage(5));
  store = newStore();
  while (clock.step());
  expect(asked).toEqual([]);
  expect(fetch(damage(5))).toBe('fetching');
  clock.step(0);
  expect(asked).toHaveLength(1);
  rows.close();
  while (clock.step());
  expect(asked).toHaveLength(1);
});

it('PeerRowRepairer logs the repair of at most 100 rows of a segment', () => {
  for (let i = 0; i < 150; i++) keepAsking(damage(i), [copy], 100);
  expect(lines).toHaveLength(200);
});

it('PeerRowRepairer fetches at most 100 rows at a time', () => {
  for (let i = 0; i < 150; i++) expect(fetch(damage(i))).toBe('fetching');
  clock.step(0);
  expect(asked).toHaveLength(100);
});
