/**
 * Converts stored values to text that a person can edit, and edited text back to the value's
 * original format.
 */
import { equalBytes, utf8Bytes, utf8Text } from '../base/bytes.ts';
import { compactJson, indentedJson, spacedJson } from './json-layout.ts';
import { validateJson, parseJsonTree } from './json-text.ts';
import { stripAddedFinalNewline } from './line-end.ts';
import { encodeMsgpack } from './msgpack.ts';
import type { DecodedValue } from './values.ts';
import { parseYaml } from './yaml-text.ts';

export interface EditableValue {
  readonly text: string;
  /** The file name extension for this text. */
  readonly ending: string;
  /** Why the value cannot be edited; absent when it can. */
  readonly readOnly?: string;
  /** Converts the edited text back to bytes. @throws ProtoDecodeError */
  encode(text: string): Uint8Array;
}

/** Why values of some formats cannot be edited. */
const readOnly = {
  kubernetes: "change a Kubernetes object with 'kubectl edit'",
  proto: 'protobuf can be read here, not written',
  cbor: 'CBOR can be read here, not written',
  encrypted: "the value is encrypted: change it with 'kubectl edit'",
} as const;

/**
 * @param decoded  undefined if the value is missing, empty or invalid
 * @param requested  the format that the user has named, which a new or repaired value must have
 * @returns undefined if the bytes are edited as they are
 */
export function toEditableValue(
  value: Uint8Array,
  decoded: DecodedValue | undefined,
  requested = 'auto',
): EditableValue | undefined {
  if (decoded === undefined) {
    if (requested !== 'json' && requested !== 'yaml') return undefined;
    return verbatimEditable(utf8Text(value), `.${requested}`, requested === 'json' ? validateJson : parseYaml);
  }
  switch (decoded.form) {
    case 'json':
      return jsonEditable(utf8Text(value));
    case 'yaml':
      return verbatimEditable(utf8Text(value), '.yaml', parseYaml);
    case 'text':
      return verbatimEditable(utf8Text(value), '', () => undefined);
    case 'msgpack': {
      const text = `${indentedJson(decoded.json())}\n`;
      const encode = (changed: string): Uint8Array => encodeMsgpack(parseJsonTree(changed));
      const exact = { text, ending: '.json', encode };
      return equalBytes(encode(text), value)
        ? exact
        : { ...exact, readOnly: 'this MessagePack value cannot be represented as JSON' };
    }
    default:
      return { text: `${decoded.text()}\n`, ending: '.yaml', readOnly: readOnly[decoded.form], encode: () => value };
  }
}

function verbatimEditable(text: string, ending: string, check: (text: string) => unknown): EditableValue {
  const encode = (changed: string): Uint8Array => {
    check(changed);
    return stripAddedFinalNewline(utf8Bytes(text), utf8Bytes(changed));
  };
  return { text, ending, encode };
}

/** Shows one-line JSON with one item per line, and stores it as one line again. */
function jsonEditable(text: string): EditableValue {
  const [, line = '', end = ''] = /^([\s\S]*?)(\n?)$/.exec(text) ?? [];
  const write = [compactJson, spacedJson].find((style) => style(line) === line);
  if (write === undefined) return verbatimEditable(text, '.json', validateJson);
  const encode = (changed: string): Uint8Array => {
    validateJson(changed);
    return utf8Bytes(write(changed) + end);
  };
  return { text: `${indentedJson(line)}\n`, ending: '.json', encode };
}
