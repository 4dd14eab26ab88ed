// Tests importing a bbolt file into a new store: the content, time slicing and progress reports.
import { describe, expect, it } from 'vitest';
import type { BackendBuilder, BucketName, RevisionRow } from '../../../../src/store/backend.ts';
import type { StoreContent } from '../../../../src/store/bbolt/bolt-store.ts';
import { ImportCancelledError, importBolt, type BoltImportOptions } from '../../../../src/store/bbolt/import-bolt.ts';
import { withReason } from '../../../support/error-reason.ts';

const rowOf = (main: number, bytes: number): RevisionRow => ({
  main,
  sub: main % 2,
  tombstone: false,
  value: Buffer.alloc(bytes),
});
type Entries = Partial<Record<BucketName, [string, Uint8Array][]>>;

function storeOf(rows: readonly RevisionRow[], entries: Entries = {}): StoreContent {
  const walk = (bucket: BucketName): [Uint8Array, Uint8Array][] =>
    (entries[bucket] ?? []).map(([k, v]) => [Buffer.from(k), v]);
  let at = 0;
  return { path: '/db', rows: () => ({ next: () => rows[at++], close: () => undefined }), entries: walk, walk };
}

class Builder implements BackendBuilder {
  readonly rows: number[] = [];
  readonly entries: string[] = [];
  finished = false;

  addRow(row: RevisionRow): void {
    this.rows.push(row.main);
  }
  addEntry(bucket: BucketName, key: Uint8Array, value: Uint8Array): void {
    this.entries.push(`${bucket} ${Buffer.from(key).toString()}=${Buffer.from(value).toString()}`);
  }
  finish(): Promise<void> {
    this.finished = true;
    return Promise.resolve();
  }
}

/** A clock that advances by `lookMs` per read. Deferred work runs in the next event loop turn. */
function slowClock(lookMs: number): BoltImportOptions['clock'] & { turns: number } {
  let now = 0;
  return {
    turns: 0,
    mono: () => (now += lookMs),
    defer(fn) {
      this.turns++;
      setImmediate(fn);
    },
  };
}

describe('importBolt', () => {
  it('passes all rows and bucket entries to the builder without finishing it', async () => {
    const builder = new Builder();
    const rows = [rowOf(2, 100), rowOf(3, 5000), rowOf(9, 7)];
    const entries: Entries = { lease: [['a', Buffer.from('1')]], alarm: [['b', Buffer.from('2')]] };
    const result = await importBolt(storeOf(rows, entries), builder, { clock: slowClock(0.1) });
    expect(result).toEqual({ rows: 3, bytes: 5107, last: rows[2] });
    expect([builder.rows, builder.entries, builder.finished]).toEqual([[2, 3, 9], ['alarm b=2', 'lease a=1'], false]);
    expect(await importBolt(storeOf([]), builder, { clock: slowClock(0.1) })).toEqual({
      rows: 0,
      bytes: 0,
      last: undefined,
    });
  });

  it('lets the entry callback replace or drop bucket entries', async () => {
    const builder = new Builder();
    const entries: Entries = { cluster: ['a', 'b', 'c'].map((key) => [key, Buffer.from(key)]) };
    const entry: BoltImportOptions['entry'] = (bucket, key, value) =>
      key[0] === 98 ? undefined : Buffer.from(`${bucket} ${value.toString()}`);
    await importBolt(storeOf([], entries), builder, { clock: slowClock(0.1), entry });
    expect(builder.entries).toEqual(['cluster a=cluster a', 'cluster c=cluster c']);
  });

  it.each([
    ['small rows', 1, 0],
    ['rows of 8 KiB, each of which counts as five', 5, 8192],
    ['entries', 1, -1],
  ])('yields to the event loop between time slices: %s', async (_name, cost, bytes) => {
    const clock = slowClock(1);
    const reported: number[] = [];
    const rows = bytes < 0 ? [] : Array.from({ length: 320 }, (_, i) => rowOf(i + 2, bytes));
    const entries: Entries = {
      auth: Array.from({ length: bytes < 0 ? 320 : 0 }, (_, i) => [String(i), Buffer.alloc(0)]),
    };
    await importBolt(storeOf(rows, entries), new Builder(), { clock, progress: (n) => reported.push(n) });
    // The clock is read every 32 rows, and every second read ends a 2 ms time slice.
    const looks = Math.floor((320 * cost) / 32);
    expect(clock.turns).toBeGreaterThanOrEqual(looks / 3);
    expect(clock.turns).toBeLessThanOrEqual(looks / 2 + 1);
    expect(reported).toHaveLength(clock.turns);
    expect(reported).toEqual([...reported].sort((a, b) => a - b));
    const longer = slowClock(1);
    await importBolt(storeOf(rows, entries), new Builder(), { clock: longer, sliceMs: 1000 });
    expect(longer.turns).toBe(0);
  });

  it('stops after the current time slice when it is cancelled', async () => {
    const builder = new Builder();
    let looks = 0;
    const rows = Array.from({ length: 1000 }, (_, i) => rowOf(i + 2, 0));
    const work = importBolt(storeOf(rows), builder, { clock: slowClock(5), cancelled: () => ++looks === 3 });
    await expect(work).rejects.toThrow(ImportCancelledError);
    expect(builder.rows).toHaveLength(3 * 32);
  });

  it('rejects an invalid raft index or term', async () => {
    const number = (hex: string): Buffer => Buffer.from(hex, 'hex');
    const meta = (key: string, value: Buffer): Promise<unknown> =>
      importBolt(storeOf([], { meta: [[key, value]] }), new Builder(), { clock: slowClock(0.1) });
    for (const key of ['consistent_index', 'term']) {
      await meta(key, number('001fffffffffffff'));
      for (const bad of ['0020000000000000', '0100000000000000', '00000000000001', '000000000000000001'])
        await expect(meta(key, number(bad))).rejects.toThrow(withReason('invalidRaftPosition', '/db', key));
    }
    await meta('other', number('01'));
  });
});
