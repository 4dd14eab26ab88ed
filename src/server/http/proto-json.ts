/**
 * The proto3 JSON mapping as in etcd's gateway. Output uses the schema's names; input also accepts
 * camelCase. Default values are omitted, 64-bit numbers are strings, bytes are base64, and enums
 * are names. Unknown fields and enum values in the input are ignored.
 */
import { enumValues, messageFields, type FieldRow } from '../../api/gen/schema.ts';
import { asBuffer } from '../../base/bytes.ts';
import { JsonError, formatJsonPosition, type JsonNode } from './json-reader.ts';

type Message = Record<string, unknown>;

interface MessageShape {
  readonly rows: readonly FieldRow[];
  /** Fields by their wire name and by their camelCase name. */
  readonly byName: ReadonlyMap<string, FieldRow>;
}
const shapes = new Map<string, MessageShape>();

const jsonName = (wireName: string): string => wireName.replace(/_+([a-zA-Z0-9])/g, (_, c: string) => c.toUpperCase());

function getMessageShape(typeName: string): MessageShape {
  let shape = shapes.get(typeName);
  if (shape === undefined) {
    const rows = messageFields[typeName] ?? [];
    const byName = new Map<string, FieldRow>();
    for (const row of rows) {
      byName.set(row[1], row);
      byName.set(jsonName(row[1]), row);
    }
    shapes.set(typeName, (shape = { rows, byName }));
  }
  return shape;
}

const enumNames = new Map<string, ReadonlyMap<number, string>>();

function findEnumName(typeName: string, value: number): string | undefined {
  let names = enumNames.get(typeName);
  if (names === undefined)
    enumNames.set(
      typeName,
      (names = new Map(Object.entries(enumValues[typeName] ?? {}).map(([name, n]) => [n, name]))),
    );
  return names.get(value);
}

// ---- output

/** A message as compact JSON. */
export function messageToJson(typeName: string, message: object): string {
  let out = '{';
  for (const row of getMessageShape(typeName).rows) {
    const text = fieldToJson(row, message);
    if (text !== undefined) out += `${out.length === 1 ? '' : ','}"${row[1]}":${text}`;
  }
  return `${out}}`;
}

/** The value of one field as compact JSON; undefined if the field is omitted. */
export function fieldToJson(row: FieldRow, message: object): string | undefined {
  const value = (message as Message)[row[2]];
  if (isOmitted(row, value)) return undefined;
  return row[5] === 1
    ? `[${(value as readonly unknown[]).map((v) => valueToJson(row, v)).join(',')}]`
    : valueToJson(row, value);
}

function isOmitted(row: FieldRow, value: unknown): boolean {
  if (value === undefined) return true;
  return row[5] === 1 ? (value as readonly unknown[]).length === 0 : row[6] === '' && isDefault(row, value);
}

function isDefault([, , , kind]: FieldRow, value: unknown): boolean {
  switch (kind) {
    case 'message':
      return false;
    case 'bytes':
    case 'string':
      return (value as { readonly length: number }).length === 0;
    case 'bool':
      return value === false;
    default:
      return value === 0 || value === 0n;
  }
}

function valueToJson([, , , kind, typeName]: FieldRow, value: unknown): string {
  switch (kind) {
    case 'message':
      return messageToJson(typeName, value as object);
    case 'bytes':
      return `"${asBuffer(value as Uint8Array).toString('base64')}"`;
    case 'string':
      return JSON.stringify(value);
    case 'bool':
    case 'int32':
    case 'uint32':
      return String(value as number);
    case 'enum': {
      const name = findEnumName(typeName, value as number);
      return name === undefined ? String(value as number) : `"${name}"`;
    }
    default:
      return `"${String(value as bigint)}"`;
  }
}

// ---- input

/** Reads one message. @throws JsonError with protobuf's messages, where these are stable */
export function messageFromJson(typeName: string, node: JsonNode, text: string): Message {
  if (node.kind !== 'object') throw unexpectedToken(node, text);
  const { byName } = getMessageShape(typeName);
  const out: Message = {};
  const seen = new Set<FieldRow>();
  const oneofs = new Set<string>();
  for (const { name, at, value } of node.entries) {
    const row = byName.get(name);
    if (row === undefined) continue;
    if (seen.has(row))
      throw new JsonError(`proto: ${formatJsonPosition(text, at)}: duplicate field ${JSON.stringify(name)}`, at);
    seen.add(row);
    // null means that the field is absent.
    if (value.kind === 'null') continue;
    const oneof = row[6];
    if (oneof !== '') {
      if (oneofs.has(oneof))
        throw new JsonError(
          `proto: ${formatJsonPosition(text, at)}: error parsing ${JSON.stringify(name)}, oneof ${typeName}.${oneof} is already set`,
          at,
        );
      oneofs.add(oneof);
    }
    if (row[5] === 1) {
      if (value.kind !== 'array') throw unexpectedToken(value, text);
      out[row[2]] = value.items.map((item) => valueFromJson(row, item, text)).filter((v) => v !== undefined);
    } else {
      const v = valueFromJson(row, value, text);
      if (v !== undefined) out[row[2]] = v;
    }
  }
  return out;
}

function sourceToken(node: JsonNode, text: string): string {
  switch (node.kind) {
    case 'array':
      return '[';
    case 'object':
      return '{';
    case 'string':
    case 'number':
      return node.raw;
    default:
      return text.slice(node.at, node.at + node.kind.length);
  }
}

function invalidValueError([, wireName, , kind]: FieldRow, node: JsonNode, text: string): JsonError {
  const type = kind === 'bigInt64' ? 'int64' : kind === 'bigUint64' ? 'uint64' : kind;
  return new JsonError(
    `proto: ${formatJsonPosition(text, node.at)}: invalid value for ${type} field ${jsonName(wireName)}: ${sourceToken(node, text)}`,
    node.at,
  );
}

function unexpectedToken(node: JsonNode, text: string): JsonError {
  return new JsonError(
    `proto: syntax error ${formatJsonPosition(text, node.at)}: unexpected token ${sourceToken(node, text)}`,
    node.at,
  );
}

/** Undefined for an enum name that the schema does not have. */
function valueFromJson(row: FieldRow, node: JsonNode, text: string): unknown {
  const [, , , kind, typeName] = row;
  if (node.kind === 'null')
    throw new JsonError(`proto: syntax error ${formatJsonPosition(text, node.at)}: unexpected token null`, node.at);
  switch (kind) {
    case 'message':
      return messageFromJson(typeName, node, text);
    case 'bool':
      if (node.kind === 'true' || node.kind === 'false') return node.kind === 'true';
      throw invalidValueError(row, node, text);
    case 'string':
      if (node.kind !== 'string') throw invalidValueError(row, node, text);
      return node.value;
    case 'bytes': {
      const bytes = node.kind === 'string' ? fromBase64(node.value) : undefined;
      if (bytes === undefined) throw invalidValueError(row, node, text);
      return bytes;
    }
    case 'enum': {
      if (node.kind === 'string') return enumValues[typeName]?.[node.value];
      const n = parseJsonInteger(node);
      if (node.kind !== 'number' || n === undefined || n < -(2n ** 31n) || n >= 2n ** 31n)
        throw invalidValueError(row, node, text);
      return Number(n);
    }
    default: {
      const n = parseJsonInteger(node);
      const [min, max] = ranges[kind];
      if (n === undefined || n < min || n > max) throw invalidValueError(row, node, text);
      if (kind === 'bigInt64' || kind === 'bigUint64') return n;
      // Clamped to the safe integer range, as in protobuf requests.
      return Math.max(-Number.MAX_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, Number(n)));
    }
  }
}

const ranges = {
  int32: [-(2n ** 31n), 2n ** 31n - 1n],
  uint32: [0n, 2n ** 32n - 1n],
  int64: [-(2n ** 63n), 2n ** 63n - 1n],
  bigInt64: [-(2n ** 63n), 2n ** 63n - 1n],
  uint64: [0n, 2n ** 64n - 1n],
  bigUint64: [0n, 2n ** 64n - 1n],
} as const;

const numberText = /^(-?)(0|[1-9][0-9]*)(?:\.([0-9]+))?(?:[eE]([+-]?[0-9]+))?$/;
/** More digits than any 64-bit number has. Larger exponents are not evaluated, since that would only waste time. */
const digitsMax = 40;

/**
 * Reads an integer from a number or a string. Fractions and exponents are accepted if the value is
 * an integer.
 */
function parseJsonInteger(node: JsonNode): bigint | undefined {
  const text = node.kind === 'number' ? node.raw : node.kind === 'string' ? node.value : '';
  const m = numberText.exec(text);
  if (m === null) return undefined;
  const [, sign = '', whole = '', fraction = '', exponentText = '0'] = m;
  const exponent = Number(exponentText);
  let digits = whole + fraction;
  const point = whole.length + exponent;
  if (/^0*$/.test(digits)) return 0n;
  if (point > digitsMax) return undefined;
  if (point < digits.length) {
    if (!/^0*$/.test(digits.slice(Math.max(point, 0)))) return undefined;
    digits = digits.slice(0, Math.max(point, 0));
  } else digits = digits.padEnd(point, '0');
  return BigInt(`${sign}${digits === '' ? '0' : digits}`);
}

/**
 * Decodes standard or URL-safe base64 as Go's protojson does. If the text's length, including line breaks, is a
 * multiple of four, padding is required; otherwise padding is an error. Line breaks are skipped when decoding.
 */
function fromBase64(text: string): Uint8Array | undefined {
  const bare = /[\r\n]/.test(text) ? text.replace(/[\r\n]/g, '') : text;
  const m = /^([A-Za-z0-9+/]*|[A-Za-z0-9_-]*)(={0,2})$/.exec(bare);
  if (m === null) return undefined;
  const [, digits = '', padding = ''] = m;
  const right = text.length % 4 === 0 ? bare.length % 4 === 0 : padding === '' && digits.length % 4 !== 1;
  return right ? Buffer.from(digits, 'base64') : undefined;
}
