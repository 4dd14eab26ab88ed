// Stored rows are read and cut field by field, in whatever order these stand.
import { expect, it } from 'vitest';
import { KeyValue } from '../../../../src/api/gen/mvccpb.ts';
import { latin1, utf8 } from '../../../../src/base/bytes.ts';
import { keyOnlyRow, noRow, rowFields, valuelessRow } from '../../../../src/server/txn/row-fields.ts';

const full = { key: utf8('k'), createRevision: 2 ** 40, modRevision: 2 ** 41, version: 300, value: utf8('v'), lease: -(2n ** 62n) };
const stored = KeyValue.encode(full);
/** A field of a later schema: number 9, a varint. */
const later = Buffer.of(0x48, 5);

it('all fields are read, whatever stands among them', () => {
  expect(rowFields(Buffer.concat([later, stored, later]))).toEqual(full);
  expect(rowFields(new Uint8Array(0))).toEqual(noRow);
});

const withoutValue = { ...full, value: noRow.value };
const bare = { ...withoutValue, lease: 0n };
const lease = KeyValue.encode({ lease: full.lease });
const value = KeyValue.encode({ value: full.value });
const rest = KeyValue.encode(bare);

it.each([
  ['in order', [rest, value, lease]],
  ['value behind lease', [rest, lease, value]],
  ['value first', [value, rest, lease]],
  ['lease first', [lease, rest, value]],
  ['without a lease', [rest, value]],
  ['without a value', [rest, lease]],
  ['without either', [rest]],
  ['two values', [value, rest, value]],
])('a row loses its value, and its lease where that is wanted: %s', (_, parts) => {
  const row = Buffer.concat(parts);
  expect(KeyValue.decode(keyOnlyRow(row))).toEqual(bare);
  expect(latin1(keyOnlyRow(row))).toBe(latin1(rest));
  expect(KeyValue.decode(valuelessRow(row))).toEqual(parts.includes(lease) ? withoutValue : bare);
});

it('a row in order is cut without a copy, and what stands behind its value is kept', () => {
  expect(keyOnlyRow(stored).buffer).toBe(stored.buffer);
  expect(latin1(keyOnlyRow(Buffer.concat([stored, later])))).toBe(latin1(rest) + latin1(later));
});
