// Tests the change segment format: round trips, and the rejection of altered, truncated or newer-version files.
import { expect, it } from 'vitest';
import { BackupError } from '../../../../src/backup/backup-error.ts';
import { buildChainState } from '../../../../src/backup/continuous/chain-state.ts';
import {
  compressSegmentRecords,
  parseSegmentFile,
  parseSegmentName,
  encodeSegmentFile,
  formatSegmentName,
} from '../../../../src/backup/continuous/segment.ts';
import {
  type SegmentRecord,
  SegmentRecordWriter,
  decodeSegmentRecords,
  SegmentRecordType,
} from '../../../../src/backup/continuous/segment-records.ts';
import { ChainTailChecksums } from '../../../../src/backup/continuous/tail-checksums.ts';

const records: SegmentRecord[] = [
  { type: SegmentRecordType.late, sinceMs: 1_797_980_000_000, until: 2 ** 40 },
  {
    type: SegmentRecordType.revision,
    main: 2 ** 40,
    timeMs: 1_797_981_162_302,
    rows: [
      { tombstone: false, value: Buffer.alloc(100_000, 7) },
      { tombstone: true, value: Buffer.from('k') },
      { tombstone: false, value: Buffer.alloc(0) },
    ],
  },
  { type: SegmentRecordType.lease, id: 2n ** 62n + 1n, ttlSeconds: 60 },
  { type: SegmentRecordType.lease, id: -5n, ttlSeconds: 0 },
];

const written = (): Buffer => {
  const writer = new SegmentRecordWriter();
  for (const record of records) writer.add(record);
  return writer.take();
};

it('decodeSegmentRecords returns the records that were written', () => {
  expect([...decodeSegmentRecords(written(), 'x')]).toEqual(records);
});

it.each([1, 127, 128, 2 ** 28 - 1, 2 ** 28, 2 ** 35 + 5, Number.MAX_SAFE_INTEGER])(
  'decodeSegmentRecords round-trips revision %i',
  (main) => {
    const rows = [0, 1, 300].map((length) => ({ tombstone: length === 1, value: Buffer.alloc(length, 7) }));
    const writer = new SegmentRecordWriter();
    writer.addRevision(main, 1_797_981_162_302, rows);
    expect([...decodeSegmentRecords(writer.take(), 'x')]).toEqual([
      { type: SegmentRecordType.revision, main, timeMs: 1_797_981_162_302, rows },
    ]);
  },
);

it('decodeSegmentRecords skips records of an unknown type', () => {
  expect([...decodeSegmentRecords(Buffer.concat([Buffer.from([9, 3, 1, 2, 3]), written()]), 'x')]).toEqual(records);
});

it('decodeSegmentRecords rejects truncated records', () => {
  const whole = written();
  for (const end of [1, 5, 12, 30, 100_010, whole.length - 1])
    expect(() => [...decodeSegmentRecords(whole.subarray(0, end), 'x')]).toThrow(BackupError);
});

it('parseSegmentFile rejects a file in which any byte was changed', async () => {
  const state = buildChainState(new ChainTailChecksums(7, ['00000001']), false, {
    clusterId: 'c',
    nonRevisionEntries: 3,
    timeMs: 5,
  });
  const file = encodeSegmentFile([await compressSegmentRecords(written())], state, undefined);
  expect(parseSegmentFile(file, 'x').note).toEqual(state);
  for (const at of [0, 8, 12, 20, file.length - 40, file.length - 1]) {
    const altered = Buffer.from(file);
    altered[at] = (altered[at] as number) ^ 1;
    expect(() => parseSegmentFile(altered, 'x')).toThrow(BackupError);
  }
  expect(() => parseSegmentFile(file.subarray(0, -1), 'x')).toThrow(BackupError);
});

it("a segment's file name encodes its chain ID, revision range and time", () => {
  const piece = { chainId: '0a1b2c3d', from: 5, to: 1234567, timeMs: Date.UTC(2026, 0, 2, 3, 4, 5) };
  const name = formatSegmentName(piece);
  expect(name).toBe('etcd-20260102T030405Z-0a1b2c3d.5-1234567.changes');
  expect(parseSegmentName(name)).toEqual({ name, ...piece });
  for (const other of [`${name}.part`, name.replace('5-', '1234568-'), 'etcd-20260102T030405Z-0a1b2c3d.db'])
    expect(parseSegmentName(other)).toBeUndefined();
});
