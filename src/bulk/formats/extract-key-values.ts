/**
 * Extracts the key-value pairs from JSON or YAML in all common formats: `export`, maps, output of etcdctl and Consul,
 * ConfigMaps.
 */
import { isUtf8 } from 'node:buffer';
import { editDistance } from '../../base/text/edit-distance.ts';
import { quoteExcerpt, invalidInputError } from './input-text.ts';
import {
  tryDecodeBase64,
  type FileKeyValue,
  parseKeyValueRecord,
  hasLoneSurrogate,
  keyValueFieldNames,
  keyValueFromStrings,
  exportHeaderFields,
  isDumpRecord,
  isExportHeader,
  tryDecodePaddedBase64,
} from './records.ts';
import { type DocumentField, DocumentMap, isDocumentList, type DocumentTree } from './document-tree.ts';
import type { OperationError } from '../../base/operation-error.ts';
import { mapReportingAll, InputErrors } from './input-errors.ts';
import { consulFields, etcdctlFields, kubernetesFields } from './known-fields.ts';

export interface KeyValueWithLine {
  readonly entry: FileKeyValue;
  readonly line: number;
}

const withLine = (line: number, entry: FileKeyValue): KeyValueWithLine => ({ line, entry });

/**
 * A key-value pair from a map like `{"config/a": "1"}`.
 * @throws OperationError for a nested map
 */
export function parseMapKeyValue({ name, value, line }: DocumentField, file: string): KeyValueWithLine {
  const where = `${file}:${line}`;
  if (name === '') throw invalidInputError(`${where}: no key`, 'missingKey');
  if (value === null)
    throw invalidInputError(
      `${where}: the value of ${quoteExcerpt(name)} is null: write "" for an empty one`,
      'nullValue',
    );
  if (typeof value !== 'string' && !(value instanceof Uint8Array))
    throw invalidInputError(
      `${where}: the value of ${quoteExcerpt(name)} is not a string: in a map, write each key with its full name and a single value`,
      'valueNotString',
    );
  if (hasLoneSurrogate(name) || (typeof value === 'string' && hasLoneSurrogate(value)))
    throw invalidInputError(
      `${where}: a \\u escape is an unpaired surrogate: write such bytes as key_base64 or value_base64 of a pair`,
      'unpairedSurrogate',
    );
  return withLine(line, keyValueFromStrings(name, value));
}

/** Whether a name looks like a misspelt record field. Such a record must not be mistaken for a map of keys. */
const isMisspelt = (name: string): boolean => {
  const small = name.toLowerCase();
  const isNear = (word: string, edits: number): boolean =>
    small.length <= word.length + edits && editDistance(small, word) <= edits;
  return (
    keyValueFieldNames.has(small) ||
    isNear('key', 1) ||
    /^(eky|kye)$/.test(small) ||
    isNear('value', 2) ||
    small.endsWith('base64')
  );
};

/**
 * Whether an object is a single record (`{"key": "a", "value": "1"}`) rather than a map from keys to values
 * (`{"a": "1"}`). This can be unclear, since a map may have keys named `key`, `value` or `version`.
 * @param alone  the object is the only one in the file. If false, any object with a `key` or `value` field is a record
 * @throws OperationError if both readings are possible
 */
function isKeyValueRecord(o: DocumentMap, file: string, alone: boolean): boolean {
  const { names, line } = o;
  const own = names.filter((name) => /^(key|value)(_base64)?$/i.test(name));
  // In an export record, `version` always comes with `mod_revision`. Without that field, `version` is an ordinary key.
  const others = names.filter(
    (name) => !keyValueFieldNames.has(name) || (name === 'version' && !o.has('mod_revision')),
  );
  if (own.length === 0) return false;
  if (!alone || others.length === 0 || others.some((name) => name !== 'version' && isMisspelt(name))) return true;
  const [other = ''] = others;
  if (own.length === 1 || others.length > 1) return false;
  throw invalidInputError(
    `${file}:${line}: is this one pair with the unknown field ${quoteExcerpt(other)}, or ${names.length} keys? If it is one pair, remove that field. If these are keys, write them as a list such as [{"key": ${quoteExcerpt(other)}, "value": "…"}, …]`,
    'ambiguousRecord',
  );
}

/**
 * The key-value pairs in the output of `etcdctl get -w json`; undefined for anything else.
 * @throws OperationError
 */
function parseEtcdctlOutput(o: DocumentMap, file: string): KeyValueWithLine[] | undefined {
  const [header, kvs] = [o.get('header'), o.get('kvs')];
  if (header === undefined || !(isDocumentList(kvs) || (kvs === undefined && header instanceof DocumentMap)))
    return undefined;
  o.refuseUnknownFields(etcdctlFields.response, 'the output of `get`', file);
  if (header instanceof DocumentMap) header.refuseUnknownFields(etcdctlFields.header, 'the header', file);
  // Refuse incomplete output: `apply --prune` would delete the missing keys.
  if (o.get('more') === 'true')
    throw invalidInputError(
      `${file}:${o.line}: this dump has only the first keys: print it without --limit, or remove "more":true to import only these keys`,
      'partialDump',
    );
  const found = (kvs ?? []).filter((kv) => kv instanceof DocumentMap);
  if (found.length < (kvs ?? []).length)
    throw invalidInputError(`${file}:${o.line}: an item of kvs is not a key-value pair`, 'notKeyValuePair');
  if (found.length > 0 && !found.some((kv) => kv.has('value')))
    throw invalidInputError(
      `${file}:${o.line}: there are no values: this is what \`get --keys-only\` prints; if all values really are empty, create the file with \`export\``,
      'keysOnlyDump',
    );
  const refused = (line: number): OperationError =>
    invalidInputError(
      `${file}:${line}: expected keys and values in base64, as \`get -w json\` prints them without --utf8; create the file with \`export\` instead`,
      'dumpNotBase64',
    );
  const pairs = mapReportingAll(found, (kv) => {
    const key = tryDecodePaddedBase64(kv.get('key'));
    // Empty values are omitted in this format.
    const value = tryDecodePaddedBase64(kv.get('value') ?? '');
    if (key === undefined || value === undefined) throw refused(kv.line);
    kv.refuseUnknownFields(etcdctlFields.keyValue, 'a key-value pair', file);
    const lease = kv.get('lease') ?? '0';
    if (typeof lease !== 'string' || !/^(-?\d{1,20}|0x[0-9a-f]{1,16})$/i.test(lease))
      throw invalidInputError(`${file}:${kv.line}: lease is not an integer; some JSON tools round large numbers`);
    if (key.length === 0) throw invalidInputError(`${file}:${kv.line}: no key`, 'missingKey');
    return withLine(kv.line, { key, value, lease: BigInt(lease), ttlSeconds: undefined });
  });
  // Detect files whose keys are not really base64: text like `app/port` or `8080` is valid base64 too, but does not
  // decode to UTF-8.
  const [first] = pairs;
  if (first !== undefined && !pairs.some(({ entry }) => isUtf8(entry.key))) throw refused(first.line);
  return pairs;
}

/**
 * A key-value pair from `consul kv export` or Consul's HTTP API; undefined for anything else. Its flags are ignored,
 * since etcd has none.
 */
function parseConsulKeyValue(o: DocumentMap, file: string): KeyValueWithLine | undefined {
  const [key, value] = o.has('Flags')
    ? [o.get('Key'), o.get('Value')]
    : o.has('flags')
      ? [o.get('key'), o.get('value')]
      : [];
  if (typeof key !== 'string') return undefined;
  o.refuseUnknownFields(o.has('Flags') ? consulFields.api : consulFields.export, 'a Consul entry', file);
  if (value === undefined)
    throw invalidInputError(`${file}:${o.line}: no value: write "" for an empty one`, 'missingValue');
  const bytes = tryDecodeBase64(value ?? '');
  if (key === '' || bytes === undefined)
    throw invalidInputError(`${file}:${o.line}: the key is empty, or the value is not valid base64`);
  return withLine(o.line, keyValueFromStrings(key, bytes));
}

/**
 * The data of a ConfigMap, a Secret, or a list of them; undefined for anything else.
 * @throws OperationError
 */
function parseKubernetesObjects(o: DocumentMap, file: string): KeyValueWithLine[] | undefined {
  const [kind, items] = [o.get('kind'), o.get('items')];
  if (
    typeof kind !== 'string' ||
    !o.has('apiVersion') ||
    !(o.has('metadata') || o.has('data') || isDocumentList(items))
  )
    return undefined;
  if (!isDocumentList(items)) return objectData(o, kind, file);
  checkKubernetesFields(o, 'List', file);
  return mapReportingAll(items, (item) => {
    if (!(item instanceof DocumentMap))
      throw invalidInputError(`${file}:${o.line}: an item of this ${kind} is not an object`);
    // In a list from the API, such as a ConfigMapList, the items do not name their kind.
    return (
      parseKubernetesObjects(item, file) ??
      objectData(item, String(item.get('kind') ?? (kind.replace(/List$/, '') || kind)), file)
    );
  }).flat();
}

/** Refuses unknown fields, and a data section that is indented into another section. @throws OperationError */
function checkKubernetesFields(o: DocumentMap, kind: 'List' | 'ConfigMap' | 'Secret', file: string): void {
  const errors = new InputErrors();
  errors.attempt(() => o.refuseUnknownFields(kubernetesFields[kind], `a ${kind}`, file));
  const sections = [o.get('data')];
  const metadata = o.get('metadata');
  if (metadata instanceof DocumentMap) {
    errors.attempt(() => metadata.refuseUnknownFields(kubernetesFields.metadata, 'metadata', file));
    for (const section of metadata.all.flatMap(({ value }) => value)) sections.push(section);
  }
  for (const { name, value, line } of sections.flatMap((section) =>
    section instanceof DocumentMap ? section.all : [],
  ))
    if (/^(data|binaryData|stringData|metadata)$/.test(name) && (value === null || value instanceof DocumentMap))
      errors.add(
        invalidInputError(`${file}:${line}: ${name} is inside another section: check its indentation`, 'unknownField'),
      );
  errors.throwIfAny();
}

export const encryptedBySopsError = (where: string): OperationError =>
  invalidInputError(`${where}: the values are encrypted by sops: decrypt the file first`, 'encryptedBySops');

/**
 * The data of a ConfigMap or a Secret.
 * @throws OperationError
 */
function objectData(o: DocumentMap, kind: string, file: string): KeyValueWithLine[] {
  const where = `${file}:${o.line}`;
  if (kind !== 'ConfigMap' && kind !== 'Secret')
    throw invalidInputError(
      `${where}: a ${kind} has no key-value pairs; use a ConfigMap or a Secret`,
      'unsupportedKind',
    );
  if (o.has('sops')) throw encryptedBySopsError(where);
  const errors = new InputErrors();
  errors.attempt(() => checkKubernetesFields(o, kind, file));
  const collectFields = (name: string): DocumentField[] => {
    const fields = o.get(name) ?? null;
    if (fields === null) return [];
    if (!(fields instanceof DocumentMap)) throw invalidInputError(`${where}: ${name} is not a map`);
    return fields.all;
  };
  const isSecret = kind === 'Secret';
  const readSection = (name: string, parse: typeof parseMapKeyValue): KeyValueWithLine[] =>
    errors.attempt(() => mapReportingAll(collectFields(name), (field) => parse(field, file))) ?? [];
  const coded = readSection(isSecret ? 'data' : 'binaryData', parseBase64KeyValue);
  const plain = readSection(isSecret ? 'stringData' : 'data', parseMapKeyValue);
  errors.throwIfAny();
  return [...coded, ...plain];
}

function parseBase64KeyValue({ name, value, line }: DocumentField, file: string): KeyValueWithLine {
  const bytes = tryDecodeBase64(value ?? '');
  if (bytes === undefined)
    throw invalidInputError(`${file}:${line}: ${quoteExcerpt(name)} is not valid base64`, 'invalidBase64');
  return withLine(line, keyValueFromStrings(name, bytes));
}

function parseKeyValue(tree: DocumentTree, file: string, line: number, inExport = false): KeyValueWithLine {
  if (!(tree instanceof DocumentMap))
    throw invalidInputError(`${file}:${line}: not a key-value pair`, 'notKeyValuePair');
  const where = `${file}:${tree.line}`;
  if (!inExport && isDumpRecord(tree))
    throw invalidInputError(
      `${where}: this is what \`get -w jsonl\` prints, with keys and values in base64: use \`export\``,
      'jsonlDump',
    );
  return parseConsulKeyValue(tree, file) ?? withLine(tree.line, parseKeyValueRecord(tree, where));
}

/**
 * All key-value pairs of a document, in order.
 * @param alone  the file contains nothing else
 * @param inExport  the document is between the header and the end marker of an export
 * @throws OperationError
 */
export function extractKeyValuesFromTree(
  tree: DocumentTree,
  file: string,
  {
    alone,
    inExport = false,
    line = 1,
  }: { readonly alone: boolean; readonly inExport?: boolean; readonly line?: number },
): KeyValueWithLine[] {
  if (isDocumentList(tree))
    return mapReportingAll(
      tree,
      (item) =>
        (item instanceof DocumentMap ? parseKubernetesObjects(item, file) : undefined) ??
        parseKeyValue(item, file, line),
    ).flat();
  if (!(tree instanceof DocumentMap))
    throw invalidInputError(
      `${file}:${line}: expected a list of key-value pairs, a map, NAME=value lines or CSV with the titles key,value`,
      'unknownFileFormat',
    );
  if (tree.get('sops') instanceof DocumentMap) throw encryptedBySopsError(`${file}:${tree.line}`);
  const keys = tree.get('keys');
  if (isDocumentList(keys)) {
    tree.refuseUnknownFields([...exportHeaderFields, 'keys', 'end'], 'a file with a list of keys', file);
    return mapReportingAll(keys, (item) => parseKeyValue(item, file, line, isExportHeader(tree)));
  }
  const known = parseEtcdctlOutput(tree, file) ?? parseKubernetesObjects(tree, file);
  if (known !== undefined) return known;
  return isKeyValueRecord(tree, file, alone)
    ? [parseKeyValue(tree, file, line, inExport)]
    : mapReportingAll(tree.all, (field) => parseMapKeyValue(field, file));
}
