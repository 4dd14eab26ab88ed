/**
 * Parses and writes JSON. All digits of numbers and the order of fields are kept, which JavaScript
 * objects would lose.
 */
import { ProtoDecodeError } from '../api/proto-io.ts';
import { tooLargeToDecodeError } from './size-limits.ts';
import { JsonReader, type JsonBuilder } from './json-reader.ts';

/** The content of a JSON text; integers beyond 2^53 are `bigint`. */
export type JsonTree = null | boolean | string | number | bigint | readonly JsonTree[] | ReadonlyMap<string, JsonTree>;

/** Deepest nesting that is accepted. */
const depthMax = 500;

const exactTreeBuilder: JsonBuilder<JsonTree, Map<string, JsonTree>> = {
  depthMax,
  string: (text) => text,
  literal(text) {
    const value = JSON.parse(text) as null | boolean | number;
    return typeof value === 'number' && !Number.isSafeInteger(value) && /^-?\d+$/.test(text) ? BigInt(text) : value;
  },
  list: (items) => items,
  object: () => new Map(),
  addField: (to, { name, value }) => void to.set(name, value),
  excerpt: (text) => JSON.stringify(text),
  syntaxError: (cause) => new ProtoDecodeError(`not valid JSON: ${cause}`),
  limitError: (cause) => new ProtoDecodeError(cause),
};

/** @throws ProtoDecodeError */
export function validateJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    // Strip control characters, which V8's error message may quote from the text.
    throw new ProtoDecodeError(`not valid JSON: ${(error as Error).message.replace(/\p{Cc}/gu, ' ')}`, {
      cause: error,
    });
  }
}

/**
 * Matches long numbers, which would lose digits, and names that a JavaScript object would reorder
 * or treat specially.
 */
const inexact = /\d{16}|"(?:\d+|__proto__)"\s*:|\\u/;

/** @throws ProtoDecodeError */
export function parseJsonTree(text: string): JsonTree {
  const content = validateJson(text);
  // Use the result of `JSON.parse` if it loses nothing, as for nearly all texts. It is many times faster than
  // `JsonReader`.
  if (!inexact.test(text)) return toJsonTree(content, 0);
  return new JsonReader(text, exactTreeBuilder).all()[0]?.tree ?? null;
}

function toJsonTree(content: unknown, depth: number): JsonTree {
  if (typeof content !== 'object' || content === null) return content as JsonTree;
  if (depth > depthMax) throw new ProtoDecodeError('the JSON is nested too deeply');
  if (Array.isArray(content)) return content.map((item) => toJsonTree(item, depth + 1));
  const map = new Map<string, JsonTree>();
  for (const [name, item] of Object.entries(content)) map.set(name, toJsonTree(item, depth + 1));
  return map;
}

/**
 * Writes decoded content as one line of JSON. Accepts objects, maps and integers of any size. NaN and the infinities
 * are written as strings.
 * @param dialect  `yaml` is for `jsonToYaml`: NaN, the infinities, and keys that are numbers or booleans keep their types
 * @param charsMax  for all names and scalars together
 * @throws ProtoDecodeError
 */
export function stringifyDecodedJson(content: unknown, dialect: 'json' | 'yaml' = 'json', charsMax = Infinity): string {
  const around: object[] = [];
  const within = (o: object, write: () => string): string => {
    if (around.length > depthMax) throw new ProtoDecodeError('the value is nested too deeply');
    if (around.includes(o)) throw new ProtoDecodeError('the value contains itself');
    around.push(o);
    const text = write();
    around.pop();
    return text;
  };
  let chars = 0;
  const count = (text: string): string => {
    if ((chars += text.length) > charsMax) throw tooLargeToDecodeError();
    return text;
  };
  const json = (v: unknown): string => {
    if (Array.isArray(v)) return within(v, () => `[${v.map(json).join(',')}]`);
    if (typeof v === 'object' && v !== null) {
      const fields = v instanceof Map ? [...(v as Map<unknown, unknown>)] : Object.entries(v);
      return within(v, () => `{${fields.map(([name, item]) => `${count(formatName(name))}:${json(item)}`).join(',')}}`);
    }
    if (typeof v === 'bigint') return String(v);
    if (typeof v === 'number' && !Number.isFinite(v))
      return dialect === 'json' ? `"${v}"` : Number.isNaN(v) ? '.nan' : v < 0 ? '-.inf' : '.inf';
    return Object.is(v, -0) ? '-0' : count(JSON.stringify(v) ?? 'null');
  };
  const formatName = (name: unknown): string => {
    if (typeof name === 'object' && name !== null) return JSON.stringify(json(name));
    return dialect === 'yaml' ? json(name) : JSON.stringify(String(name));
  };
  return json(content);
}
