// Tests edge cases of the protobuf JSON mapping. The expected results were checked against etcd 3.7.1.
import { describe, expect, it } from 'vitest';
import { JsonError, JsonReader } from '../../../../src/server/http/json-reader.ts';
import { messageFromJson, messageToJson } from '../../../../src/server/http/proto-json.ts';

const range = (text: string): Record<string, unknown> =>
  messageFromJson('etcdserverpb.RangeRequest', new JsonReader(text).next(), text);

describe('messageFromJson', () => {
  it.each([
    ['{"key":"YQ==","limit":1e2}', 100],
    ['{"limit":"1.0"}', 1],
    ['{"limit":1.0}', 1],
    ['{"limit":-0}', 0],
    ['{"limit":12.50e1}', 125],
    ['{"limit":"100e-2"}', 1],
    ['{"limit":9223372036854775807}', Number.MAX_SAFE_INTEGER],
    ['{"limit":"-9223372036854775808"}', -Number.MAX_SAFE_INTEGER],
  ])('parses the limit in %s as an integer', (text, limit) => {
    expect(range(text)['limit']).toBe(limit);
  });

  it('keeps 64-bit IDs exact, whether given as numbers or strings', () => {
    const lease = (text: string): unknown =>
      messageFromJson('etcdserverpb.PutRequest', new JsonReader(text).next(), text)['lease'];
    expect(lease('{"lease":9223372036854775807}')).toBe(2n ** 63n - 1n);
    expect(lease('{"lease":"-9223372036854775808"}')).toBe(-(2n ** 63n));
  });

  it.each([
    ['{"key":"YQ==","limit":" 1"}', 'proto: (line 1:23): invalid value for int64 field limit: " 1"'],
    ['{"key":"YQ==","limit":""}', 'proto: (line 1:23): invalid value for int64 field limit: ""'],
    ['{"key":"YQ==="}', 'proto: (line 1:8): invalid value for bytes field key: "YQ==="'],
    ['{"key":"YQ\\n=="}', 'proto: (line 1:8): invalid value for bytes field key: "YQ\\n=="'],
    ['{"key":"YQ==","key":"Yg=="}', 'proto: (line 1:15): duplicate field "key"'],
    ['{"key":"YQ==","range_end":"AA==","rangeEnd":"AA=="}', 'proto: (line 1:34): duplicate field "rangeEnd"'],
    ['{\n "limit": 1.5}', 'proto: (line 2:11): invalid value for int64 field limit: 1.5'],
    ['{"limit":9223372036854775808}', 'proto: (line 1:10): invalid value for int64 field limit: 9223372036854775808'],
    ['{"limit":1e400}', 'proto: (line 1:10): invalid value for int64 field limit: 1e400'],
    ['{"serializable":1}', 'proto: (line 1:17): invalid value for bool field serializable: 1'],
    ['[]', 'proto: syntax error (line 1:1): unexpected token ['],
    ['null', 'proto: syntax error (line 1:1): unexpected token null'],
  ])('rejects %s', (text, message) => {
    expect(() => range(text)).toThrow(new JsonError(message));
  });

  it.each<[string, string, readonly string[], readonly string[]]>([
    ['etcdserverpb.HashKVResponse', 'hash', ['0', '4294967295', '"4294967295"'], ['-1', '4294967296']],
    ['etcdserverpb.ResponseHeader', 'cluster_id', ['18446744073709551615', '0'], ['18446744073709551616', '-1']],
    ['etcdserverpb.ResponseHeader', 'raft_term', ['18446744073709551615'], ['18446744073709551616', '-1']],
    ['etcdserverpb.RangeRequest', 'limit', ['-9223372036854775808'], ['-9223372036854775809']],
    [
      'etcdserverpb.RangeRequest',
      'sort_order',
      ['2147483647', '-2147483648', '1.0'],
      ['2147483648', '-2147483649', '0.5', 'true'],
    ],
  ])('range-checks %s.%s, accepting %j and rejecting %j', (type, field, good, bad) => {
    const read = (value: string): unknown => {
      const text = `{"${field}":${value}}`;
      return Object.values(messageFromJson(type, new JsonReader(text).next(), text))[0];
    };
    for (const value of good) expect(typeof read(value), value).toMatch(/^(number|bigint)$/);
    for (const value of bad) expect(() => read(value), value).toThrow('invalid value for');
  });

  it.each([
    ['0.5e1', 5],
    ['0.0005e4', 5],
    ['100e-2', 1],
    ['0e99', 0],
    ['0.000', 0],
    ['1e15', 1e15],
    ['0.5', undefined],
    ['5e-1', undefined],
    // These values are fractions, despite their zeros and exponents.
    ['10e-3', undefined],
    ['0.0005e3', undefined],
    ['1e19', undefined],
    ['1e99', undefined],
  ])('accepts %s for an int64 field only if it is a valid integer (result: %s)', (text, limit) => {
    if (limit === undefined) expect(() => range(`{"limit":${text}}`)).toThrow('invalid value for int64');
    else expect(range(`{"limit":${text}}`)['limit']).toBe(limit);
  });

  it('rejects a second field of a oneof and null in a list', () => {
    const txn = (text: string): unknown =>
      messageFromJson('etcdserverpb.TxnRequest', new JsonReader(text).next(), text);
    expect(() => txn('{"compare":[{"key":"YQ==","version":"1","lease":"2"}]}')).toThrow(
      'proto: (line 1:41): error parsing "lease", oneof etcdserverpb.Compare.target_union is already set',
    );
    expect(() => txn('{"success":[null]}')).toThrow('proto: syntax error (line 1:13): unexpected token null');
  });

  it('ignores unknown fields, unknown enum names and null values', () => {
    expect(range('{"sort_order":"SIDEWAYS","unknown":{"a":[1,{"b":null}]},"limit":null,"sortTarget":"MOD"}')).toEqual({
      sortTarget: 3,
    });
  });

  it('skips line breaks in base64 as Go does', () => {
    for (const text of ['dGVzdC8x\\n', 'YQ==\\n\\n\\n\\n', 'YQ=\\n=\\n\\n\\n', 'Y\\nQ', 'YW\\nJj', '_-8'])
      expect(() => range(`{"key":"${text}"}`), text).not.toThrow();
    for (const text of ['dGVzdC8xLzkwMg==\\n', 'YQ\\n==', 'YQ\\r\\n', 'YWI=\\n', 'YWI\\n', 'YQ='])
      expect(() => range(`{"key":"${text}"}`), text).toThrow('invalid value for bytes');
  });

  it('reads base64 of either alphabet, padded or not', () => {
    for (const text of ['/+8=', '_-8=', '/+8', '_-8'])
      expect(range(`{"key":"${text}"}`)['key']).toEqual(Buffer.from([255, 239]));
    for (const text of ['/-8=', 'A', 'AAAA=', 'A===', 'YQ =='])
      expect(() => range(`{"key":"${text}"}`)).toThrow('invalid value for bytes');
  });
});

describe('messageToJson', () => {
  it('omits defaults, and writes 64-bit integers as strings and enums by name', () => {
    const message = {
      header: { clusterId: 2n ** 64n - 1n, memberId: 0n, revision: 5, raftTerm: 0 },
      watchId: -1,
      created: true,
      canceled: false,
      compactRevision: 0,
      cancelReason: 'a"b',
      fragment: false,
      events: [
        {
          type: 1,
          kv: {
            key: Buffer.from([255]),
            createRevision: 0,
            modRevision: 7,
            version: 0,
            value: Buffer.alloc(0),
            lease: -1n,
          },
        },
        { type: 9, kv: undefined, prevKv: undefined },
      ],
    };
    expect(messageToJson('etcdserverpb.WatchResponse', message)).toBe(
      '{"header":{"cluster_id":"18446744073709551615","revision":"5"},"watch_id":"-1","created":true,"cancel_reason":"a\\"b",' +
        '"events":[{"type":"DELETE","kv":{"key":"/w==","mod_revision":"7","lease":"-1"}},{"type":9}]}',
    );
  });

  it('writes a set oneof field or nested message even if it has the default value', () => {
    expect(messageToJson('etcdserverpb.Compare', { result: 0, target: 0, key: Buffer.alloc(0), version: 0 })).toBe(
      '{"version":"0"}',
    );
    expect(messageToJson('etcdserverpb.HashKVResponse', { hash: 4_294_967_295, compactRevision: -1 })).toBe(
      '{"hash":4294967295,"compact_revision":"-1"}',
    );
    expect(messageToJson('authpb.User', { name: Buffer.of(0), roles: ['a', ''], options: { noPassword: true } })).toBe(
      '{"name":"AA==","roles":["a",""],"options":{"no_password":true}}',
    );
    expect(messageToJson('authpb.User', { name: Buffer.alloc(0), roles: [], options: { noPassword: false } })).toBe(
      '{"options":{}}',
    );
  });
});
