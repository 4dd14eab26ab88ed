/** Recognises and decodes the formats in which programs store values. */
import { isUtf8 } from 'node:buffer';
import { DecodeError } from '../api/proto-io.ts';
import { utf8Text } from '../base/bytes.ts';
import { decodeCbor, isCbor } from './cbor.ts';
import { blankEnd, closes, compactJson, indentedJson, opens, tokenEnd } from './json-layout.ts';
import { checkJson, jsonOf } from './json-text.ts';
import { decodeKubernetes, type Encryption, isKubernetes, parseEncryption } from './kubernetes.ts';
import { decodeMsgpack } from './msgpack.ts';
import { protoDecoder } from './proto.ts';
import { parseYaml, yamlOf } from './yaml-text.ts';

export { ProtoError } from './proto.ts';

export const forms = ['auto', 'kubernetes', 'json', 'yaml', 'msgpack', 'cbor', 'proto', 'text'] as const;
export type Form = (typeof forms)[number];

export function isForm(name: string): name is Form {
  return (forms as readonly string[]).includes(name);
}

export interface Decoded {
  readonly form: Exclude<Form, 'auto'> | 'encrypted';
  /** One line of JSON, with all digits of its numbers and its fields in order. */
  json(): string;
  /** The value for people to read: text unchanged, decoded bytes without a final line end. */
  text(): string;
}

/** @throws DecodeError if the value does not have this format */
export type Decode = (value: Uint8Array) => Decoded;

/** Where to find the `.proto` schema. */
export interface ProtoSource {
  readonly schema: string;
  readonly type?: string | undefined;
}

/** @throws ProtoError if the schema cannot be used */
export function decoderOf(form: Form, proto?: ProtoSource): Decode {
  switch (form) {
    case 'auto':
      return recognised;
    case 'kubernetes':
      return (value) => storedByKubernetes(value) ?? (value[0] === 0x7b ? json : kubernetes)(value);
    case 'cbor':
      return cbor;
    case 'json':
      return json;
    case 'yaml':
      return yaml;
    case 'msgpack':
      return endedOrNot((value) => structure(form, decodeMsgpack(value)));
    case 'text':
      return text;
    case 'proto': {
      const read = protoDecoder(proto?.schema ?? '', proto?.type);
      return endedOrNot((value) => structure(form, read(value)));
    }
  }
}

/** Deepest nesting of a decoded value. The output formats recurse, and add levels of their own. */
const depthMax = 400;

/** Returns a JSON text unchanged. @throws DecodeError if it nests too deep to be printed */
function shallow(json: string): string {
  let depth = 0;
  for (let at = blankEnd(json, 0); at < json.length; at = blankEnd(json, tokenEnd(json, at))) {
    if (closes(json.charCodeAt(at))) depth--;
    else if (opens(json.charCodeAt(at)) && ++depth > depthMax) throw new DecodeError('the value nests too deep');
  }
  return json;
}

function structure(form: Decoded['form'], content: unknown): Decoded {
  const line = shallow(jsonOf(content));
  return { form, json: () => line, text: () => yamlOf(content).trimEnd() };
}

/**
 * Also accepts a value with a line end after it, which some programs print, and keeps that line
 * end.
 */
function endedOrNot(decode: Decode): Decode {
  return (value) => {
    try {
      return decode(value);
    } catch (error) {
      if (!(error instanceof DecodeError) || value.at(-1) !== 10) throw error;
      try {
        return decode(value.subarray(0, -1));
      } catch {
        throw error;
      }
    }
  };
}

const kubernetes = endedOrNot((value) => structure('kubernetes', decodeKubernetes(value)));

const cbor = endedOrNot((value) => structure('cbor', decodeCbor(value)));

function encrypted(encryption: Encryption): Decoded {
  const { provider, key, bytes } = encryption;
  return {
    form: 'encrypted',
    json: () => JSON.stringify({ encrypted: encryption }),
    text: () => `(encrypted by ${provider}, key ${key}, ${bytes} bytes)`,
  };
}

/** Decodes the binary formats of an API server, which all have a prefix; undefined without one. */
function storedByKubernetes(value: Uint8Array): Decoded | undefined {
  if (isKubernetes(value)) return kubernetes(value);
  if (isCbor(value)) return cbor(value);
  const encryption = parseEncryption(value);
  return encryption && encrypted(encryption);
}

function textOf(value: Uint8Array): string {
  if (!isUtf8(value)) throw new DecodeError('no text: it is no UTF-8');
  return utf8Text(value);
}

function text(value: Uint8Array): Decoded {
  const all = textOf(value);
  return { form: 'text', json: () => JSON.stringify(all), text: () => all };
}

function json(value: Uint8Array): Decoded {
  const all = textOf(value);
  checkJson(all);
  shallow(all);
  return { form: 'json', json: () => compactJson(all), text: () => indentedJson(all) };
}

function yaml(value: Uint8Array): Decoded {
  const all = textOf(value);
  const content = shallow(jsonOf(parseYaml(all)));
  return { form: 'yaml', json: () => content, text: () => all };
}

/** Larger values, in bytes, are not parsed just to recognise their format. */
const parsedMax = 1024 * 1024;

/** The result of the first decoder that accepts the value. */
function first(value: Uint8Array, decoders: readonly Decode[]): Decoded | undefined {
  for (const decode of decoders) {
    try {
      return decode(value);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
    }
  }
  return undefined;
}

/** Recognises a value by its first bytes. A single number or word counts as text. */
function recognised(value: Uint8Array): Decoded {
  const stored = storedByKubernetes(value);
  if (stored !== undefined) return stored;
  if (!isUtf8(value) || value.includes(0)) {
    const content = first(value, value.length <= parsedMax ? [endedOrNot(namedMsgpack)] : []);
    if (content === undefined) throw new DecodeError('it is neither text nor of another form that is known');
    return content;
  }
  const all = utf8Text(value);
  const decoders = /^\s*[[{]/.test(all) ? [json] : /^(---\s*$|[\w./-]+:(\s|$))/m.test(all) && all.trim().includes('\n') ? [yaml] : [];
  return (value.length <= parsedMax ? first(value, decoders) : undefined) ?? text(value);
}

/** Almost any few bytes are valid MessagePack, so accept only a map whose keys are strings. */
function namedMsgpack(value: Uint8Array): Decoded {
  const content = decodeMsgpack(value);
  if (!(content instanceof Map) || content.size === 0 || [...content.keys()].some((name) => typeof name !== 'string'))
    throw new DecodeError('no map');
  return structure('msgpack', content);
}
