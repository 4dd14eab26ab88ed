/**
 * Decodes an application's protobuf messages with its `.proto` file. The file is untrusted, since any user of the
 * console can supply it. So no code is generated from it, and its names are used as property names only in the decoded
 * result.
 */
import { ProtoDecodeError, ProtoReader } from '../api/proto-io.ts';
import { asBuffer } from '../base/bytes.ts';
import { wellKnownTypeToJson, wellKnownTypesSchema } from './proto-well-known.ts';

/** Longest schema, in characters. */
const schemaMax = 1024 * 1024;
/** Deepest nesting of messages within messages, in a schema. */
const depthMax = 100;
/** Number of message names that an error lists. */
const namesMax = 20;

/** The schema is incomplete, or the value does not match it. */
export class ProtoSchemaError extends Error {}

const scalars: ReadonlySet<string> = new Set([
  ...[
    'double',
    'float',
    'int32',
    'int64',
    'uint32',
    'uint64',
    'sint32',
    'sint64',
    'fixed32',
    'fixed64',
    'sfixed32',
    'sfixed64',
  ],
  ...['bool', 'string', 'bytes'],
]);

interface Field {
  readonly name: string;
  readonly type: string;
  readonly repeated: boolean;
  /** The type of the keys, for a map. */
  readonly mapKey: string | undefined;
}

interface Schema {
  readonly messages: Map<string, Map<number, Field>>;
  readonly enums: Map<string, Map<number, string>>;
}

const token = /\/\/[^\n]*|\/\*[\s\S]*?\*\/|"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|[\w.]+|[^\s\w]/g;

/**
 * Parses a schema. Skips options, services and everything else that does not affect the encoding.
 */
class Parser {
  readonly schema: Schema = { messages: new Map(), enums: new Map() };
  readonly #tokens: readonly string[];
  #at = 0;

  constructor(text: string) {
    this.#tokens = [...text.matchAll(token)].map(([t]) => t).filter((t) => !t.startsWith('//') && !t.startsWith('/*'));
    let scope = '';
    while (this.#at < this.#tokens.length) {
      const word = this.#next();
      if (word === 'package') {
        scope = `${this.#next()}.`;
        this.#expect(';');
      } else if (word === 'message') this.#message(scope, 0);
      else if (word === 'enum') this.#enum(scope);
      else if (word !== ';') this.#skipStatement();
    }
  }

  #next(): string {
    const word = this.#tokens[this.#at++];
    if (word === undefined) throw new ProtoSchemaError('the schema ends unexpectedly');
    return word;
  }

  #expect(wanted: string): void {
    const word = this.#next();
    if (word !== wanted)
      throw new ProtoSchemaError(`the schema has ${JSON.stringify(word)} where ${JSON.stringify(wanted)} is expected`);
  }

  /**
   * Skips to the end of a statement: its semicolon, or the brace that closes its block. Options in
   * brackets may contain braces of their own.
   */
  #skipStatement(): void {
    let depth = 0;
    for (;;) {
      const word = this.#next();
      if (word === '{' || word === '[') depth++;
      else if (word === ']') depth--;
      else if (word === '}' && --depth <= 0) return;
      else if (word === ';' && depth === 0) return;
    }
  }

  #number(): number {
    const negative = this.#tokens[this.#at] === '-';
    if (negative) this.#at++;
    const word = this.#next();
    const value = Number(word);
    if (!Number.isSafeInteger(value))
      throw new ProtoSchemaError(`the schema has ${JSON.stringify(word)} where a number is expected`);
    return negative ? -value : value;
  }

  #enum(scope: string): void {
    const values = new Map<number, string>();
    this.schema.enums.set(scope + this.#next(), values);
    this.#expect('{');
    for (let name = this.#next(); name !== '}'; name = this.#next()) {
      if (name === ';') continue;
      if (name === 'option' || name === 'reserved') {
        this.#skipStatement();
        continue;
      }
      this.#expect('=');
      const number = this.#number();
      if (!values.has(number)) values.set(number, name);
      this.#skipStatement();
    }
  }

  #message(scope: string, depth: number): void {
    if (depth > depthMax) throw new ProtoSchemaError('the schema is nested too deeply');
    const name = scope + this.#next();
    const fields = new Map<number, Field>();
    this.schema.messages.set(name, fields);
    this.#expect('{');
    this.#body(`${name}.`, fields, depth);
  }

  #body(scope: string, fields: Map<number, Field>, depth: number): void {
    for (let word = this.#next(); word !== '}'; word = this.#next()) {
      if (word === ';') continue;
      if (word === 'message') this.#message(scope, depth + 1);
      else if (word === 'enum') this.#enum(scope);
      else if (word === 'oneof') {
        this.#next();
        this.#expect('{');
        this.#body(scope, fields, depth);
      } else if (['option', 'reserved', 'extensions', 'extend'].includes(word)) this.#skipStatement();
      else this.#field(word, fields);
    }
  }

  #field(first: string, fields: Map<number, Field>): void {
    const labelled = first === 'repeated' || first === 'optional' || first === 'required';
    let type = labelled ? this.#next() : first;
    let mapKey: string | undefined;
    if (type === 'map') {
      this.#expect('<');
      mapKey = this.#next();
      this.#expect(',');
      type = this.#next();
      this.#expect('>');
    }
    const name = this.#next();
    this.#expect('=');
    fields.set(this.#number(), { name, type, repeated: first === 'repeated', mapKey });
    this.#skipStatement();
  }
}

function parse(text: string): Schema {
  if (text.length > schemaMax) throw new ProtoSchemaError('the schema is too long');
  return new Parser(text).schema;
}

/** The full names of all message types in a schema. @throws ProtoSchemaError */
export function listProtoMessageTypes(schema: string): string[] {
  return [...parse(schema).messages.keys()];
}

/** @param type  the full name of a message. @throws ProtoSchemaError, ProtoDecodeError */
export function decodeProto(value: Uint8Array, schema: string, type: string): unknown {
  return createProtoDecoder(schema, type)(value);
}

/**
 * Makes a function that decodes values with one schema.
 * @param type  a message's full name, or an unambiguous ending of it; may be omitted when the
 * schema has one message
 * @throws ProtoSchemaError
 */
export function createProtoDecoder(schema: string, type?: string): (value: Uint8Array) => unknown {
  const parsed = parse(schema);
  const names = [...parsed.messages.keys()];
  const fitting =
    type === undefined ? names : parsed.messages.has(type) ? [type] : names.filter((name) => name.endsWith(`.${type}`));
  const [name] = fitting;
  if (name === undefined)
    throw new ProtoSchemaError(type === undefined ? 'the schema has no message' : `the schema has no message ${type}`);
  if (fitting.length > 1)
    throw new ProtoSchemaError(`the schema has several messages: name one of ${fitting.slice(0, namesMax).join(', ')}`);
  const known = parse(wellKnownTypesSchema);
  for (const [type, fields] of known.messages) if (!parsed.messages.has(type)) parsed.messages.set(type, fields);
  for (const [type, values] of known.enums) if (!parsed.enums.has(type)) parsed.enums.set(type, values);
  return (value) => new Decoder(parsed, new ProtoReader(value)).message(name, value.length);
}

type Json = Record<string, unknown>;

class Decoder {
  readonly #schema: Schema;
  readonly #reader: ProtoReader;

  constructor(schema: Schema, reader: ProtoReader) {
    this.#schema = schema;
    this.#reader = reader;
  }

  message(type: string, end: number): unknown {
    const reader = this.#reader;
    reader.enter();
    const fields = this.#schema.messages.get(type);
    const out = Object.create(null) as Json;
    while (reader.pos < end) {
      const tag = reader.varint32();
      const field = fields?.get(tag >>> 3);
      if (field === undefined) reader.skip(tag);
      else this.#field(type, field, tag & 7, out);
    }
    reader.leave(reader.pos, end);
    return wellKnownTypeToJson(type, out);
  }

  #field(scope: string, { name, type, repeated, mapKey }: Field, wire: number, out: Json): void {
    const reader = this.#reader;
    if (mapKey !== undefined) {
      const end = reader.messageEnd();
      let [key, value]: [unknown, unknown] = ['', null];
      while (reader.pos < end) {
        const tag = reader.varint32();
        if (tag >>> 3 === 1) key = this.#value(scope, mapKey, tag & 7);
        else if (tag >>> 3 === 2) value = this.#value(scope, type, tag & 7);
        else reader.skip(tag);
      }
      const map = (out[name] ??= Object.create(null)) as Json;
      map[String(key)] = value;
      return;
    }
    if (!repeated) {
      out[name] = this.#value(scope, type, wire);
      return;
    }
    const list = (out[name] ??= []) as unknown[];
    const packed =
      wire === 2 &&
      (type === 'string' || type === 'bytes' ? false : scalars.has(type) || this.#enumName(scope, type) !== undefined);
    if (!packed) {
      list.push(this.#value(scope, type, wire));
      return;
    }
    const end = reader.messageEnd();
    const each = /^s?fixed32$|^float$/.test(type) ? 5 : /^s?fixed64$|^double$/.test(type) ? 1 : 0;
    while (reader.pos < end) list.push(this.#value(scope, type, each));
  }

  /** Resolves a type name: the innermost surrounding scope wins. */
  #nameIn(names: ReadonlyMap<string, unknown>, scope: string, type: string): string | undefined {
    if (type.startsWith('.')) return names.has(type.slice(1)) ? type.slice(1) : undefined;
    for (let around = scope; ; around = around.slice(0, Math.max(0, around.lastIndexOf('.')))) {
      const name = around === '' ? type : `${around}.${type}`;
      if (names.has(name)) return name;
      if (around === '') return undefined;
    }
  }

  #messageName(scope: string, type: string): string | undefined {
    return scalars.has(type) ? undefined : this.#nameIn(this.#schema.messages, scope, type);
  }

  #enumName(scope: string, type: string): string | undefined {
    return this.#nameIn(this.#schema.enums, scope, type);
  }

  /**
   * Reads a field whose type is unknown because the schema imports it from another file. Length-delimited data is
   * returned as base64, a varint as a number.
   */
  #unknownValue(wire: number): unknown {
    const reader = this.#reader;
    if (wire === 2) return asBuffer(reader.bytes()).toString('base64');
    if (wire === 0) return narrowBigint(reader.bigInt64());
    throw new ProtoDecodeError('the value does not match the protobuf message type');
  }

  #value(scope: string, type: string, wire: number): unknown {
    const reader = this.#reader;
    const name = this.#messageName(scope, type);
    const values = name === undefined && !scalars.has(type) ? this.#enumName(scope, type) : undefined;
    if (name === undefined && values === undefined && !scalars.has(type)) return this.#unknownValue(wire);
    const expected = /^s?fixed32$|^float$/.test(type) ? 5 : /^s?fixed64$|^double$/.test(type) ? 1 : 0;
    const long = name !== undefined || type === 'string' || type === 'bytes';
    if (wire !== (long ? 2 : expected))
      throw new ProtoDecodeError('the value does not match the protobuf message type');
    if (name !== undefined) return this.message(name, reader.messageEnd());
    switch (type) {
      case 'string':
        return reader.string();
      case 'bytes':
        return asBuffer(reader.bytes()).toString('base64');
      case 'bool':
        return reader.bool();
      case 'int32':
        return reader.int32();
      case 'uint32':
        return reader.varint32();
      case 'sint32':
      case 'sint64': {
        const n = reader.bigUint64();
        return narrowBigint((n >> 1n) ^ -(n & 1n));
      }
      case 'int64':
        return narrowBigint(reader.bigInt64());
      case 'uint64':
        return narrowBigint(reader.bigUint64());
      case 'fixed32':
        return reader.fixed32();
      case 'sfixed32':
        return reader.fixed32() | 0;
      case 'fixed64':
        return narrowBigint(reader.fixed64());
      case 'sfixed64':
        return narrowBigint(BigInt.asIntN(64, reader.fixed64()));
      case 'float':
      case 'double': {
        const view = new DataView(new ArrayBuffer(8));
        if (type === 'float') view.setUint32(0, reader.fixed32());
        else view.setBigUint64(0, reader.fixed64());
        return type === 'float' ? view.getFloat32(0) : view.getFloat64(0);
      }
    }
    const number = reader.int32();
    return this.#schema.enums.get(values ?? '')?.get(number) ?? number;
  }
}

/** Converts to a number, unless that would lose digits. */
function narrowBigint(value: bigint): number | bigint {
  const number = Number(value);
  return Number.isSafeInteger(number) ? number : value;
}
