// Tests the records of an export: text is written as it is, binary data as base64, and empty fields are omitted.
import { expect, it } from 'vitest';
import { exportEndRecord, exportHeaderRecord, exportKeyValueRecord } from '../../../src/bulk/export-records.ts';

const [text, bytes] = [Buffer.from('ü'), Uint8Array.from([0xff])];
const pair = { key: text, value: bytes, createRevision: 1, modRevision: 2, version: 3, lease: 0n };

it('exportHeaderRecord includes the prefix unless it is empty', () => {
  expect(exportHeaderRecord(new Uint8Array(0), 5)).toEqual({ export: 1, revision: 5 });
  expect(exportHeaderRecord(text, 5)).toEqual({ export: 1, prefix: 'ü', revision: 5 });
  expect(exportHeaderRecord(bytes, 5)).toEqual({ export: 1, prefix_base64: '/w==', revision: 5 });
  expect(exportEndRecord).toEqual({ end: true });
});

it('exportKeyValueRecord writes a lease as 16 hex digits, with its granted TTL', () => {
  const plain = { key: 'ü', value_base64: '/w==', create_revision: 1, mod_revision: 2, version: 3 };
  expect(exportKeyValueRecord(pair, 60)).toEqual(plain);
  expect(exportKeyValueRecord({ ...pair, lease: 0xabcn }, 60)).toEqual({
    ...plain,
    lease: '0000000000000abc',
    ttl: 60,
  });
  expect(exportKeyValueRecord({ ...pair, lease: -1n }, 60)).toMatchObject({ lease: 'ffffffffffffffff' });
});
