// Tests that a binary value is refused if its decoded form would be far larger than itself.
import { expect, it } from 'vitest';
import { ProtoWriter } from '../../../src/api/proto-io.ts';
import { tooLargeToDecodeError } from '../../../src/decode/size-limits.ts';
import { createValueDecoder } from '../../../src/decode/values.ts';

const schema = `syntax = "proto3"; enum E { ${'A'.repeat(1000)} = 0; }
  message M { repeated M inner = 1; repeated int32 numbers = 2; repeated E names = 3; }`;
const heads = { msgpack: { nest: 0x91, list: 0xdd }, cbor: { nest: 0x81, list: 0x9a } };

function encodeList(form: keyof typeof heads, depth: number, length: number, item = 1): Buffer {
  const head = Buffer.of(heads[form].list, 0, 0, 0, 0);
  head.writeUInt32BE(length, 1);
  return Buffer.concat([Buffer.alloc(depth, heads[form].nest), head, Buffer.alloc(length, item)]);
}

function encodeField(number: number, body: Uint8Array, depth = 0): Uint8Array {
  const writer = new ProtoWriter();
  writer.varint32(number * 8 + 2);
  writer.bytes(body);
  return depth === 0 ? writer.finish() : encodeField(1, writer.finish(), depth - 1);
}

it.each([
  ['msgpack', 'a long list deep inside', encodeList('msgpack', 390, 50_000)],
  ['cbor', 'a long list deep inside', encodeList('cbor', 390, 50_000)],
  ['proto', 'a long list deep inside', encodeField(2, Buffer.alloc(100_000), 90)],
  ['msgpack', 'very many maps', encodeList('msgpack', 0, 310_000, 0x80)],
  ['cbor', 'very many maps', encodeList('cbor', 0, 310_000, 0xa0)],
  ['proto', 'very many messages', Buffer.alloc(620_000, Buffer.of(10, 0))],
  ['proto', 'many long names', encodeField(3, Buffer.alloc(40_000))],
] as const)('the decoder for %s refuses %s', (form, _, value) => {
  expect(() => createValueDecoder(form, { schema })(value)).toThrow(tooLargeToDecodeError());
});

it('a long list near the top is decoded, and so is a short one deep inside', () => {
  const decode = createValueDecoder('msgpack');
  expect(decode(encodeList('msgpack', 0, 50_000)).text()).toBe('- 1\n'.repeat(50_000).trimEnd());
  expect(
    decode(encodeList('msgpack', 390, 100))
      .text()
      .split('\n'),
  ).toHaveLength(100);
});
