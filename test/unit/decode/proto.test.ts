import protobuf from 'protobufjs';
import { expect, it } from 'vitest';
import { ProtoDecodeError } from '../../../src/api/proto-io.ts';
import { wellKnownTypesSchema } from '../../../src/decode/proto-well-known.ts';
import { createProtoDecoder, decodeProto, listProtoMessageTypes } from '../../../src/decode/proto.ts';
import { ProtoSchemaError } from '../../../src/decode/proto-schema.ts';

const schema = `
  syntax = "proto3"; // a comment; with "signs" {
  package shop.v1;
  import "google/protobuf/any.proto";
  option java_package = "org.example";
  /* another } */
  enum State { option allow_alias = true; NEW = 0; PAID = 1 [deprecated = true]; LOST = -1; }
  message Order {
    reserved 9, 10 to 12; reserved "old";
    string name = 1 [(rule).min = 1];
    int64 amount = 2;
    repeated Line lines = 3;
    message Line { string article = 1; sint32 change = 2; Kind kind = 3; enum Kind { GOOD = 0; SERVICE = 1; } }
    map<string, Line> by_name = 4;
    oneof how { bytes card = 5; bool cash = 6; }
    repeated uint32 numbers = 7;
    State state = 8;
    double price = 13; float weight = 14; sfixed64 far = 15; repeated fixed32 fixed = 16; .shop.v1.Order.Line other = 17;
  }
  service Shop { rpc Buy (Order) returns (Order) { option deadline = 5; } }`;

const order = {
  name: 'Zoë',
  amount: 150,
  lines: [{ article: 'cup', change: -3, kind: 1 }, { article: 'tea' }],
  by_name: { cup: { article: 'cup' } },
  card: Buffer.from([0, 255]),
  numbers: [1, 300, 70000],
  state: 1,
  price: 1.25,
  weight: 0.5,
  far: -7,
  fixed: [1, 2],
  other: { article: 'x' },
};

it('decodeProto decodes a value with a user-supplied schema', () => {
  expect(listProtoMessageTypes(schema)).toEqual(['shop.v1.Order', 'shop.v1.Order.Line']);
  const type = protobuf.parse(schema.replace(/import [^;]*;/, ''), { keepCase: true }).root.lookupType('shop.v1.Order');
  const found = decodeProto(type.encode(type.create(order)).finish(), schema, 'shop.v1.Order');
  expect(JSON.parse(JSON.stringify(found))).toEqual({
    ...order,
    lines: [{ article: 'cup', change: -3, kind: 'SERVICE' }, { article: 'tea' }],
    card: 'AP8=',
    state: 'PAID',
  });
});

it.each([
  ['a truncated schema', 'message {', 'Order'],
  ['a malformed schema', 'message A { string = 1; }', 'A'],
  ['an unknown message type', schema, 'Other'],
])('decodeProto throws ProtoSchemaError for %s', (_name, text, type) => {
  expect(() => decodeProto(Buffer.from([0x08, 1]), text, type)).toThrow(ProtoSchemaError);
});

it('decodeProto rejects a value whose wire type does not match the schema', () => {
  expect(() => decodeProto(Buffer.from([0x08, 1]), 'message A { string a = 1; }', 'A')).toThrow(ProtoDecodeError);
});

it('decodeProto treats Object.prototype names as data, but rejects a field named __proto__', () => {
  const value = Buffer.from('\x12\x0e\x0a\x09__proto__\x12\x01y', 'latin1');
  const found = decodeProto(value, 'message toString { map<string, string> constructor = 2; }', 'toString');
  expect(JSON.stringify(found)).toBe('{"constructor":{"__proto__":"y"}}');
  expect(() => listProtoMessageTypes('message A {\n string __proto__ = 1; }')).toThrow(/__proto__.*line 2/);
});

it('a schema error reports a missing semicolon with its line number', () => {
  expect(() => listProtoMessageTypes('message A {\n string a = 1\n string b = 2;\n}')).toThrow(/';'.*line 3/);
});

it('a schema error has the right line number after a multi-line option', () => {
  expect(() => listProtoMessageTypes('option (a) = {\n b: "}" /* ]\n */ };\nmessage {')).toThrow(/line 4/);
});

it('createProtoDecoder reports a schema that defines no message', () => {
  expect(() => createProtoDecoder('enum A { B = 0; }')).toThrow('the schema has no message');
});

it('decodeProto gives omitted map keys and values their defaults', () => {
  const found = decodeProto(Buffer.from('0a0210010a020807', 'hex'), 'message A { map<int32,bool> m = 1; }', 'A');
  expect(found).toEqual({ m: { 0: true, 7: false } });
});

it.each([
  'message A { required int32 a = 1; }',
  '// a required field\nmessage A { int32 a = 1; bool required = 2; }',
  'edition = "2023"; message A { int32 a = 1; }',
])('decodeProto accepts a schema without a syntax statement: %j', (text) => {
  expect(decodeProto(Buffer.from([8, 1]), text, 'A')).toEqual({ a: 1 });
});

it('decodeProto ignores schema options that contain braces', () => {
  const text = `syntax = "proto3"; package acme.v1;
    message User {
      option (buf.validate.message).cel = { id: "x", expression: "this.a > 0 ? '' : 'no'" };
      string name = 1 [(buf.validate.field).string = {min_len: 1, pattern: "^[a-z]{1,}$"}, deprecated = false];
      repeated int32 ids = 2 [(buf.validate.field).repeated = {items: {int32: {gt: 0}}, max_items: 5}];
      Kind kind = 3;
      oneof of { option (buf.validate.oneof).required = true; bytes raw = 4 [(a) = {}, (b) = [{}, {}], (c) = {d: <e: 1.5f>}]; }
    }
    enum Kind { NONE = 0 [(label) = {text: "n"}]; ADMIN = 1 [(label) = {text: "a"}]; }`;
  expect(decodeProto(Buffer.from('0a03626f6212020102180122017a', 'hex'), text, 'User')).toEqual({
    name: 'bob',
    ids: [1, 2],
    kind: 'ADMIN',
    raw: 'eg==',
  });
});

it('decodeProto decodes well-known types, and shows unknown imported types as bytes', () => {
  const fields = [
    ...[
      'Timestamp at',
      'Duration took',
      'StringValue note',
      'BoolValue on',
      'Struct more',
      'FieldMask mask',
      'Int32Value none',
    ],
    ...['Timestamp before', 'Duration back'],
  ];
  const text = `message A { ${fields.map((f, i) => `google.protobuf.${f} = ${i + 1};`).join(' ')} other.B b = 20; repeated other.Kind kinds = 21; }`;
  const root = protobuf.parse(`syntax = "proto3"; ${wellKnownTypesSchema}`, { keepCase: true }).root;
  const bytesOf = (name: string, value: object): Uint8Array => {
    const type = root.lookupType(`google.protobuf.${name}`);
    return type.encode(type.fromObject(value)).finish();
  };
  const values: readonly (readonly [number, Uint8Array])[] = [
    [1, bytesOf('Timestamp', { seconds: 7, nanos: 120_000_000 })],
    [2, bytesOf('Duration', { seconds: 90 })],
    [3, bytesOf('StringValue', { value: 'x' })],
    [4, bytesOf('BoolValue', {})],
    [
      5,
      bytesOf('Struct', {
        fields: { a: { list_value: { values: [{ number_value: 1.5 }, { null_value: 0 }, { bool_value: true }] } } },
      }),
    ],
    [6, bytesOf('FieldMask', { paths: ['a.b', 'c'] })],
    [7, new Uint8Array(0)],
    [8, bytesOf('Timestamp', { seconds: -1 })],
    [9, bytesOf('Duration', { seconds: -1, nanos: -500_000_000 })],
    [20, Buffer.from([8, 1])],
    [21, Buffer.from([1])],
  ];
  const value = Buffer.concat(
    values.map(([n, bytes]) =>
      Buffer.concat([
        Buffer.from(n < 16 ? [(n << 3) | 2] : [((n << 3) & 127) | 130, 1]),
        Buffer.from([bytes.length]),
        bytes,
      ]),
    ),
  );
  expect(decodeProto(value, text, 'A')).toEqual({
    at: '1970-01-01T00:00:07.12Z',
    took: '90s',
    note: 'x',
    on: false,
    more: { a: [1.5, null, true] },
    mask: 'a.b,c',
    none: 0,
    before: '1969-12-31T23:59:59Z',
    back: '-1.5s',
    b: 'CAE=',
    kinds: ['AQ=='],
  });
  expect(decodeProto(Buffer.from([0xa0, 1, 5]), text, 'A')).toEqual({ b: 5 });
});
