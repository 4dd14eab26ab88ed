// Tests how WalSegmentReader distinguishes a clean end from a torn write in the space after the last record.
import { describe, expect, it } from 'vitest';
import { RealDisk } from '../../../../src/host/disk/real-disk.ts';
import { WalRecordWriter } from '../../../../src/server/wal/record-writer.ts';
import { WalSegmentReader } from '../../../../src/server/wal/segment-reader.ts';
import { scratch } from '../../../support/member.ts';
import { entry, createMachine, metadata, putFile } from '../../../unit/server/wal/harness.ts';
import { withReason } from '../../../support/error-reason.ts';

const megabyte = 1 << 20;

/**
 * Builds a segment of size `bytes` with three records and a stray byte at `at`. Returns the result of a fourth read.
 */
function outcomeOf(bytes: number, at: number | undefined, isLast = true): unknown {
  const m = createMachine();
  const w = new WalRecordWriter(4096);
  w.crcRecord();
  w.record(1, metadata);
  w.entry(entry(1));
  const content = Buffer.alloc(bytes);
  content.set(w.bytes.subarray(0, w.length));
  if (at !== undefined) content[at] = 1;
  putFile(m, '/data/segment', content);
  const reader = new WalSegmentReader(m.disk.open('/data/segment', { write: false }), { crc: 0, isLast });
  for (let i = 0; i < 3; i++) if (reader.next() !== 'record') return 'too few';
  expect([reader.count, reader.offset, reader.crc]).toEqual([3, w.length, w.crc]);
  return reader.next();
}

it("WalSegmentReader treats a record past the file's end as torn only if its lengths agree", () => {
  const bytes = 2 ** 28 + 5;
  const outcome = (data: number): unknown => {
    const m = createMachine();
    const length: number[] = [];
    for (let n = data; n > 127; n = Math.floor(n / 128)) length.push((n % 128) + 128);
    length.push(Math.floor(data / 128 ** length.length));
    const body = Buffer.from([0x08, 2, 0x10, 1, 0x1a, ...length]);
    const frame = Buffer.alloc(8);
    const n = body.length + bytes;
    frame.writeUInt32LE(n);
    if (n % 8 !== 0) frame[7] = 0x80 + 8 - (n % 8);
    putFile(m, '/data/segment', Buffer.concat([frame, body, Buffer.alloc(100, 1)]));
    try {
      return new WalSegmentReader(m.disk.open('/data/segment', { write: false }), { crc: 0, isLast: true }).next();
    } catch (error) {
      return error;
    }
  };
  expect(outcome(bytes)).toBe('torn');
  expect(outcome(bytes + 1)).toEqual(withReason('walFrameTooLong'));
});

describe('WalSegmentReader after the last record', () => {
  it.each([4096, megabyte, 2 * megabyte + 5000])(
    'treats zeros as the end of the data in a file of %d bytes',
    (bytes) => {
      expect(outcomeOf(bytes, undefined)).toBe('end');
      expect(outcomeOf(bytes, undefined, false)).toBe('end');
    },
  );

  it.each([
    [4096, 4095],
    [megabyte, megabyte - 1],
    [2 * megabyte + 5000, megabyte + 100],
    [2 * megabyte + 5000, 2 * megabyte + 4999],
  ])('reports a torn write in a file of %d bytes with a non-zero byte at %d', (bytes, at) => {
    expect(outcomeOf(bytes, at)).toBe('torn');
    // A torn write is allowed only in the last segment.
    expect(() => outcomeOf(bytes, at, false)).toThrow(withReason('walZerosBeforeEnd'));
  });

  it('distinguishes a clean end from a torn write when less than a frame remains', () => {
    const whole = outcomeOf(4096, undefined);
    expect(whole).toBe('end');
    const m = createMachine();
    const w = new WalRecordWriter(4096);
    w.crcRecord();
    for (const [rest, isLast, outcome] of [
      [Buffer.alloc(0), false, 'end'],
      [Buffer.alloc(7), false, 'end'],
      [Buffer.of(0, 0, 1), true, 'torn'],
    ] as const) {
      putFile(m, '/data/segment', Buffer.concat([w.bytes.subarray(0, w.length), rest]));
      const reader = new WalSegmentReader(m.disk.open('/data/segment', { write: false }), { crc: 0, isLast });
      expect([reader.next(), reader.next()]).toEqual(['record', outcome]);
    }
  });
});

it('WalSegmentReader checksums large records beyond the first MiB up to their last byte', () => {
  const w = new WalRecordWriter(2 * megabyte);
  const ends: number[] = [];
  w.crcRecord();
  for (const bytes of [megabyte, 255, 256, 65_536, 65_537, 200_001]) {
    w.record(1, Buffer.alloc(bytes, 'some text'));
    ends.push(w.bytes.subarray(0, w.length).findLastIndex((byte) => byte !== 0));
  }
  const soundRecords = (changedAt?: number): number => {
    const m = createMachine();
    const content = Buffer.from(w.bytes.subarray(0, w.length));
    if (changedAt !== undefined) content[changedAt] = 1;
    putFile(m, '/data/segment', content);
    const reader = new WalSegmentReader(m.disk.open('/data/segment', { write: false }), { crc: 0, isLast: false });
    const readAll = (): void => {
      while (reader.next() === 'record');
    };
    if (changedAt === undefined) readAll();
    else expect(readAll).toThrow('crc mismatch');
    return reader.count;
  };
  expect([...ends, undefined].map((at) => soundRecords(at))).toEqual([1, 2, 3, 4, 5, 6, 7]);
});

it.each([undefined, 600, 4096, megabyte + 511, 8 * megabyte + 99])(
  'WalSegmentReader reports a sparse file as torn only with a stray byte (offset: %s)',
  (at) => {
    const folder = scratch();
    const file = new RealDisk().open(`${folder.dir}/segment`, { write: true, create: true });
    try {
      const w = new WalRecordWriter(4096);
      w.crcRecord();
      file.truncate(8 * megabyte + 100);
      file.write(w.bytes.subarray(0, w.length), 0);
      if (at !== undefined) file.write(Buffer.of(1), at);
      const reader = new WalSegmentReader(file, { crc: 0, isLast: true });
      expect([reader.next(), reader.next()]).toEqual(['record', at === undefined ? 'end' : 'torn']);
    } finally {
      file.close();
      folder.remove();
    }
  },
);
