import { expect, it } from 'vitest';
import { ProtoDecodeError } from '../../../src/api/proto-io.ts';
import { decodeCbor } from '../../../src/decode/cbor.ts';
import { stringifyDecodedJson } from '../../../src/decode/json-text.ts';
import { createValueDecoder } from '../../../src/decode/values.ts';

const bytes = (hex: string): Buffer => Buffer.from(hex, 'hex');

it.each([
  ['1903e8', '1000'],
  ['1bffffffffffffffff', '18446744073709551615'],
  ['3863', '-100'],
  ['c249010000000000000000', '18446744073709551616'],
  ['f93e00', '1.5'],
  ['f90001', '5.960464477539063e-8'],
  ['fb3ff199999999999a', '1.1'],
  ['83f4f5f6', '[false,true,null]'],
  ['62c3bc', '"ü"'],
  ['bf61610161629f0203ffff', '{"a":1,"b":[2,3]}'],
  ['c11a514b67b0', '1363896240'],
  ['d7824101d54102', '["01","Ag"]'],
  ['f7', 'null'],
  ['a242686942686901d6426869', '{"hi":"hi","1":"aGk="}'],
  ['41ff', '"/w=="'],
])('decodeCbor decodes %s as %s', (hex, json) => expect(stringifyDecodedJson(decodeCbor(bytes(hex)))).toBe(json));

it.each(['', '18', '9bffffffffffffffff', '9f01', '0101', '1c', 'ff', '61ff', '7f01ff', 'a18000', '81'.repeat(2000)])(
  'decodeCbor rejects malformed input (case %#)',
  (hex) => expect(() => decodeCbor(bytes(hex))).toThrow(ProtoDecodeError),
);

it.each(['auto', 'kubernetes'] as const)(
  'the %s decoder recognises CBOR and encrypted values of a Kubernetes API server',
  (form) => {
    const decode = (text: string) => createValueDecoder(form)(Buffer.from(text, 'latin1'));
    expect(decode('\xd9\xd9\xf7\xa1\x44kind\x46Widget').text()).toBe('kind: Widget');
    expect(JSON.parse(decode('k8s:enc:aescbc:v1:key1:\xff\0:').json())).toEqual({
      encrypted: { provider: 'aescbc', key: 'key1', bytes: 3 },
    });
    expect(decode('k8s:enc:kms:v2:vault:\n\xff').form).toBe('encrypted');
  },
);

it('decodeCbor refuses a string in chunks, too many lists, and nesting that exhausts the stack', () => {
  expect(() => decodeCbor(bytes('7f61616162ff'))).toThrow(ProtoDecodeError);
  expect(() => decodeCbor(bytes(`9f${'80'.repeat(300_000)}ff`))).toThrow('too large');
  expect(() => decodeCbor(bytes(`${'c1'.repeat(200_000)}00`))).toThrow('nested too deeply');
});
