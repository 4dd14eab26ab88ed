/**
 * Decodes an application's protobuf messages with its `.proto` file. The file is untrusted, since any user of the
 * console can supply it. So no code is generated from it, and its names are used as property names only in the decoded
 * result.
 */
import { ProtoDecodeError, ProtoReader } from '../api/proto-io.ts';
import { asBuffer } from '../base/bytes.ts';
import { CollectionLimit } from './size-limits.ts';
import { templateMarks } from './template-marks.ts';
import { wellKnownTypeToJson } from './proto-well-known.ts';
import {
  parseProtoSchema,
  ProtoSchemaError,
  withImports,
  type ProtoField,
  type ProtoImportReader,
  type ProtoSchema,
} from './proto-schema.ts';

/** Number of message names that an error lists. */
const namesMax = 20;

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

/** The full names of all message types in a schema. @throws ProtoSchemaError */
export function listProtoMessageTypes(schema: string): string[] {
  return [...parseProtoSchema(schema).messages.keys()];
}

/** @param type  the full name of a message. @throws ProtoSchemaError, ProtoDecodeError */
export function decodeProto(value: Uint8Array, schema: string, type: string): unknown {
  return createProtoDecoder(schema, type)(value);
}

export interface ProtoDecodeOptions {
  /** Adds the field `templateMarks.defaults` to messages. */
  readonly marksDefaults?: boolean;
  /** Gets an entry such as `2 of Backend` for each field that the schema lacks. */
  readonly unknownFields?: Set<string>;
}

/**
 * Makes a function that decodes values with one schema.
 * @param type  a message's full name, or an unambiguous ending of it; may be omitted when the
 * schema has one message
 * @throws ProtoSchemaError
 */
export function createProtoDecoder(
  schema: string,
  type?: string,
  readImport?: ProtoImportReader,
): (value: Uint8Array, options?: ProtoDecodeOptions) => unknown {
  const own = parseProtoSchema(schema);
  const parsed = withImports(own, readImport);
  const inOwnFile = findMessages(own, type);
  const fitting = inOwnFile.length > 0 || type === undefined ? inOwnFile : findMessages(parsed, type);
  const [name] = fitting;
  if (name === undefined)
    throw new ProtoSchemaError(type === undefined ? 'the schema has no message' : `the schema has no message ${type}`);
  if (fitting.length > 1)
    throw new ProtoSchemaError(`the schema has several messages: name one of ${fitting.slice(0, namesMax).join(', ')}`);
  return (value, options = {}) => new Decoder(parsed, new ProtoReader(value), options).message(name, value.length);
}

function findMessages({ messages }: ProtoSchema, type: string | undefined): string[] {
  if (type !== undefined && messages.has(type)) return [type];
  return [...messages.keys()].filter((name) => type === undefined || name.endsWith(`.${type}`));
}

type Json = Record<string, unknown>;

class Decoder {
  readonly #schema: ProtoSchema;
  readonly #reader: ProtoReader;
  readonly #limit = new CollectionLimit();
  readonly #options: ProtoDecodeOptions;

  constructor(schema: ProtoSchema, reader: ProtoReader, options: ProtoDecodeOptions) {
    this.#options = options;
    this.#schema = schema;
    this.#reader = reader;
  }

  message(type: string, end: number): unknown {
    const reader = this.#reader;
    reader.enter();
    const fields = this.#schema.messages.get(type);
    const out = this.#limit.admit(Object.create(null) as Json);
    while (reader.pos < end) {
      const tag = reader.varint32();
      const field = fields?.get(tag >>> 3);
      if (field === undefined) {
        reader.skip(tag);
        this.#options.unknownFields?.add(`${tag >>> 3} of ${type}`);
      } else this.#field(type, field, tag & 7, out);
    }
    reader.leave(reader.pos, end);
    return this.#finish(type, out);
  }

  #finish(type: string, message: Json): unknown {
    const content = wellKnownTypeToJson(type, message);
    if (content !== message || this.#options.marksDefaults !== true) return content;
    const defaults = new Map<string, unknown>();
    for (const field of this.#schema.messages.get(type)?.values() ?? []) {
      if (field.name in message || field.hasPresence) continue;
      if (field.mapKey !== undefined) defaults.set(field.name, {});
      else if (field.repeated) defaults.set(field.name, []);
      else if (
        scalars.has(field.type) ||
        (this.#messageName(type, field.type) === undefined && this.#enumName(type, field.type) !== undefined)
      )
        defaults.set(field.name, this.#defaultValue(type, field.type));
    }
    if (defaults.size > 0) message[templateMarks.defaults] = defaults;
    return message;
  }

  #field(scope: string, { name, type, repeated, mapKey }: ProtoField, wire: number, out: Json): void {
    const reader = this.#reader;
    if (mapKey !== undefined) {
      const end = reader.messageEnd();
      let key = this.#defaultValue(scope, mapKey);
      let value = this.#defaultValue(scope, type);
      while (reader.pos < end) {
        const tag = reader.varint32();
        if (tag >>> 3 === 1) key = this.#value(scope, mapKey, tag & 7);
        else if (tag >>> 3 === 2) value = this.#value(scope, type, tag & 7);
        else reader.skip(tag);
      }
      const map = (out[name] ??= this.#limit.admit(Object.create(null) as Json)) as Json;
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

  /** The value of a field, or of a map's key or value, that the encoder omitted. */
  #defaultValue(scope: string, type: string): unknown {
    if (type === 'string' || type === 'bytes') return '';
    if (scalars.has(type)) return type === 'bool' ? false : 0;
    const message = this.#messageName(scope, type);
    if (message !== undefined) return this.#finish(message, Object.create(null) as Json);
    return this.#schema.enums.get(this.#enumName(scope, type) ?? '')?.get(0) ?? null;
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
   * Reads a field whose type is unknown because its imported file is not available. Length-delimited data is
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
        return type === 'float' ? shortenFloat32(view.getFloat32(0)) : view.getFloat64(0);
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

/** The shortest decimal number that is the same 32-bit float, such as 0.1 for 0.10000000149011612. */
function shortenFloat32(value: number): number {
  for (let digits = 1; digits <= 9 && !Number.isSafeInteger(value); digits++) {
    const short = Number(value.toPrecision(digits));
    if (Math.fround(short) === value) return short;
  }
  return value;
}
