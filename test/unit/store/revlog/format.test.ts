// Tests the record layout that `format.ts` documents, and rejecting invalid records. Existing stores depend on these
// bytes.
import { describe, expect, it } from 'vitest';
import { KeyValue } from '../../../../src/api/gen/mvccpb.ts';
import { crc32c } from '../../../../src/base/crc32c.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import {
  type BucketImageRecord,
  type CommitRecord,
  compareLogPositions,
  decodeBucketChange,
  decodeCommitRecord,
  decodeSegmentHeader,
  decodeBucketImage,
  decodeSegmentTrailer,
  forEachKilledRevision,
  encodeBucketChange,
  encodeCommitRecord,
  encodeSegmentHeader,
  encodeBucketImage,
  encodeKillRecord,
  encodeRowRecord,
  encodeSegmentTrailer,
  isRowRecordType,
  readKeyValueFields,
  newerFormatVersion,
  parseSegmentName,
  isRecordIntact,
  rowMainRevision,
  rowRecordBytes,
  rowSubRevision,
  rowValue,
  writeRecordHeader,
  formatSegmentName,
  writeKillEntry,
} from '../../../../src/store/revlog/format.ts';

const large = 2 ** 40 + 5;

/** Decodes a record's body into the field types that `kinds` lists, followed by any remaining bytes. */
function fieldsOf(record: Buffer, kinds: string): unknown[] {
  let at = 12;
  const out: unknown[] = kinds.split(' ').map((kind) => {
    const bytes = Number(/\d+/.exec(kind)?.[0]) / (kind.startsWith('text') ? 1 : 8);
    at += bytes;
    if (kind.startsWith('text')) return record.latin1Slice(at - bytes, at);
    return kind.startsWith('f') ? record.readDoubleLE(at - bytes) : record.readUIntLE(at - bytes, bytes);
  });
  return [...out, record.subarray(at).toString('hex')];
}

/** Returns a modified copy of a record, with its checksum recomputed. */
function withField(record: Buffer, write: (b: Buffer) => void): Buffer {
  const b = Buffer.from(record);
  write(b);
  b.writeUInt32LE(crc32c(0, b, 4, b.length), 0);
  return b;
}

const position = { segment: 3, offset: 4000 };
const header = {
  first: 5,
  last: 7,
  generation: 2,
  before: position,
  commitsBefore: large,
  deadAsOf: { segment: 8, offset: 9 },
};
const trailer = { footer: 77, firstMain: large, firstSub: 2, lastMain: large + 9, lastSub: 3, rows: 4, rowBytes: 5e10 };
const commit: CommitRecord = {
  number: large,
  at: { segment: 6, offset: 6000 },
  before: position,
  consistentIndex: large + 1,
  consistentTerm: large + 2,
  confState: undefined,
  lastMain: large + 3,
  liveRows: large + 4,
  rowCost: 1.5,
  highWaterPages: 17,
  bucketBytes: [1, 2, 3, 4, 5, 6, 7, 8, 9],
  imageSegment: 4,
};

describe('a revision log record', () => {
  const record = encodeBucketChange(1, Buffer.from('key'), Buffer.from('value'));

  it('starts with its checksum, length and type', () => {
    expect(record.readUInt32LE(4)).toBe(record.length);
    expect([...record.subarray(8, 12)]).toEqual([5, 0, 0, 0]);
    expect(record.readUInt32LE(0)).toBe(crc32c(0, record, 4, record.length));
  });

  it('is intact only if it is complete and no bit is flipped', () => {
    const within = Buffer.concat([Buffer.alloc(5, 1), record, Buffer.alloc(9, 1)]);
    const end = 5 + record.length;
    expect(isRecordIntact(within, 5, within.length)).toBe(true);
    expect(isRecordIntact(within, 5, end)).toBe(true);
    for (const cut of [end - 1, 5 + 12, 5 + 11, 5]) expect(isRecordIntact(within, 5, cut)).toBe(false);
    for (let bit = 0; bit < record.length * 8; bit++) {
      const bad = Buffer.from(record);
      bad[bit >> 3] = (bad[bit >> 3] as number) ^ (1 << (bit & 7));
      if (isRecordIntact(bad, 0, bad.length)) throw new Error(`bit ${bit} was not noticed`);
    }
  });

  it('is intact only with a known type and at least the length of its header', () => {
    for (const [type, is] of [
      [0, false],
      [1, true],
      [9, true],
      [10, false],
    ] as const)
      expect(
        isRecordIntact(
          withField(record, (b) => (b[8] = type)),
          0,
          record.length,
        ),
      ).toBe(is);
    const shortest = Buffer.alloc(12);
    writeRecordHeader(shortest, 0, 12, 5);
    expect(isRecordIntact(shortest, 0, 12)).toBe(true);
    writeRecordHeader(shortest, 0, 11, 5);
    expect(isRecordIntact(shortest, 0, 12)).toBe(false);
  });
});

describe('row records', () => {
  it.each([
    [false, 0, 32, 3],
    [false, 3, 32, 0],
    [true, 2, 32, 0],
    [true, 3, 33, 0],
    [false, 300, 329, 0],
  ])('round-trip (tombstone: %s, %d bytes of data, %d in total, %d of padding)', (tombstone, bytes, size, padding) => {
    const kv = Buffer.alloc(bytes, 'v');
    expect(rowRecordBytes(tombstone, bytes)).toBe(size);
    const b = Buffer.alloc(size + 10, 0xee);
    encodeRowRecord(b, 7, size, 2 ** 33 + 1, 9, tombstone, kv);
    expect([b[6], b[7 + size]]).toEqual([0xee, 0xee]);
    expect(isRecordIntact(b, 7, 7 + size)).toBe(true);
    expect([b[7 + 8], b[7 + 9]]).toEqual([tombstone ? 2 : 1, padding]);
    expect(b.subarray(19, 36).toString('hex')).toBe('0000000200000001' + '5f' + '0000000000000009');
    expect(b.latin1Slice(36, 7 + size)).toBe((tombstone ? 't' : '') + kv.toString() + '\0'.repeat(padding));
    expect([rowMainRevision(b, 7), rowSubRevision(b, 7), rowValue(b, 7).toString()]).toEqual([
      2 ** 33 + 1,
      9,
      kv.toString(),
    ]);
  });

  it('include only the put and tombstone record types', () => {
    expect([0, 1, 2, 3, 4, 9].filter(isRowRecordType)).toEqual([1, 2]);
  });

  it('expose key, lease, create revision and version through readKeyValueFields', () => {
    const random = new SeededRandom(4);
    for (let i = 0; i < 400; i++) {
      const number = (): number =>
        Math.floor(random.u32() * 2 ** (random.u32() % 20)) >> 0 || random.u32() * (random.u32() % 2000);
      const kv = {
        key: random.bytes([1, 127, 128, 300, 17_000][i % 5] as number),
        value: random.bytes([0, 1, 200, 17_000][i % 4] as number),
        createRevision: Math.abs(number()),
        modRevision: Math.abs(number()),
        version: Math.abs(number()),
        lease: BigInt.asIntN(64, random.u64() >> BigInt(random.u32() % 64)),
      };
      const { key, lease, createRevision, version } = readKeyValueFields(KeyValue.encode(kv));
      expect([lease, createRevision, version]).toEqual([kv.lease, kv.createRevision, kv.version]);
      expect(Buffer.compare(key, kv.key)).toBe(0);
    }
    expect(readKeyValueFields(Buffer.alloc(0))).toMatchObject({ lease: 0n, createRevision: 0, version: 0 });
  });
});

describe('commit records', () => {
  const fixed = 'text8 f64 u32 u32 u32 u32 f64 f64 f64 f64 f64 f64 f64 f64 f64 f64 f64 f64 f64 f64 f64 u32 u32';

  it('round-trip with the documented field layout', () => {
    const { at, before } = commit;
    const numbers = [
      commit.number,
      at.segment,
      at.offset,
      before.segment,
      before.offset,
      large + 1,
      large + 2,
      large + 3,
      large + 4,
      1.5,
      17,
    ];
    expect(fieldsOf(encodeCommitRecord(commit), fixed)).toEqual([
      'TSCOMMIT',
      ...numbers,
      1,
      2,
      3,
      4,
      5,
      6,
      7,
      8,
      9,
      4,
      0xffffffff,
      '',
    ]);
    expect(decodeCommitRecord(encodeCommitRecord(commit), 0)).toEqual(commit);
  });

  it('round-trip the ConfState, even without voters', () => {
    for (const voters of [[], [7n, 2n ** 64n - 1n]]) {
      const confState = { voters, learners: [3n], votersOutgoing: [], learnersNext: [], autoLeave: true };
      const record = Buffer.concat([Buffer.alloc(3), encodeCommitRecord({ ...commit, confState }), Buffer.alloc(5, 1)]);
      expect(decodeCommitRecord(record, 3)).toEqual({ ...commit, confState });
    }
  });

  it('are rejected when the type, magic or length is wrong', () => {
    const record = encodeCommitRecord(commit);
    expect(
      decodeCommitRecord(
        withField(record, (b) => (b[8] = 4)),
        0,
      ),
    ).toBeUndefined();
    expect(
      decodeCommitRecord(
        withField(record, (b) => (b[19] = 0)),
        0,
      ),
    ).toBeUndefined();
    expect(
      decodeCommitRecord(
        withField(record, (b) => b.writeUInt32LE(record.length - 1, 4)),
        0,
      ),
    ).toBeUndefined();
  });
});

describe('segment header and trailer', () => {
  it('round-trip with the documented field layout', () => {
    const first = encodeSegmentHeader(header);
    expect(fieldsOf(first, 'text8 u32 u32 u32 u32 u32 u32 f64 u32 u32')).toEqual([
      'TSREVLOG',
      1,
      5,
      7,
      2,
      3,
      4000,
      large,
      8,
      9,
      '',
    ]);
    expect(decodeSegmentHeader(first)).toEqual(header);
    const last = encodeSegmentTrailer(trailer);
    expect(fieldsOf(last, 'text8 u32 f64 u32 f64 u32 f64 f64')).toEqual([
      'TSSEALED',
      77,
      large,
      2,
      large + 9,
      3,
      4,
      5e10,
      '',
    ]);
    expect(decodeSegmentTrailer(last)).toEqual(trailer);
  });

  it('are rejected when malformed', () => {
    const [first, last] = [encodeSegmentHeader(header), encodeSegmentTrailer(trailer)];
    for (const [record, decode] of [
      [first, decodeSegmentHeader],
      [last, decodeSegmentTrailer],
    ] as const) {
      expect(decode(withField(record, (b) => (b[8] = 5)))).toBeUndefined();
      expect(decode(withField(record, (b) => (b[12] = 0)))).toBeUndefined();
      expect(decode(withField(record, (b) => (b[19] = 0)))).toBeUndefined();
      expect(decode(Buffer.from(record).fill(1, 0, 1))).toBeUndefined();
      expect(decode(record.subarray(0, record.length - 1))).toBeUndefined();
    }
    expect(decodeSegmentTrailer(Buffer.concat([last, Buffer.alloc(1)]))).toBeUndefined();
    expect(decodeSegmentHeader(withField(first, (b) => b.writeUInt32LE(2, 20)))).toBeUndefined();
  });

  it('distinguish a newer format version from a corrupt version field', () => {
    const first = encodeSegmentHeader(header);
    const later = withField(first, (b) => b.writeUInt32LE(3, 20));
    expect(newerFormatVersion(later)).toBe(3);
    // A newer format is recognised even if it uses a different checksum.
    expect(newerFormatVersion(Buffer.from(later).fill(1, 0, 4))).toBe(3);
    expect(newerFormatVersion(first)).toBeUndefined();
    const damaged = Buffer.from(first);
    damaged[21] = 1;
    expect(newerFormatVersion(damaged)).toBeUndefined();
    expect(newerFormatVersion(later.subarray(0, later.length - 1))).toBeUndefined();
    expect(newerFormatVersion(withField(later, (b) => (b[12] = 0)))).toBeUndefined();
  });
});

describe('bucket and row removal records', () => {
  it('a bucket change round-trips its bucket, key and optional value', () => {
    for (const value of [undefined, Buffer.alloc(0), Buffer.from('value')]) {
      const record = encodeBucketChange(6, Buffer.from('key'), value);
      const rest = Buffer.concat([Buffer.from('key'), value ?? Buffer.alloc(0)]).toString('hex');
      expect(fieldsOf(record, 'u8 u8 u32')).toEqual([6, value === undefined ? 0 : 1, 3, rest]);
      const within = Buffer.concat([Buffer.alloc(4), record, Buffer.alloc(4)]);
      expect(decodeBucketChange(within, 4)).toEqual({ bucket: 6, key: Buffer.from('key'), value });
    }
  });

  it.each<[string, BucketImageRecord, unknown[]]>([
    ['the only part', { first: true, last: true, from: Buffer.alloc(0), to: undefined, entries: [] }, [3, 0]],
    ['the first part', { first: true, last: false, from: Buffer.alloc(0), to: Buffer.from('m'), entries: [] }, [1, 0]],
    ['a middle part', { first: false, last: false, from: Buffer.from('mm'), to: Buffer.alloc(0), entries: [] }, [0, 2]],
    ['the last part', { first: false, last: true, from: Buffer.from('x'), to: undefined, entries: [] }, [2, 1]],
  ])('a bucket image record round-trips as %s', (_name, image, start) => {
    const entries: [Buffer, Buffer][] = [
      [Buffer.from('a'), Buffer.alloc(0)],
      [Buffer.from('bcd'), Buffer.alloc(300, 1)],
    ];
    for (const list of [[], entries]) {
      const record = encodeBucketImage({ ...image, entries: list });
      expect(isRecordIntact(record, 0, record.length)).toBe(true);
      expect(fieldsOf(record, 'u8 u32').slice(0, 2)).toEqual(start);
      expect(decodeBucketImage(Buffer.concat([Buffer.alloc(2), record]), 2)).toEqual({ ...image, entries: list });
    }
  });

  it('a removal record round-trips revisions beyond 32 bits', () => {
    const kills = Buffer.alloc(40);
    writeKillEntry(kills, 0, 2 ** 47 + 3, 4);
    writeKillEntry(kills, 10, 5, 2 ** 32 - 1);
    const record = encodeKillRecord(kills, 20);
    expect(fieldsOf(record, 'u32 u32 u16 u32 u32 u16 u32')).toEqual([2, 3, 2 ** 15, 4, 5, 0, 2 ** 32 - 1, '']);
    const seen: number[][] = [];
    forEachKilledRevision(Buffer.concat([Buffer.alloc(1), record]), 1, (main, sub) => seen.push([main, sub]));
    expect(seen).toEqual([
      [2 ** 47 + 3, 4],
      [5, 2 ** 32 - 1],
    ]);
  });
});

describe('log positions and segment names', () => {
  it('compareLogPositions orders by segment, then by offset', () => {
    const places = [
      { segment: 1, offset: 9 },
      { segment: 2, offset: 3 },
      { segment: 2, offset: 4 },
    ];
    for (const [i, a] of places.entries())
      for (const [k, b] of places.entries()) expect(Math.sign(compareLogPositions(a, b))).toBe(Math.sign(i - k));
  });

  it('a segment name encodes the first and last segment number and the generation', () => {
    expect(formatSegmentName(1, 0xabcdef012, 3)).toBe('000000001-abcdef012-0003.seg');
    expect(parseSegmentName('000000001-abcdef012-0003.seg')).toEqual({ first: 1, last: 0xabcdef012, generation: 3 });
    expect(parseSegmentName(formatSegmentName(1, 2, 0x12345))).toEqual({ first: 1, last: 2, generation: 0x12345 });
    for (const name of [
      '000000001-000000001-0003.seg.tmp',
      '00000001-000000001-0003.seg',
      'x000000001-000000001-0003.seg',
    ])
      expect(parseSegmentName(name)).toBeUndefined();
  });
});
