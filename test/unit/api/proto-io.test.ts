// Tests edge cases of the protobuf wire format: valid encodings that our codecs never write, and malformed input.
import { describe, expect, it } from 'vitest';
import { PutRequest, TxnRequest } from '../../../src/api/gen/etcdserverpb.ts';
import {
  ProtoDecodeError,
  ProtoReader,
  protoNestingDepthMax,
  uint64FromHalves,
  ProtoWriter,
} from '../../../src/api/proto-io.ts';

const bytes = (hex: string): Buffer => Buffer.from(hex.replaceAll(' ', ''), 'hex');
const reader = (hex: string): ProtoReader => new ProtoReader(bytes(hex));
/** −1 as a ten-byte varint. */
const allOnes = 'ff'.repeat(9) + '01';

describe('an unknown protobuf field', () => {
  it.each([
    ['a varint', '08 8001'],
    ['a ten-byte varint', `08 ${allOnes}`],
    ['a fixed64', '09 0102030405060708'],
    ['bytes', '0a 03 616263'],
    ['a fixed32', '0d 01020304'],
    ['an empty group', '0b 0c'],
    ['a group with fields of every wire type', '0b 10 05 11 0102030405060708 1a 01 61 25 01020304 2b 2c 0c'],
  ])('is skipped: %s', (_, hex) => {
    const r = reader(`${hex} 7f`);
    r.skip(r.varint32());
    // Only the byte after the skipped field is left to read.
    expect([r.varint32(), r.pos, r.depth]).toEqual([0x7f, r.buf.length, 0]);
  });

  it('does not prevent decoding the known fields', () => {
    const message = PutRequest.decode(bytes('0a 01 6b 7b 08 01 7c 12 01 76'));
    expect([message.key, message.value].map((b) => Buffer.from(b).toString())).toEqual(['k', 'v']);
  });

  it.each([
    ['field number 0', '00 00', 'invalid field number'],
    ['an end-group tag without a start', '0c', 'invalid wire type'],
    ['a wire type that does not exist', '0e', 'invalid wire type'],
    ['the end of another group', '0b 14', 'mismatching end group marker'],
    ['a group without an end', '0b 10 05', 'unexpected EOF'],
    ['a truncated fixed64', '09 01020304050607', 'unexpected EOF'],
    ['a truncated fixed32', '0d 010203', 'unexpected EOF'],
    ['a length beyond the end of the input', '0a 04 616263', 'unexpected EOF'],
    ['an unterminated varint', '08 80', 'unexpected EOF'],
    ['an eleven-byte varint', `08 ${'ff'.repeat(10)}01`, 'variable length integer overflow'],
  ])('is rejected: %s', (_, hex, message) => {
    const r = reader(hex);
    expect(() => r.skip(r.varint32())).toThrow(new ProtoDecodeError(message));
  });

  it('may nest groups up to the message nesting limit', () => {
    const nested = (n: number): ProtoReader => reader('0b'.repeat(n) + '0c'.repeat(n));
    const deepest = nested(protoNestingDepthMax);
    deepest.skip(deepest.varint32());
    expect(deepest.pos).toBe(2 * protoNestingDepthMax);
    const deeper = nested(protoNestingDepthMax + 1);
    expect(() => deeper.skip(deeper.varint32())).toThrow('message nesting too deep');
  });
});

describe('ProtoReader with integers', () => {
  it('truncates longer varints to 32 bits, as Go does', () => {
    expect([reader('7f').varint32(), reader('8001').varint32(), reader('ffffffff0f').varint32()]).toEqual([
      127,
      128,
      2 ** 32 - 1,
    ]);
    expect(reader('ffffffff1f').varint32()).toBe(2 ** 32 - 1);
    const negative = reader(`${allOnes}05`);
    expect([negative.int32(), negative.pos]).toEqual([-1, 10]);
    expect(() => reader(`${'ff'.repeat(9)}02`).varint32()).toThrow('overflow');
    expect(() => reader('').varint32()).toThrow('unexpected EOF');
    expect(() => reader('80').varint32()).toThrow('unexpected EOF');
    expect(() => reader(`${'80'.repeat(10)}00`).varint32()).toThrow('overflow');
    expect([reader('02').int32(), reader('ffffffff07').int32()]).toEqual([2, 2 ** 31 - 1]);
  });

  it('reads consecutive varints', () => {
    const w = new ProtoWriter(1);
    const values = [0, 1, 127, 128, 300, 2 ** 31, 2 ** 40, -1, -(2 ** 40)];
    for (const v of values) w.int64(v);
    const r = new ProtoReader(w.finish());
    expect(values.map(() => r.int64())).toEqual(values);
    const ones = reader('00 01 00 01 00 01 00 7f');
    expect([
      ones.uint64(),
      ones.uint64(),
      ones.bigUint64(),
      ones.bigUint64(),
      ones.bool(),
      ones.bool(),
      ones.int64(),
      ones.int64(),
    ]).toEqual([0, 1, 0n, 1n, false, true, 0, 127]);
  });

  it('round-trips 64-bit varints of every length', () => {
    for (let bits = 1n; bits <= 64n; bits++) {
      for (const v of [2n ** bits - 1n, 2n ** (bits - 1n)]) {
        const w = new ProtoWriter(1);
        w.bigint64(v);
        const encoded = w.finish();
        expect(encoded).toHaveLength(Math.max(1, Math.ceil(v.toString(2).length / 7)));
        expect(new ProtoReader(encoded).bigUint64()).toBe(v);
        expect(new ProtoReader(encoded).bigInt64()).toBe(BigInt.asIntN(64, v));
        if (v > 2n ** 53n) continue;
        expect(new ProtoReader(encoded).int64()).toBe(Math.min(Number(v), Number.MAX_SAFE_INTEGER));
        expect(new ProtoReader(encoded).uint64()).toBe(Math.min(Number(v), Number.MAX_SAFE_INTEGER));
      }
    }
    expect(uint64FromHalves(0xffffffff, 0xfffffffe)).toBe(2n ** 64n - 2n);
    expect(() => reader(`${'ff'.repeat(9)}02`).bigUint64()).toThrow('overflow');
  });

  it('saturates 64-bit values at the safe integer range', () => {
    expect([reader(allOnes).int64(), reader(allOnes).uint64()]).toEqual([-1, Number.MAX_SAFE_INTEGER]);
    expect(reader('80808080808080808001').int64()).toBe(-Number.MAX_SAFE_INTEGER);
  });

  it('reads any non-zero varint as true', () => {
    expect(
      ['00', '01', '02', '8000', '8001', '80808080808001', '80808080808000'].map((hex) => reader(hex).bool()),
    ).toEqual([false, true, true, false, true, true, false]);
  });

  it('round-trips fixed32 and fixed64', () => {
    const w = new ProtoWriter(1);
    w.fixed32(0xfedcba98);
    w.fixed32(-1);
    w.fixed64(2n ** 63n + 5n);
    w.fixed64(-1n);
    const r = new ProtoReader(w.finish());
    expect([r.fixed32(), r.fixed32(), r.fixed64(), r.fixed64()]).toEqual([
      0xfedcba98,
      2 ** 32 - 1,
      2n ** 63n + 5n,
      2n ** 64n - 1n,
    ]);
    expect(() => r.fixed32()).toThrow('unexpected EOF');
  });
});

describe('length-delimited fields', () => {
  it.each([0, 41, 42, 43, 127, 128, 16_383, 16_384, 2_097_151, 2_097_152])(
    'round-trip a body of %i bytes that is written before its length is known',
    (n) => {
      const w = new ProtoWriter(1);
      w.varint32(7);
      const mark = w.beginMessage();
      const given = Buffer.alloc(n, '0123456789a');
      w.raw(given);
      w.endMessage(mark);
      w.varint32(8);
      const r = new ProtoReader(w.finish());
      expect(r.varint32()).toBe(7);
      const body = r.bytes();
      expect([body.length, given.equals(body), r.varint32(), r.pos]).toEqual([n, true, 8, r.buf.length]);
    },
  );

  it.each(['a', 'ü', '€', '\u{1F600}'])('round-trip strings of repeated %s', (letter) => {
    for (let n = 0; n < 140; n++) {
      const w = new ProtoWriter(1);
      w.string(letter.repeat(n));
      w.varint32(8);
      const r = new ProtoReader(w.finish());
      expect([r.string(), r.varint32()]).toEqual([letter.repeat(n), 8]);
    }
  });

  it('are rejected if they overrun their parent message or hold invalid UTF-8', () => {
    // Field 2 (success) declares a length of one byte, but contains a two-byte field.
    expect(() => TxnRequest.decode(bytes('12 01 1a 00'))).toThrow(ProtoDecodeError);
    expect(() => TxnRequest.decode(bytes('12 05 1a 00'))).toThrow('unexpected EOF');
    expect(() => reader('01 ff').string()).toThrow('string field contains invalid UTF-8');
  });
});

describe('ProtoWriter', () => {
  const euros = '€'.repeat(50);

  it.each<[string, number, (w: ProtoWriter) => unknown]>([
    ['a varint32', 5, (w) => w.varint32(2 ** 32 - 1)],
    ['an int64', 10, (w) => w.int64(-1)],
    ['a bigint64', 10, (w) => w.bigint64(-1n)],
    ['a fixed32', 4, (w) => w.fixed32(1)],
    ['a fixed64', 8, (w) => w.fixed64(1n)],
    ['raw bytes', 3, (w) => w.raw(new Uint8Array(3))],
    ['a string', 5 + 3 * euros.length, (w) => w.string(euros)],
    ['the length of a message', 1, (w) => w.beginMessage()],
  ])('grows its buffer only when there is no space for %s', (_, n, write) => {
    const w = new ProtoWriter(n);
    write(w);
    expect(w.buf).toHaveLength(n);
    const written = w.finish();
    const small = new ProtoWriter(n - 1 || 1);
    if (n === 1) small.raw(Uint8Array.of(5));
    write(small);
    expect(small.buf.length).toBeGreaterThanOrEqual(n);
    expect(small.finish().subarray(-written.length)).toHaveLength(written.length);
  });

  it('at least doubles its buffer when it grows', () => {
    const w = new ProtoWriter(100);
    w.raw(new Uint8Array(100).fill(7));
    w.varint32(8);
    expect(w.buf).toHaveLength(200);
    w.raw(new Uint8Array(1000).fill(9));
    expect(w.buf).toHaveLength(1101);
    expect([...w.finish()]).toEqual([...Array<number>(100).fill(7), 8, ...Array<number>(1000).fill(9)]);
  });

  it('grows its buffer when a length prefix needs more bytes than reserved', () => {
    const w = new ProtoWriter(201);
    const mark = w.beginMessage();
    w.raw(new Uint8Array(200).fill(9));
    w.endMessage(mark);
    expect(new ProtoReader(w.finish()).bytes()).toEqual(Buffer.alloc(200, 9));
  });
});

it('sibling messages do not count towards the nesting limit', () => {
  const compare = Array.from({ length: protoNestingDepthMax + 1 }, () => ({ key: Buffer.from('k') }));
  expect(TxnRequest.decode(TxnRequest.encode({ compare })).compare).toHaveLength(protoNestingDepthMax + 1);
});

it("ProtoReader keeps a string's leading byte order mark", () => {
  expect(reader('04 efbbbf61').string()).toBe('\ufeffa');
});

it.each(['with a new buffer', 'with one that was used before'])('encode() is reentrant %s', () => {
  const inner = { key: Buffer.from('inner') };
  let encoded: Uint8Array | undefined;
  const outer = {
    // This getter runs while the outer message is being encoded.
    get value() {
      encoded = PutRequest.encode(inner);
      return encoded;
    },
    key: Buffer.from('outer'),
  };
  const message = PutRequest.decode(PutRequest.encode(outer));
  expect([message.key, PutRequest.decode(message.value).key].map((b) => Buffer.from(b).toString())).toEqual([
    'outer',
    'inner',
  ]);
});
