/**
 * Finds the pairs in a JSON or YAML text, in all common formats: `export`, maps, output of etcdctl
 * and Consul, ConfigMaps.
 */
import { isUtf8 } from 'node:buffer';
import { editDistance } from '../../base/edit-distance.ts';
import type { CommandError } from '../process/exit.ts';
import { excerpt, invalidInput } from './input-text.ts';
import { base64Bytes, type Entry, entryOf, hasHalfCharacter, pairFields, textPair } from './records.ts';
import { type Field, Fields, isList, type Tree } from './tree.ts';

export interface Located {
  readonly entry: Entry;
  readonly line: number;
}

const at = (line: number, entry: Entry): Located => ({ line, entry });

/** A pair from a map like `{"config/a": "1"}`. @throws CommandError for a nested map */
function mapPair({ name, value, line }: Field, file: string): Located {
  const where = `${file}:${line}`;
  if (name === '') throw invalidInput(`${where}: no key`);
  if (value === null) throw invalidInput(`${where}: the value of ${excerpt(name)} is null: write "" for an empty one`);
  if (typeof value !== 'string' && !(value instanceof Uint8Array))
    throw invalidInput(
      `${where}: the value of ${excerpt(name)} is no text: in a map each key stands with its whole name and has one value`,
    );
  if (hasHalfCharacter(name) || (typeof value === 'string' && hasHalfCharacter(value)))
    throw invalidInput(`${where}: a \\u escape is half a character: write such bytes as key_base64 or value_base64 of a pair`);
  return at(line, textPair(name, value));
}

/**
 * Whether a name is almost that of a pair's field: a pair with a misspelt field must not be taken
 * for a map of keys.
 */
const isMisspelt = (name: string): boolean => {
  const small = name.toLowerCase();
  const isNear = (word: string, edits: number): boolean => small.length <= word.length + edits && editDistance(small, word) <= edits;
  return pairFields.has(small) || isNear('key', 1) || isNear('value', 2) || small.endsWith('base64');
};

/**
 * Whether an object is a single pair rather than a map of keys. A map may contain keys with the
 * names of a pair's fields, such as `version`, or one of `key` and `value`.
 * @param alone  the file contains nothing else; among others, an object with such a field is always
 * a pair
 * @throws CommandError when both are possible
 */
function isPair(o: Fields, file: string, alone: boolean): boolean {
  const { names, line } = o;
  const own = names.filter((name) => /^(key|value)(_base64)?$/i.test(name));
  // In an export, `version` always comes with a revision. Alone, it is a key.
  const others = names.filter((name) => !pairFields.has(name) || (name === 'version' && !o.has('mod_revision')));
  if (own.length === 0) return false;
  if (!alone || others.length === 0 || others.some((name) => name !== 'version' && isMisspelt(name))) return true;
  const [other = ''] = others;
  if (own.length === 1 || others.length > 1) return false;
  throw invalidInput(
    `${file}:${line}: one pair with the unknown field ${excerpt(other)}, or ${names.length} keys? Leave the field out of a pair; write keys of these names as a list: [{"key": ${excerpt(other)}, "value": "…"}, …]`,
  );
}

/**
 * The pairs in the output of `etcdctl get -w json`; undefined for anything else.
 * @throws CommandError
 */
function etcdctlPairs(o: Fields, file: string): Located[] | undefined {
  const kvs = o.get('kvs');
  if (!o.has('header') || !(isList(kvs) || (kvs === undefined && o.names.every((name) => /^(header|count|more)$/.test(name)))))
    return undefined;
  // Refuse incomplete output: `apply --prune` would delete the missing keys.
  if (o.get('more') === 'true')
    throw invalidInput(
      `${file}:${o.line}: this dump has only the first keys: print it without --limit, or remove "more":true to take these alone`,
    );
  const found = (kvs ?? []).filter((kv) => kv instanceof Fields);
  if (found.length < (kvs ?? []).length) throw invalidInput(`${file}:${o.line}: an item of kvs is not a key-value pair`);
  if (found.length > 0 && !found.some((kv) => kv.has('value')))
    throw invalidInput(`${file}:${o.line}: there are no values: this is what \`get --keys-only\` prints`);
  const refused = (line: number): CommandError =>
    invalidInput(`${file}:${line}: keys and values are awaited in base64, as \`get -w json\` prints them without --utf8: use \`export\``);
  const pairs = found.map((kv) => {
    const key = paddedBytes(kv.get('key'));
    // Empty values are omitted in this format.
    const value = paddedBytes(kv.get('value') ?? '');
    if (key === undefined || value === undefined) throw refused(kv.line);
    const lease = kv.get('lease') ?? '0';
    if (typeof lease !== 'string' || !/^(-?\d{1,20}|0x[0-9a-f]{1,16})$/i.test(lease))
      throw invalidInput(`${file}:${kv.line}: lease is not an integer; some JSON tools round large numbers`);
    if (key.length === 0) throw invalidInput(`${file}:${kv.line}: no key`);
    return at(kv.line, { key, value, lease: BigInt(lease), ttlSeconds: undefined });
  });
  // Texts like `app/port` and `8080` are valid base64, too, but the decoded bytes are not text.
  const [first] = pairs;
  if (first !== undefined && !pairs.some(({ entry }) => isUtf8(entry.key))) throw refused(first.line);
  return pairs;
}

const paddedBytes = (text: Tree | undefined): Uint8Array | undefined =>
  typeof text === 'string' && text.length % 4 === 0 ? base64Bytes(text) : undefined;

/**
 * A pair from `consul kv export` or Consul's HTTP API; undefined for anything else. Its flags are
 * ignored, since etcd has none.
 */
function consulPair(o: Fields, file: string): Located | undefined {
  const [key, value] = o.has('Flags') ? [o.get('Key'), o.get('Value')] : o.has('flags') ? [o.get('key'), o.get('value')] : [];
  if (typeof key !== 'string') return undefined;
  const bytes = base64Bytes(value ?? '');
  if (key === '' || bytes === undefined) throw invalidInput(`${file}:${o.line}: no key, or a value that is no base64`);
  return at(o.line, textPair(key, bytes));
}

/**
 * The data of a ConfigMap, a Secret, or a list of them; undefined for anything else.
 * @throws CommandError
 */
function kubernetesPairs(o: Fields, file: string): Located[] | undefined {
  const [kind, items] = [o.get('kind'), o.get('items')];
  if (typeof kind !== 'string' || !o.has('apiVersion') || !(o.has('metadata') || o.has('data') || isList(items))) return undefined;
  if (!isList(items)) return objectData(o, kind, file);
  return items.flatMap((item) => {
    if (!(item instanceof Fields)) throw invalidInput(`${file}:${o.line}: an item of this ${kind} is not an object`);
    // In a list from the API, such as a ConfigMapList, the items do not name their kind.
    return kubernetesPairs(item, file) ?? objectData(item, String(item.get('kind') ?? (kind.replace(/List$/, '') || kind)), file);
  });
}

/** The data of a ConfigMap or a Secret. @throws CommandError */
function objectData(o: Fields, kind: string, file: string): Located[] {
  const where = `${file}:${o.line}`;
  if (kind !== 'ConfigMap' && kind !== 'Secret')
    throw invalidInput(`${where}: a ${kind} has no keys and values; a ConfigMap or a Secret has`);
  if (o.has('sops')) throw invalidInput(`${where}: the values are encrypted by sops: decrypt the file first`);
  const fieldsOf = (name: string): Field[] => {
    const fields = o.get(name) ?? null;
    if (fields === null) return [];
    if (!(fields instanceof Fields)) throw invalidInput(`${where}: ${name} is no map`);
    return fields.all;
  };
  const isSecret = kind === 'Secret';
  const coded = fieldsOf(isSecret ? 'data' : 'binaryData').map(({ name, value, line }) => {
    const bytes = base64Bytes(value ?? '');
    if (bytes === undefined) throw invalidInput(`${file}:${line}: ${excerpt(name)} is no base64`);
    return at(line, textPair(name, bytes));
  });
  return [...coded, ...fieldsOf(isSecret ? 'stringData' : 'data').map((field) => mapPair(field, file))];
}

function pair(tree: Tree, file: string, line: number): Located {
  if (!(tree instanceof Fields)) throw invalidInput(`${file}:${line}: not a pair of key and value`);
  return consulPair(tree, file) ?? at(tree.line, entryOf(tree, `${file}:${tree.line}`));
}

/**
 * All pairs of a text, in order.
 * @param alone  the file contains nothing else
 * @throws CommandError
 */
export function pairsIn(tree: Tree, file: string, { alone, line = 1 }: { readonly alone: boolean; readonly line?: number }): Located[] {
  if (isList(tree))
    return tree.flatMap((item) => (item instanceof Fields ? kubernetesPairs(item, file) : undefined) ?? pair(item, file, line));
  if (!(tree instanceof Fields))
    throw invalidInput(`${file}:${line}: expected a list of key-value pairs, a map, NAME=value lines or CSV with the titles key,value`);
  const keys = tree.get('keys');
  if (isList(keys)) return keys.map((item) => pair(item, file, line));
  const known = etcdctlPairs(tree, file) ?? kubernetesPairs(tree, file);
  if (known !== undefined) return known;
  return isPair(tree, file, alone) ? [pair(tree, file, line)] : tree.all.map((field) => mapPair(field, file));
}
