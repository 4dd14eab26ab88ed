/**
 * Decodes objects as Kubernetes stores them: the four bytes `k8s\0`, an envelope with `apiVersion`
 * and `kind`, and in it the object as protobuf. The field names are in `kubernetes-schema.json`,
 * made by `scripts/generate/kubernetes-schema.mjs`.
 */
import { ProtoDecodeError, ProtoReader } from '../api/proto-io.ts';
import { asBuffer, utf8Text } from '../base/bytes.ts';
import { formatDuration } from '../base/duration.ts';
import { CollectionLimit } from './size-limits.ts';
import { parseJsonTree } from './json-text.ts';
import schemaData from './kubernetes-schema.json' with { type: 'json' };

/**
 * A protobuf field in the schema. `kind` is its type: a letter for a scalar, a word for a type with a special JSON
 * form, or the index of a message. `flags` may contain:
 * - `r`: repeated
 * - `m`: a map
 * - `l`: inlined, so that its fields belong to the surrounding object
 * - `e`: omitted when empty
 * - `v`: the message is a union, and is shown as the value of its last field that is set
 */
type Field = readonly [number: number, name: string, kind: string | number, flags?: string];

interface Schema {
  readonly kinds: Readonly<Record<string, number>>;
  readonly messages: readonly (readonly Field[])[];
}
const schema = schemaData as unknown as Schema;

const magicPrefix = Buffer.from('k8s\0', 'latin1');

export function isKubernetesProtobuf(value: Uint8Array): boolean {
  return value.length >= magicPrefix.length && magicPrefix.equals(value.subarray(0, magicPrefix.length));
}

/** The information in the prefix of a value that an API server has encrypted at rest. */
export interface KubernetesEncryptionInfo {
  readonly provider: string;
  /** The name of the key, or of the KMS plugin. */
  readonly key: string;
  /** The size of the encrypted data. */
  readonly bytes: number;
}

/** Longest prefix of an encrypted value that is recognised, in bytes. */
const encryptionPrefixMax = 512;

/** Parses the prefix `k8s:enc:PROVIDER:VERSION:KEY:`; undefined for other values. */
export function parseKubernetesEncryption(value: Uint8Array): KubernetesEncryptionInfo | undefined {
  const head = asBuffer(value).toString('latin1', 0, encryptionPrefixMax);
  const [prefix, provider = '', version = '', key = ''] = /^k8s:enc:(\w+):(v\d+):([ -9;-~]*):/.exec(head) ?? [];
  if (prefix === undefined) return undefined;
  return { provider: provider === 'kms' ? `kms ${version}` : provider, key, bytes: value.length - prefix.length };
}

type Json = Record<string, unknown>;

/** Reads one object, and notes the fields that the schema lacks. */
class ObjectReader extends ProtoReader {
  unknownFields: Set<string> | undefined;
  readonly limit = new CollectionLimit();
}

/**
 * The object as the Kubernetes API returns it in JSON.
 * @param unknownFields  gets an entry such as `2 of resourceClaims` for each field that the schema lacks
 * @throws ProtoDecodeError if the value is not such an object, or of an unknown kind
 */
export function decodeKubernetes(value: Uint8Array, unknownFields?: Set<string>): Json {
  if (!isKubernetesProtobuf(value)) throw new ProtoDecodeError('not a Kubernetes object: the magic bytes are missing');
  const envelope = new ProtoReader(value.subarray(magicPrefix.length));
  let apiVersion = '';
  let kind = '';
  let raw: Uint8Array = new Uint8Array(0);
  while (envelope.pos < envelope.buf.length) {
    const tag = envelope.varint32();
    if (tag === 0x0a) {
      const end = envelope.messageEnd();
      while (envelope.pos < end) {
        const inner = envelope.varint32();
        if (inner === 0x0a) apiVersion = envelope.string();
        else if (inner === 0x12) kind = envelope.string();
        else envelope.skip(inner);
      }
    } else if (tag === 0x12) raw = envelope.bytes();
    else envelope.skip(tag);
  }
  const position = Object.hasOwn(schema.kinds, `${apiVersion}/${kind}`)
    ? schema.kinds[`${apiVersion}/${kind}`]
    : undefined;
  if (position === undefined) throw new ProtoDecodeError(`${apiVersion} ${kind} is not known here`);
  const reader = new ObjectReader(raw);
  reader.unknownFields = unknownFields;
  return { apiVersion, kind, ...readMessage(position, reader, raw.length, kind) };
}

/** @param owner  the name of the field that holds the message, or the object's kind */
function readMessage(position: number, reader: ObjectReader, end: number, owner: string): Json {
  reader.enter();
  const fields = schema.messages[position] ?? [];
  const out = reader.limit.admit<Json>({});
  while (reader.pos < end) {
    const tag = reader.varint32();
    const field = fields.find(([number]) => number === tag >>> 3);
    if (field === undefined) {
      reader.skip(tag);
      reader.unknownFields?.add(`${tag >>> 3} of ${owner}`);
      continue;
    }
    const [, name, kind, flags = ''] = field;
    if (flags.includes('m')) {
      const [key, value] = mapEntry(kind, reader, name);
      own(out, name, Object.create(null) as Json)[key] = value;
      continue;
    }
    const value = readValue(kind, reader, name || owner);
    if (flags.includes('l')) Object.assign(out, value);
    else if (flags.includes('r')) (out[name] = (out[name] as unknown[] | undefined) ?? []).push(value);
    else if (!flags.includes('e') || !isEmpty(value)) out[name] = value;
  }
  reader.leave(reader.pos, end);
  return out;
}

function own(out: Json, name: string, fresh: Json): Json {
  if (out[name] === undefined) out[name] = fresh;
  return out[name] as Json;
}

function isEmpty(value: unknown): boolean {
  return value === '' || value === 0 || value === false || value === null;
}

function mapEntry(kind: string | number, reader: ObjectReader, owner: string): readonly [string, unknown] {
  const end = reader.messageEnd();
  let key = '';
  let value: unknown = typeof kind === 'number' ? {} : '';
  while (reader.pos < end) {
    const tag = reader.varint32();
    if (tag >>> 3 === 1) key = reader.string();
    else if (tag >>> 3 === 2) value = readValue(kind, reader, owner);
    else reader.skip(tag);
  }
  return [key, value];
}

/** Reads an int64 as a number, or as a `bigint` if a number would lose digits. */
function integer(reader: ProtoReader): number | bigint {
  const value = reader.bigInt64();
  const number = Number(value);
  return Number.isSafeInteger(number) ? number : value;
}

function readValue(kind: string | number, reader: ObjectReader, owner: string): unknown {
  if (typeof kind === 'number') {
    const fields = readMessage(kind, reader, reader.messageEnd(), owner);
    const isUnion = schema.messages[kind]?.[0]?.[3]?.includes('v') === true;
    return isUnion ? (Object.values(fields).at(-1) ?? null) : fields;
  }
  switch (kind) {
    case 's':
      return reader.string();
    case 'b':
      return asBuffer(reader.bytes()).toString('base64');
    case 'o':
      return reader.bool();
    case 'i':
      return integer(reader);
    case 'u':
      return reader.uint64();
    case 'd':
      return float64(reader.fixed64());
    case 'f':
      return float32(reader.fixed32());
  }
  const parts = readFields(reader.bytes());
  const number = (field: number): number => Number(parts.find((p) => p.field === field)?.value ?? 0);
  const texts = parts.flatMap((p) => (p.value instanceof Uint8Array ? [p.value] : []));
  const text = texts[0] === undefined ? '' : utf8Text(texts[0]);
  switch (kind) {
    case 'time':
    case 'micro-time':
      return parts.length === 0 ? null : formatTimestamp(number(1), kind === 'time' ? undefined : number(2));
    case 'duration':
      return formatDuration(number(1) / 1e6);
    case 'quantity':
      return text;
    case 'int-or-string':
      return number(1) === 0 ? number(2) : text;
    case 'list':
      return texts.map((b) => utf8Text(b));
    case 'raw':
      return rawJson(text);
    default:
      throw new ProtoDecodeError(`the schema has a field of kind ${kind}`);
  }
}

/** The fields of a small message, with their numbers. */
function readFields(body: Uint8Array): { readonly field: number; readonly value: bigint | Uint8Array }[] {
  const reader = new ProtoReader(body);
  const parts: { readonly field: number; readonly value: bigint | Uint8Array }[] = [];
  while (reader.pos < body.length) {
    const tag = reader.varint32();
    if ((tag & 7) === 0) parts.push({ field: tag >>> 3, value: reader.bigInt64() });
    else if ((tag & 7) === 2) parts.push({ field: tag >>> 3, value: reader.bytes() });
    else reader.skip(tag);
  }
  return parts;
}

function formatTimestamp(seconds: number, nanos: number | undefined): string {
  const at = new Date(seconds * 1000);
  if (Number.isNaN(at.getTime())) throw new ProtoDecodeError('a time is out of range');
  const whole = at.toISOString().slice(0, -5);
  return nanos === undefined ? `${whole}Z` : `${whole}.${String(Math.floor(nanos / 1000)).padStart(6, '0')}Z`;
}

/** Parses JSON that is embedded in a Kubernetes object. Returns the text unchanged if it is not valid JSON. */
function rawJson(text: string): unknown {
  try {
    // `JSON.parse` would round long integers.
    return /\d{16}/.test(text) ? parseJsonTree(text) : JSON.parse(text);
  } catch {
    return text;
  }
}

function float64(bits: bigint): number {
  const view = new DataView(new ArrayBuffer(8));
  view.setBigUint64(0, bits);
  return view.getFloat64(0);
}

function float32(bits: number): number {
  const view = new DataView(new ArrayBuffer(4));
  view.setUint32(0, bits);
  return view.getFloat32(0);
}
