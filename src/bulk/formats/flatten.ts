/**
 * Turns an application's nested YAML or JSON into key-value pairs.
 *
 *     server: {port: 80}      server/port = 80
 *     hosts: [a, b]           hosts/0 = a, hosts/1 = b
 *     password:               password = the empty value; also for null, [] and {}
 */
import {
  documentDepthMax,
  type DocumentField,
  DocumentMap,
  type DocumentTree,
  isDocumentList,
} from './document-tree.ts';
import { encryptedBySopsError, type KeyValueWithLine, parseMapKeyValue } from './extract-key-values.ts';
import { InputErrors, mapReportingAll } from './input-errors.ts';
import { inputTextBytesMax, invalidInputError, quoteExcerpt } from './input-text.ts';
import { exportHeaderFields, isExportHeader, keyValueFieldNames, type Nesting } from './records.ts';

/** Limits for one file. Its keys are held in memory, and aliases or long names let a small file have many. */
export const flattenedKeysMax = 1_000_000;

interface Leaf extends DocumentField {
  readonly value: string | Uint8Array;
  readonly document: DocumentTree;
  readonly nesting: Nesting;
}

const isCollection = (tree: DocumentTree): tree is DocumentMap | readonly DocumentTree[] =>
  tree instanceof DocumentMap || isDocumentList(tree);

export const isNestedMap = (tree: DocumentTree): boolean =>
  tree instanceof DocumentMap && tree.all.some(({ value }) => isCollection(value));

export const isRecord = (tree: DocumentTree): boolean =>
  tree instanceof DocumentMap &&
  !isNestedMap(tree) &&
  ['key', 'value'].every((name) => tree.has(name) || tree.has(`${name}_base64`)) &&
  tree.names.every((name) => keyValueFieldNames.has(name) || name === 'flags');

/** Among records, such a document is one with a misspelt or missing field. */
export const resemblesRecord = (tree: DocumentTree): boolean =>
  tree instanceof DocumentMap && tree.names.some((name) => /^(key|value)(_base64)?$/i.test(name));

/**
 * Whether a document is an application's own, as opposed to a format that names its keys: records, an export, a dump or
 * a ConfigMap. A section that is merely called `keys`, `header` or `kind` does not make it such a format.
 */
export function isApplicationDocument(tree: DocumentTree): boolean {
  if (isDocumentList(tree))
    return tree.length > 0 && tree.every((item) => !isCollection(item) || isApplicationDocument(item));
  if (!(tree instanceof DocumentMap) || isRecord(tree) || isExportHeader(tree)) return false;
  const [keys, header] = [tree.get('keys'), tree.get('header')];
  const isRecordList =
    isDocumentList(keys) &&
    keys.some(isRecord) &&
    tree.names.every((name) => [...exportHeaderFields, 'keys', 'end'].includes(name));
  const isDump =
    (header instanceof DocumentMap && (header.has('cluster_id') || tree.has('kvs'))) ||
    (tree.has('key') && tree.has('mod_revision')) ||
    (tree.has('Key') && tree.has('Flags'));
  const isKubernetes = tree.has('apiVersion') && /^((ConfigMap|Secret)(List)?|List)$/.test(String(tree.get('kind')));
  return !isRecordList && !isDump && !isKubernetes;
}

/** The key-value pairs of all documents together, in order. @throws OperationError */
export function flattenDocuments(
  documents: readonly DocumentTree[],
  file: string,
  firstLine: number,
  charsMax = inputTextBytesMax,
): KeyValueWithLine[] {
  const leaves = new Map<string, Leaf>();
  const errors = new InputErrors();
  let chars = 0;
  const add = (leaf: Leaf): void => {
    const { name, value, line } = leaf;
    chars += name.length + value.length;
    if (leaves.size === flattenedKeysMax || chars > charsMax)
      throw invalidInputError(
        `${file}:${line}: flattening gives more than ${flattenedKeysMax} keys or ${charsMax} bytes: split the file`,
        'flattenedTooLarge',
      );
    const before = leaves.get(name);
    if (before === undefined) leaves.set(name, leaf);
    else if (!Buffer.from(before.value).equals(Buffer.from(value))) errors.add(conflictError(before, leaf, file));
  };
  const visit = (
    document: DocumentTree,
    { name, value, line }: DocumentField,
    depth: number,
    outerList?: string,
  ): void => {
    // The parsers do not count the levels that aliases add.
    if (depth > documentDepthMax)
      throw invalidInputError(
        `${file}:${line}: the document is nested too deeply: at most ${documentDepthMax} levels are allowed`,
      );
    const children = listChildren(value, line);
    const list = outerList ?? (isDocumentList(value) ? name : undefined);
    if (children.length === 0) {
      const nesting: Nesting = {
        listSuffixBytes: list === undefined ? undefined : Buffer.byteLength(name.slice(list.length)),
        empty: value === null ? 'null' : value instanceof DocumentMap ? 'map' : undefined,
      };
      add({ name, value: value === null || isCollection(value) ? '' : value, line, document, nesting });
    }
    for (const child of children) visit(document, { ...child, name: `${name}/${child.name}` }, depth + 1, list);
  };
  for (const document of documents) {
    if (document instanceof DocumentMap && document.get('sops') instanceof DocumentMap)
      throw encryptedBySopsError(`${file}:${document.line}`);
    for (const field of listChildren(document, firstLine))
      visit(document, field, 1, isDocumentList(document) ? '' : undefined);
  }
  errors.throwIfAny();
  return mapReportingAll([...leaves.values()], (leaf) => ({
    line: leaf.line,
    entry: { ...parseMapKeyValue(leaf, file).entry, nesting: leaf.nesting },
  }));
}

/** @param line  of a list's name, since its items have none of their own */
function listChildren(tree: DocumentTree, line: number): DocumentField[] {
  if (tree instanceof DocumentMap) return tree.all;
  return isDocumentList(tree) ? tree.map((value, i) => ({ name: String(i), value, line })) : [];
}

function conflictError(before: Leaf, { name, line, document }: Leaf, file: string): Error {
  const advice =
    document === before.document
      ? ''
      : ': a document does not override another, so give each profile its own file and prefix';
  return invalidInputError(
    `${file}:${line}: key ${quoteExcerpt(name)} is already defined in line ${before.line}${advice}`,
    'duplicateKeyInInput',
  );
}
