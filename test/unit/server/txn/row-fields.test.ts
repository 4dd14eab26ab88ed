// Tests decoding and stripping the fields of stored rows, in any field order.
import { expect, it } from 'vitest';
import { KeyValue } from '../../../../src/api/gen/mvccpb.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { missingKeyFields, decodeRowFields, stripRowValue } from '../../../../src/server/txn/row-fields.ts';

const full = {
  key: utf8Bytes('k'),
  createRevision: 2 ** 40,
  modRevision: 2 ** 41,
  version: 300,
  value: utf8Bytes('v'),
  lease: -(2n ** 62n),
};
const stored = KeyValue.encode(full);
/** An unknown varint field (number 9), as a later schema might add. */
const later = Buffer.of(0x48, 5);

it('decodeRowFields reads all known fields and skips unknown ones', () => {
  expect(decodeRowFields(Buffer.concat([later, stored, later]))).toEqual(full);
  expect(decodeRowFields(new Uint8Array(0))).toEqual(missingKeyFields);
});

const withoutValue = { ...full, value: missingKeyFields.value };
const bare = { ...withoutValue, lease: 0n };
const lease = KeyValue.encode({ lease: full.lease });
const value = KeyValue.encode({ value: full.value });
const rest = KeyValue.encode(bare);

it.each([
  ['in order', [rest, value, lease]],
  ['value after lease', [rest, lease, value]],
  ['value first', [value, rest, lease]],
  ['lease first', [lease, rest, value]],
  ['without a lease', [rest, value]],
  ['without a value', [rest, lease]],
  ['without either', [rest]],
  ['two values', [value, rest, value]],
])('stripRowValue removes only the value: %s', (_, parts) => {
  const row = Buffer.concat(parts);
  expect(KeyValue.decode(stripRowValue(row))).toEqual(parts.includes(lease) ? withoutValue : bare);
});
