// Tests the differential backup format, and that such a backup works only with the full backup that it is based on.
import { describe, expect, it } from 'vitest';
import {
  DifferentialBackup,
  encodeDifferentialHeader,
  type FullBackupRef,
} from '../../../../src/backup/differential/differential-backup.ts';
import { RetainedRowSet } from '../../../../src/backup/differential/retained-rows.ts';
import { readOnlyFile } from '../../../support/store/bytes-file.ts';
import { withReason } from '../../../support/error-reason.ts';

const since: FullBackupRef = { name: 'etcd-20260102T030405Z-0000000a.db', bytes: 1, sha256: '', revision: 20 };

function rows(...all: readonly (readonly [main: number, sub: number])[]): RetainedRowSet {
  const kept = new RetainedRowSet();
  for (const [main, sub] of all) kept.addRow(main, sub);
  return kept;
}

/**
 * The header for a store that was compacted at revision 10. Of the older records, only revisions 3.0 and 5.1 (main.sub)
 * survived.
 */
const head = encodeDifferentialHeader(since, 10, rows([5, 1], [3, 0]));
const difference = DifferentialBackup.in(readOnlyFile(head, 'later.db'));

it.each([
  ['exactly the required rows', rows([3, 0], [5, 1], [10, 0], [20, 0])],
  ['extra rows that a compaction removed', rows([2, 0], [3, 0], [5, 0], [5, 1], [5, 2], [9, 0])],
])('DifferentialBackup accepts a full backup that has %s', (_what, all) => {
  expect(() => difference?.checkRows(all.pack())).not.toThrow();
});

it.each([
  ['lacks revision 3.0', rows([2, 0], [5, 1])],
  ['lacks revision 5.1', rows([3, 0], [5, 0], [5, 2])],
  ['lacks revision 5.1', rows([3, 0])],
  ['extends beyond revision 20', rows([3, 0], [5, 1], [21, 0])],
])('DifferentialBackup rejects a full backup that %s', (why, all) => {
  expect(() => difference?.checkRows(all.pack())).toThrow(`${since.name} ${why}`);
});

it('DifferentialBackup never accepts a row list that a flipped bit has changed', () => {
  const all = rows(...Array.from({ length: 300 }, (_, i) => [2 * i + 1, 0] as const));
  const whole = encodeDifferentialHeader({ ...since, revision: 900 }, 700, all);
  const from = whole.length - all.pack().length;
  for (let bit = 0; bit < 8 * (whole.length - from); bit++) {
    const bytes = Buffer.from(whole);
    const at = from + (bit >>> 3);
    bytes[at] = (bytes[at] as number) ^ (1 << (bit & 7));
    expect(() => DifferentialBackup.in(readOnlyFile(bytes))).toThrow('corrupt');
  }
  const compacted = Buffer.from(whole.toString('latin1').replace('"compacted":700', '"compacted":300'), 'latin1');
  expect(() => DifferentialBackup.in(readOnlyFile(compacted))).toThrow('corrupt');
});

describe('DifferentialBackup.in', () => {
  const changed = (at: number, to: number): Buffer => {
    const bytes = Buffer.from(head);
    bytes[at] = to;
    return bytes;
  };

  it('returns undefined for a file without the differential header', () => {
    expect([
      DifferentialBackup.in(readOnlyFile(changed(0, 0))),
      DifferentialBackup.in(readOnlyFile(head.subarray(0, 9))),
    ]).toEqual([undefined, undefined]);
  });

  it.each([
    ['with a newer format version', changed(8, 2), 'unsupportedBackupFormat'],
    ['that is truncated', head.subarray(0, 100), 'backupFileCorrupt'],
    ['with an altered header', changed(16, 0), 'backupFileCorrupt'],
    ['with an oversized header', changed(15, 1), 'backupFileCorrupt'],
  ])('rejects a file %s', (_what, bytes, why) => {
    expect(() => DifferentialBackup.in(readOnlyFile(bytes))).toThrow(withReason(why, 'x '));
  });
});
