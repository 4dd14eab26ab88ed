/** Recognises and decodes the formats in which programs store values. */
import { isUtf8 } from 'node:buffer';
import { ProtoDecodeError } from '../api/proto-io.ts';
import { utf8Text } from '../base/bytes.ts';
import { decodeCbor, isCbor } from './cbor.ts';
import { decodedCharsMax, tooLargeToDecodeError } from './size-limits.ts';
import {
  skipJsonWhitespace,
  isJsonCloseBracket,
  compactJson,
  indentedJson,
  isJsonOpenBracket,
  jsonTokenEnd,
} from './json-layout.ts';
import { validateJson, stringifyDecodedJson } from './json-text.ts';
import { jsonToYaml } from './json-yaml.ts';
import {
  decodeKubernetes,
  type KubernetesEncryptionInfo,
  isKubernetesProtobuf,
  parseKubernetesEncryption,
} from './kubernetes.ts';
import { decompressKubernetes, isKubernetesCompressed } from './kubernetes-compression.ts';
import { decodeMsgpack } from './msgpack.ts';
import { createProtoDecoder } from './proto.ts';
import { templateMarks } from './template-marks.ts';
import { fingerprintYaml, parseYaml } from './yaml-text.ts';
import type { ProtoImportReader } from './proto-schema.ts';

export { ProtoSchemaError } from './proto-schema.ts';

export const valueFormats = ['auto', 'kubernetes', 'json', 'yaml', 'msgpack', 'cbor', 'proto', 'text'] as const;
export type ValueFormat = (typeof valueFormats)[number];

export function isValueFormat(name: string): name is ValueFormat {
  return (valueFormats as readonly string[]).includes(name);
}

export interface DecodedValue {
  readonly form: Exclude<ValueFormat, 'auto'> | 'encrypted';
  /** One line of JSON, with all digits of its numbers and its fields in order. */
  json(): string;
  /** The value in human-readable form. A text value is unchanged; a decoded binary value lacks its final newline. */
  text(): string;
  /** Equal for two values that differ only in layout. Absent if `json` tells that. */
  fingerprint?(): string;
  /** For protobuf: `json`, with the defaults of omitted fields in `templateMarks`. */
  jsonWithDefaults?(): string;
  /** For a value that was guessed to be YAML: its content and its stored text, in `templateMarks`. */
  jsonWithText?(): string;
  /** The protobuf fields that were skipped because the schema lacks them, such as `2 of Backend`. */
  readonly unknownFields?: ReadonlySet<string>;
}

/** @throws ProtoDecodeError if the value does not have this format */
export type ValueDecoder = (value: Uint8Array) => DecodedValue;

/** Returns undefined for a value that is to be shown unchanged. */
export interface DisplayDecoder {
  (value: Uint8Array): DecodedValue | undefined;
  /** What an empty value stands for: with protobuf, a message in which every field has its default. */
  readonly emptyMessage?: DecodedValue | undefined;
}

/** Where to find the `.proto` schema. */
export interface ProtoSchemaSource {
  readonly schema: string;
  readonly type?: string | undefined;
  readonly readImport?: ProtoImportReader;
}

/** @throws ProtoSchemaError if the schema cannot be used */
export function createValueDecoder(form: ValueFormat, proto?: ProtoSchemaSource): ValueDecoder {
  switch (form) {
    case 'auto':
      return autoDecode;
    case 'kubernetes':
      return (value) => decodeApiServerValue(value) ?? (value[0] === 0x7b ? json : kubernetes)(value);
    case 'cbor':
      return cbor;
    case 'json':
      return json;
    case 'yaml':
      return yaml;
    case 'msgpack':
      return allowFinalNewline((value) => structure(form, decodeMsgpack(value)));
    case 'text':
      return text;
    case 'proto': {
      const read = createProtoDecoder(proto?.schema ?? '', proto?.type, proto?.readImport);
      return allowFinalNewline((value) => {
        const unknownFields = new Set<string>();
        const jsonWithDefaults = (): string => stringifyDecodedJson(read(value, { marksDefaults: true }));
        return { ...structure(form, read(value, { unknownFields })), unknownFields, jsonWithDefaults };
      });
    }
  }
}

/**
 * Maximum nesting depth of a decoded value. The code that prints values is recursive, and some output formats add
 * further levels of nesting.
 */
const depthMax = 400;

/**
 * Returns a JSON text unchanged.
 * @throws ProtoDecodeError if it nests too deep to be printed, or indenting would add more than `charsMax`
 */
function checkDepth(json: string, charsMax = Infinity): string {
  let [depth, chars] = [0, 0];
  for (let at = skipJsonWhitespace(json, 0); at < json.length; at = skipJsonWhitespace(json, jsonTokenEnd(json, at))) {
    if (isJsonCloseBracket(json.charCodeAt(at))) depth--;
    else if (isJsonOpenBracket(json.charCodeAt(at)) && ++depth > depthMax)
      throw new ProtoDecodeError('the value is nested too deeply');
    if (',[{'.includes(json.charAt(at)) && (chars += 2 * depth) > charsMax) throw tooLargeToDecodeError();
  }
  return json;
}

function structure(form: DecodedValue['form'], content: unknown): DecodedValue {
  const line = checkDepth(stringifyDecodedJson(content, 'json', decodedCharsMax), decodedCharsMax);
  return { form, json: () => line, text: () => jsonToYaml(stringifyDecodedJson(content, 'yaml')).slice(0, -1) };
}

/**
 * Wraps a decoder so that it also accepts a value followed by a newline, which some programs append. The whole value is
 * tried first, since a final newline byte may be part of the data.
 */
function allowFinalNewline(decode: ValueDecoder): ValueDecoder {
  return (value) => {
    try {
      return decode(value);
    } catch (error) {
      if (!(error instanceof ProtoDecodeError) || value.at(-1) !== 10) throw error;
      try {
        return decode(value.subarray(0, -1));
      } catch {
        throw error;
      }
    }
  };
}

const kubernetes = allowFinalNewline((value) => {
  const unknownFields = new Set<string>();
  return { ...structure('kubernetes', decodeKubernetes(value, unknownFields)), unknownFields };
});

const compressed = allowFinalNewline((value) => {
  const object = decompressKubernetes(value);
  const decode = isKubernetesProtobuf(object) ? kubernetes : isCbor(object) ? cbor : json;
  // Also for JSON, which `edit` could not store compressed again.
  return { ...decode(object), form: 'kubernetes' };
});

const cbor = allowFinalNewline((value) => structure('cbor', decodeCbor(value)));

function encrypted(encryption: KubernetesEncryptionInfo): DecodedValue {
  const { provider, key, bytes } = encryption;
  return {
    form: 'encrypted',
    json: () => JSON.stringify({ encrypted: encryption }),
    text: () => `(encrypted by ${provider}, key ${key}, ${bytes} bytes)`,
  };
}

/**
 * Decodes the binary formats that a Kubernetes API server stores (protobuf, CBOR, compressed, encrypted), which are recognised by
 * their prefixes. Returns undefined for any other value.
 */
function decodeApiServerValue(value: Uint8Array): DecodedValue | undefined {
  if (isKubernetesProtobuf(value)) return kubernetes(value);
  if (isKubernetesCompressed(value)) return compressed(value);
  if (isCbor(value)) return cbor(value);
  const encryption = parseKubernetesEncryption(value);
  return encryption && encrypted(encryption);
}

function decodeUtf8(value: Uint8Array): string {
  if (!isUtf8(value)) throw new ProtoDecodeError('not text: it is not valid UTF-8');
  return utf8Text(value);
}

function text(value: Uint8Array): DecodedValue {
  const all = decodeUtf8(value);
  return { form: 'text', json: () => JSON.stringify(all), text: () => all };
}

function json(value: Uint8Array): DecodedValue {
  const all = decodeUtf8(value);
  validateJson(all);
  checkDepth(all);
  return { form: 'json', json: () => compactJson(all), text: () => indentedJson(all) };
}

function yaml(value: Uint8Array): DecodedValue {
  const all = decodeUtf8(value);
  const content = checkDepth(stringifyDecodedJson(parseYaml(all)));
  return { form: 'yaml', json: () => content, text: () => all, fingerprint: () => fingerprintYaml(all) };
}

function guessedYaml(value: Uint8Array): DecodedValue {
  const decoded = yaml(value);
  const jsonWithText = (): string =>
    `{"${templateMarks.guessedYaml}":[${JSON.stringify(decoded.text())},${decoded.json()}]}`;
  return { ...decoded, jsonWithText };
}

/** Larger values, in bytes, are not parsed just to recognise their format. */
const parsedMax = 1024 * 1024;

/** The result of the first decoder that accepts the value. */
function firstSuccessfulDecode(value: Uint8Array, decoders: readonly ValueDecoder[]): DecodedValue | undefined {
  for (const decode of decoders) {
    try {
      return decode(value);
    } catch (error) {
      if (!(error instanceof ProtoDecodeError)) throw error;
    }
  }
  return undefined;
}

/** Recognises a value by its first bytes. A single number or word counts as text. */
function autoDecode(value: Uint8Array): DecodedValue {
  const stored = decodeApiServerValue(value);
  if (stored !== undefined) return stored;
  if (!isUtf8(value) || value.includes(0)) {
    const content = firstSuccessfulDecode(
      value,
      value.length <= parsedMax ? [allowFinalNewline(decodeMsgpackMap)] : [],
    );
    if (content === undefined) throw new ProtoDecodeError('the value is neither text nor in a known format');
    return content;
  }
  const all = utf8Text(value);
  const decoders = /^\s*[[{]/.test(all)
    ? [json]
    : /^(---\s*$|[\w./-]+:(\s|$))/m.test(all) && all.trim().includes('\n')
      ? [guessedYaml]
      : [];
  return (value.length <= parsedMax ? firstSuccessfulDecode(value, decoders) : undefined) ?? text(value);
}

/** Almost any few bytes are valid MessagePack, so accept only a map whose keys are strings. */
function decodeMsgpackMap(value: Uint8Array): DecodedValue {
  const content = decodeMsgpack(value);
  if (!(content instanceof Map) || content.size === 0 || [...content.keys()].some((name) => typeof name !== 'string'))
    throw new ProtoDecodeError('no map');
  return structure('msgpack', content);
}
