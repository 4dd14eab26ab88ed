// A returning member tells by a peer's newest write whether that peer belongs to the same cluster.
import { describe, expect, it } from 'vitest';
import { StoreCorruptError } from '../../../../src/store/backend.ts';
import { encodeRevisionTimes } from '../../../../src/store/times/times-file.ts';
import { RevisionTimesTable } from '../../../../src/store/times/times-table.ts';
import {
  lacksPeerNewestWrite,
  type PeerNewestWrite,
  type LocalWriteHistory,
} from '../../../../src/server/peer/newest-write.ts';

const tableOf = (...times: number[]): RevisionTimesTable => {
  const table = new RevisionTimesTable();
  times.forEach((time, i) => table.add(i + 2, time, ''));
  return table;
};
const timesOf = (...times: number[]): Buffer =>
  Buffer.concat([...encodeRevisionTimes(tableOf(...times), Number.MAX_SAFE_INTEGER)]);
const row = (text: string): Uint8Array => Buffer.from(text);

const own: LocalWriteHistory = {
  revision: 9,
  rowCopy: ({ main, sub }) => (main === 5 && sub === 0 ? row('fifth') : undefined),
  times: tableOf(900, 1000),
};
const newest = (changed: Partial<PeerNewestWrite>): PeerNewestWrite => ({
  revision: 5,
  row: row('fifth'),
  times: timesOf(900, 1000),
  ...changed,
});

describe('the newest write of a peer', () => {
  it('is there, whatever the clocks of the two members say', () => {
    expect(lacksPeerNewestWrite(own, newest({ times: timesOf(900, 5000) }))).toBe(false);
  });

  it('is missing with a higher revision, or when another write has its revision', () => {
    expect(lacksPeerNewestWrite(own, newest({ revision: 10, row: undefined, times: undefined }))).toBe(true);
    expect(lacksPeerNewestWrite(own, newest({ row: row('other') }))).toBe(true);
  });

  it('does not exist in an empty store', () => {
    expect(lacksPeerNewestWrite(own, newest({ revision: 1, row: undefined, times: timesOf(5000) }))).toBe(false);
  });

  it('is judged by its time if its row was compacted, unless clocks may differ by as much or a time is unknown', () => {
    const compacted = (times: Buffer | undefined, ownTimes = own.times): boolean =>
      lacksPeerNewestWrite({ ...own, times: ownTimes }, newest({ revision: 4, times }));
    expect([compacted(timesOf(0, 1031)), compacted(timesOf(0, 1030))]).toEqual([true, false]);
    expect([compacted(timesOf(0)), compacted(undefined), compacted(timesOf(1000), tableOf(0))]).toEqual([
      false,
      false,
      false,
    ]);
  });

  it('is judged by its time if the own row is damaged', () => {
    const damaged: LocalWriteHistory = {
      ...own,
      rowCopy() {
        throw new StoreCorruptError({ path: 'log', offset: 0, what: 'a row' });
      },
    };
    expect([
      lacksPeerNewestWrite(damaged, newest({})),
      lacksPeerNewestWrite(damaged, newest({ times: timesOf(900, 1031) })),
    ]).toEqual([false, true]);
  });
});
