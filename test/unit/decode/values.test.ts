// Tests decoding and re-encoding values in each format, preserving the digits of numbers and the order of keys.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { ProtoDecodeError } from '../../../src/api/proto-io.ts';
import { toEditableValue } from '../../../src/decode/editable.ts';
import { compactJson, indentedJson, spacedJson } from '../../../src/decode/json-layout.ts';
import { stringifyDecodedJson, parseJsonTree } from '../../../src/decode/json-text.ts';
import { decodeMsgpack, encodeMsgpack } from '../../../src/decode/msgpack.ts';
import { createProtoDecoder } from '../../../src/decode/proto.ts';
import { createValueDecoder, type ValueFormat } from '../../../src/decode/values.ts';
import { ProtoSchemaError } from '../../../src/decode/proto-schema.ts';

const bytes = (hex: string): Buffer => Buffer.from(hex.replaceAll(' ', ''), 'hex');
const shown = (form: ValueFormat, value: string | Uint8Array): readonly [string, string] => {
  const decoded = createValueDecoder(form)(Buffer.from(value));
  return [decoded.form, decoded.json()];
};

const long = '{"z":12345678901234567890,"10":[],"2":{"a\\"b, c: d":[1,-0.5,{}]},"__proto__":null}';

describe('JSON values', () => {
  it('keep their digits and key order in every layout', () => {
    const indented = indentedJson(long);
    expect(JSON.parse(indented)).toEqual(JSON.parse(long));
    expect(indented).toBe(
      '{\n  "z": 12345678901234567890,\n  "10": [],\n  "2": {\n    "a\\"b, c: d": [\n      1,\n      -0.5,\n      {}\n    ]\n  },\n  "__proto__": null\n}',
    );
    expect(compactJson(indented)).toBe(long);
    expect(spacedJson(long)).toBe(
      '{"z": 12345678901234567890, "10": [], "2": {"a\\"b, c: d": [1, -0.5, {}]}, "__proto__": null}',
    );
    expect(stringifyDecodedJson(parseJsonTree(indented))).toBe(long);
  });

  it('are rejected or left unindented when too deep, and rejected when cyclic', () => {
    const deep = '['.repeat(5000) + '1,'.repeat(20_000) + '1' + ']'.repeat(5000);
    expect(() => parseJsonTree(deep)).toThrow(ProtoDecodeError);
    expect(indentedJson(deep)).toBe(deep);
    const ring: unknown[] = [];
    ring.push(ring, ring);
    expect(() => stringifyDecodedJson(ring)).toThrow(ProtoDecodeError);
  });
});

describe('the MessagePack codec', () => {
  // The cases follow the format table in the MessagePack specification.
  it.each([
    ['82 a7 636f6d70616374 c3 a6 736368656d61 00', '{"compact":true,"schema":0}'],
    ['9c 7f ff cc80 cdffff ceffffffff cfffffffffffffffff d080 d18000 d280000000 d38000000000000000 c0 c2', undefined],
    ['92 ca3fc00000 cb3ff8000000000000', '[1.5,1.5]'],
    ['93 d903616263 da0003616263 db00000003616263', '["abc","abc","abc"]'],
    ['92 dc000101 dd0000000102', '[[1],[2]]'],
    ['92 de0001a16101 df00000001a16102', '[{"a":1},{"a":2}]'],
    ['92 c40200ff d40500', '["AP8=",{"extension":5,"data":"AA=="}]'],
    ['d6ff 00000001', '"1970-01-01T00:00:01Z"'],
    ['d7ff 0000000400000001', '"1970-01-01T00:00:01.000000001Z"'],
    ['c70cff 00000001 ffffffffffffffff', '"1969-12-31T23:59:59.000000001Z"'],
  ])('decodes %s', (hex, json) => {
    const all =
      '[127,-1,128,65535,4294967295,18446744073709551615,-128,-32768,-2147483648,-9223372036854775808,null,false]';
    expect(stringifyDecodedJson(decodeMsgpack(bytes(hex)))).toBe(json ?? all);
  });

  it('encodes values in their shortest form', () => {
    const texts = ['x'.repeat(31), 'x'.repeat(32), 'x'.repeat(256), 'x'.repeat(65_536)];
    const numbers =
      '[0,127,128,255,256,65535,65536,4294967296,18446744073709551615,-1,-32,-33,-128,-129,-32769,-2147483649,0.5]';
    const map = `{${Array.from({ length: 20 }, (_, i) => `"${20 - i}":${i}`).join(',')}}`;
    for (const json of [numbers, map, JSON.stringify(texts), '{"a":{"b":[null,true,false]}}'])
      expect(stringifyDecodedJson(decodeMsgpack(encodeMsgpack(parseJsonTree(json))))).toBe(json);
    expect(Buffer.from(encodeMsgpack(parseJsonTree('[1,-33,200,"a",-2147483649]'))).toString('hex')).toBe(
      '9501d0dfccc8a161d3ffffffff7fffffff',
    );
    expect(() => encodeMsgpack(2n ** 64n)).toThrow(ProtoDecodeError);
  });

  it('rejects truncated, too deeply nested or invalid input', () => {
    const whole = bytes('82 a7 636f6d70616374 c3 a6 736368656d61 dd00000001 00');
    for (let i = 0; i < whole.length; i++) expect(() => decodeMsgpack(whole.subarray(0, i))).toThrow(ProtoDecodeError);
    for (const wrong of ['c1', '0000', 'ddffffffff', 'a1ff', '91'.repeat(100_000)])
      expect(() => decodeMsgpack(bytes(wrong))).toThrow(ProtoDecodeError);
  });
});

describe('value decoding', () => {
  it('detects the format automatically from the content', () => {
    expect(shown('auto', ` ${long}\n`)).toEqual(['json', long]);
    expect(shown('auto', '{no json}')).toEqual(['text', '"{no json}"']);
    expect(shown('auto', '42')).toEqual(['text', '"42"']);
    expect(shown('auto', 'a: 12345678901234567890\n"2": [x]\n1: ~\n')).toEqual([
      'yaml',
      '{"a":12345678901234567890,"2":["x"],"1":null}',
    ]);
    expect(shown('auto', 'note: one\n  two: [')).toEqual(['text', '"note: one\\n  two: ["']);
    expect(shown('auto', encodeMsgpack(parseJsonTree('{"n":200}')))).toEqual(['msgpack', '{"n":200}']);
    expect(() => shown('auto', bytes('91ff'))).toThrow(ProtoDecodeError);
    const stored = readFileSync(join(import.meta.dirname, '../../data/kubernetes/deployment.bin'));
    expect(shown('auto', stored)[0]).toBe('kubernetes');
  });

  it('resolves YAML anchors, but rejects cyclic or exponential aliases', () => {
    expect(shown('yaml', 'a: &a {x: 1}\nb: {<<: *a, y: 2}\n')).toEqual(['yaml', '{"a":{"x":1},"b":{"x":1,"y":2}}']);
    expect(shown('yaml', 'a: 1\n---\nb: 2\n')).toEqual(['yaml', '[{"a":1},{"b":2}]']);
    const laughs = [
      'a0: &a0 x',
      ...Array.from({ length: 30 }, (_, i) => `a${i + 1}: &a${i + 1} [${`*a${i},`.repeat(9)}]`),
    ].join('\n');
    expect(() => shown('yaml', laughs)).toThrow(ProtoDecodeError);
    expect(() => shown('yaml', '&a [*a, *a]')).toThrow(ProtoDecodeError);
  });

  it('selects a protobuf message by its short name, or by default if it is the only one', () => {
    const one = 'syntax = "proto3"; package a.b; message One { string name = 1; }';
    expect(createProtoDecoder(one)(bytes('0a0178'))).toEqual({ name: 'x' });
    const two = `${one} message Two { uint32 n = 1; }`;
    expect(createProtoDecoder(two, 'Two')(bytes('0801'))).toEqual({ n: 1 });
    expect(() => createProtoDecoder(two)).toThrow('a.b.One, a.b.Two');
    expect(() => createProtoDecoder(two, 'Three')).toThrow(ProtoSchemaError);
  });
});

describe('an edited value', () => {
  const edited = (value: string | Uint8Array, change: (text: string) => string): string => {
    const stored = Buffer.from(value);
    const form = toEditableValue(stored, createValueDecoder('auto')(stored));
    return Buffer.from(form.encode(change(form.text))).toString('latin1');
  };
  it.each([
    ['{"a":1,"b":[2]}', '{"a":7,"b":[2]}'],
    ['{"a": 1, "b": [2]}\n', '{"a": 7, "b": [2]}\n'],
    ['{\n\t"a": 1\n}', '{\n\t"a": 7\n}'],
    ['a: 1 # one\nb: 2', 'a: 7 # one\nb: 2'],
    ['1 word', '7 word'],
  ])('keeps the formatting of %j', (before, after) => {
    // Add a final newline, as editors do.
    expect(edited(before, (text) => `${text.replace('1', '7').replace(/\n$/, '')}\n`)).toBe(after);
    expect(edited(before, (text) => text)).toBe(before);
  });

  it('is re-encoded as MessagePack, or is read-only if it would not round-trip', () => {
    expect(edited(bytes('81a16101'), (text) => text.replace('1', '200'))).toBe(bytes('81a161ccc8').toString('latin1'));
    const wide = bytes('81a161cc01');
    expect(toEditableValue(wide, createValueDecoder('auto')(wide)).readOnly).toContain('MessagePack');
  });

  it('is rejected if it is no longer valid JSON or YAML', () => {
    expect(() => edited('{"a":1}', (text) => text.replace('}', ''))).toThrow(ProtoDecodeError);
    expect(() => edited('a: 1\nb: 2', (text) => `${text}: [`)).toThrow(ProtoDecodeError);
  });
});
