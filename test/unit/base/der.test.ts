// Tests parsing nested DER values, and rejecting truncated values, missing lengths and multi-byte tags.
import { expect, it } from 'vitest';
import { parseDerChildren, parseDerValue } from '../../../src/base/der.ts';

const bytes = (hex: string): Buffer => Buffer.from(hex.replaceAll(' ', ''), 'hex');
const long = (n: number): string => 'ab'.repeat(n);

it.each<[string, string, object | undefined]>([
  ['parses a short value', '02 01 05', { tag: 2, start: 0, from: 2, to: 3 }],
  ['parses an empty value', '05 00', { tag: 5, start: 0, from: 2, to: 2 }],
  ['parses a value of 127 bytes', `04 7f ${long(127)}`, { tag: 4, start: 0, from: 2, to: 129 }],
  ['parses a value of 128 bytes', `04 8180 ${long(128)}`, { tag: 4, start: 0, from: 3, to: 131 }],
  ['parses a four-byte length', `04 8400000002 ${long(2)}`, { tag: 4, start: 0, from: 6, to: 8 }],
  ['rejects a five-byte length', `04 850000000002 ${long(2)}`, undefined],
  ['rejects an indefinite length', `30 80 ${long(2)} 0000`, undefined],
  ['rejects a multi-byte tag', '1f 01 00', undefined],
  ['rejects a context-specific multi-byte tag', 'bf 01 00', undefined],
  ['parses the highest single-byte tag number', 'be 01 00', { tag: 0xbe, start: 0, from: 2, to: 3 }],
  ['rejects a truncated value', '02 02 05', undefined],
  ['rejects a truncated length', '04 82 01', undefined],
  ['rejects a tag without a length', '02', undefined],
  ['rejects empty input', '', undefined],
])('parseDerValue %s', (_, hex, value) => expect(parseDerValue(bytes(hex), 0, bytes(hex).length)).toEqual(value));

it('parseDerValue rejects a value that overruns its enclosing value', () => {
  const der = bytes('ff 02 01 05 ff');
  expect(parseDerValue(der, 1, 4)).toEqual({ tag: 2, start: 1, from: 3, to: 4 });
  for (const end of [3, 2]) expect(parseDerValue(der, 1, end)).toBeUndefined();
  expect(parseDerValue(bytes('04 82 00 01 05'), 0, 3)).toBeUndefined();
});

it('parseDerChildren returns all children, or undefined if one is truncated', () => {
  const der = bytes('30 05 0500 020105');
  expect(parseDerChildren(der, { from: 2, to: 7 })).toEqual([
    { tag: 5, start: 2, from: 4, to: 4 },
    { tag: 2, start: 4, from: 6, to: 7 },
  ]);
  expect(parseDerChildren(der, { from: 2, to: 2 })).toEqual([]);
  expect(parseDerChildren(der, { from: 2, to: 6 })).toBeUndefined();
});
