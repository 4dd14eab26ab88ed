import { expect, it } from 'vitest';
import { ProtoReader, ProtoWriter } from '../../../src/api/proto-io.ts';
import { bigVarintSize, varintSize, writeBigVarint, writeVarint } from '../../../src/base/varint.ts';

const edges = [
  0,
  1,
  127,
  128,
  16383,
  16384,
  2 ** 21,
  2 ** 28 - 1,
  2 ** 28,
  2 ** 31 - 1,
  2 ** 31,
  2 ** 32,
  2 ** 35,
  Number.MAX_SAFE_INTEGER,
];

it.each([...edges, ...edges.slice(1).map((n) => -n)])(
  'the varint %d round-trips in as many bytes as varintSize predicts',
  (value) => {
    const buf = Buffer.alloc(16);
    const end = writeVarint(buf, 3, value);
    expect(end - 3).toBe(varintSize(value));
    expect(new ProtoReader(buf.subarray(3, end)).int64()).toBe(value);
    expect(writeBigVarint(Buffer.alloc(16), 3, BigInt(value))).toBe(end);
    expect(bigVarintSize(BigInt(value))).toBe(end - 3);
    const writer = new ProtoWriter(1);
    writer.int64(value);
    expect(Buffer.from(writer.finish())).toEqual(buf.subarray(3, end));
  },
);
