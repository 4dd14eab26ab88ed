/**
 * Reads files written by `export`, by hand or by other programs, several times if necessary, and if
 * possible without keeping everything in memory. Ambiguous content is refused with its line number,
 * never guessed.
 */
import { closeSync, fstatSync } from 'node:fs';
import { formatIoError } from '../../base/text/io-error.ts';
import { readCsvKeyValues, detectCsvLayout } from './csv-file.ts';
import { readDotenvKeyValues } from './env-file.ts';
import { readYamlExport } from './exported-yaml.ts';
import { detectKeyValueFileFormat } from './file-format.ts';
import {
  invalidInputError,
  isCommentLine,
  type InputLine,
  readInputLines,
  openInputAsUtf8,
  inputTextBytesMax,
  readInputText,
  yamlBytesMax,
} from './input-text.ts';
import { JsonSyntaxError, type JsonTreeWithLine, parseJsonTrees } from './json-tree.ts';
import { isExportHeader, parseExportPrefix, type KeyValueFileContent } from './records.ts';
import { type KeyValueWithLine, extractKeyValuesFromTree } from './extract-key-values.ts';
import { DocumentMap, type DocumentTree } from './document-tree.ts';
import { OperationError } from '../../base/operation-error.ts';

/** Lines read to detect the format. Spreadsheets may have some above the header. */
const firstLinesMax = 10;
/** Format detection stops after this many characters, once it has two lines. */
const firstCharsMax = 1024 * 1024;

export interface KeyValueFile extends KeyValueFileContent {
  readonly name: string;
  readonly bytes: number;
  close(): void;
}

const truncatedFileError = (name: string): OperationError =>
  invalidInputError(`${name}: the end marker is missing: the file is truncated`, 'truncatedExport');

type PositionedJsonValue = JsonTreeWithLine & { readonly at: number };

/**
 * Whether the object is the header of an export file. Also accepts a bare `{"export": N}`, which later versions may
 * write.
 */
const isHeader = (o: DocumentMap): boolean =>
  isExportHeader(o) || (o.size === 1 && /^\d+$/.test(String(o.get('export'))));

/** Several JSON objects in a row: one per line as `export` writes them, or indented by `jq`. */
function readJsonSequence(
  name: string,
  first: JsonTreeWithLine,
  values: () => AsyncIterable<PositionedJsonValue> | Iterable<PositionedJsonValue>,
): KeyValueFileContent {
  return {
    prefix:
      first.tree instanceof DocumentMap && isHeader(first.tree)
        ? parseExportPrefix(first.tree, `${name}:${first.line}`)
        : undefined,
    async *read() {
      let ended = true;
      for await (const { tree, line, at } of values()) {
        if (!(tree instanceof DocumentMap))
          throw invalidInputError(`${name}:${line}: expected a JSON object`, 'notJsonObject');
        if (isHeader(tree)) {
          if (!ended) throw truncatedFileError(name);
          ended = false;
        } else if (tree.size === 1 && tree.get('end') === 'true') ended = true;
        else for (const pair of extractKeyValuesFromTree(tree, name, { alone: false, line })) yield { ...pair, at };
      }
      if (!ended) throw truncatedFileError(name);
    },
  };
}

/** Documents that were parsed as a whole: lists of key-value pairs, maps, and formats of other programs. */
function readDocuments(
  name: string,
  trees: readonly DocumentTree[],
  { bytes, line }: { readonly bytes: number; readonly line: number },
): KeyValueFileContent {
  const [root] = trees;
  const exported = root instanceof DocumentMap && isExportHeader(root) ? root : undefined;
  if (exported !== undefined && exported.get('end') !== 'true') throw truncatedFileError(name);
  const prefix = exported && parseExportPrefix(exported, name);
  const list: KeyValueWithLine[] = [];
  // Files with several documents often contain an empty one.
  for (const tree of trees)
    if (tree !== null || trees.length === 1)
      for (const pair of extractKeyValuesFromTree(tree, name, { alone: true, line })) list.push(pair);
  return {
    prefix,
    async *read() {
      for (const [i, pair] of list.entries()) yield { ...pair, at: Math.round((bytes * (i + 1)) / list.length) };
    },
  };
}

/** The result of `read`; undefined if the text is not JSON. */
function tryParseJson<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof JsonSyntaxError) return undefined;
    throw error;
  }
}

/**
 * Reads a file with one JSON value per line, without loading it all into memory. Returns undefined if the first two
 * lines do not look like complete JSON objects.
 */
function readJsonLines(
  fd: number,
  name: string,
  [first, second]: readonly InputLine[],
): KeyValueFileContent | undefined {
  if (first === undefined || second === undefined || !first.text.trimStart().startsWith('{')) return undefined;
  const [head] = tryParseJson(() => parseJsonTrees(first.text, name, first.number)) ?? [];
  if (head === undefined || !second.text.trimStart().startsWith('{') || second.text.trim() === '{') return undefined;
  return readJsonSequence(name, head, async function* () {
    for await (const { text, number, at } of readInputLines(fd, name))
      for (const value of parseJsonTrees(text, name, number)) yield { ...value, at };
  });
}

function readJsonDocument(fd: number, name: string): KeyValueFileContent {
  const bytes = fstatSync(fd).size;
  const values = parseJsonTrees(
    readInputText(fd, name, { bytesMax: inputTextBytesMax, advice: 'use JSON lines, as `export` writes them' }),
    name,
  );
  const [first] = values;
  if (first === undefined) throw noKeysError(name);
  if (values.length === 1) return readDocuments(name, [first.tree], { bytes, line: first.line });
  return readJsonSequence(name, first, () =>
    values.map((value, i) => ({ ...value, at: Math.round((bytes * (i + 1)) / values.length) })),
  );
}

async function yaml(fd: number, name: string, lines: readonly InputLine[]): Promise<KeyValueFileContent> {
  // JSON is valid YAML with the same meaning, and its parser needs far less time and memory.
  const json = /^\s*[[{]/.test(lines[0]?.text ?? '')
    ? (readJsonLines(fd, name, lines) ?? tryParseJson(() => readJsonDocument(fd, name)))
    : undefined;
  const known = json ?? (await readYamlExport(fd, name));
  if (known !== undefined) return known;
  const text = readInputText(fd, name, { bytesMax: yamlBytesMax, advice: 'use JSON lines instead of YAML' });
  const { parseYamlTrees } = await import('./yaml-tree.ts');
  return readDocuments(name, parseYamlTrees(text, name), { bytes: fstatSync(fd).size, line: lines[0]?.number ?? 1 });
}

const noKeysError = (name: string): OperationError =>
  invalidInputError(`${name}: no keys: the file is empty`, 'emptyFile');

/** The first lines that are neither empty nor comments. */
async function firstLines(fd: number, name: string): Promise<InputLine[]> {
  const found: InputLine[] = [];
  let chars = 0;
  for await (const line of readInputLines(fd, name)) {
    if (isCommentLine(line.text)) continue;
    chars += line.text.length;
    if (found.push(line) === firstLinesMax || (found.length > 1 && chars > firstCharsMax)) break;
  }
  return found;
}

async function readContent(fd: number, name: string): Promise<KeyValueFileContent> {
  const lines = await firstLines(fd, name);
  if (lines.length === 0) throw noKeysError(name);
  switch (detectKeyValueFileFormat(name, lines)) {
    case 'json':
      return readJsonLines(fd, name, lines) ?? readJsonDocument(fd, name);
    case 'yaml':
      return yaml(fd, name, lines);
    case 'csv': {
      const shape = detectCsvLayout(name, lines);
      return { prefix: undefined, read: () => readCsvKeyValues(readInputLines(fd, name, 'blank too'), name, shape) };
    }
    case 'env':
      return { prefix: undefined, read: () => readDotenvKeyValues(readInputLines(fd, name, 'blank too'), name) };
  }
}

/**
 * @param name  a file, or `-` for standard input. With `content`, it is not opened, and only suggests the format
 * @throws OperationError
 */
export async function openKeyValueFile(name: string, content?: Uint8Array): Promise<KeyValueFile> {
  const shown = name === '-' ? 'standard input' : name;
  let opened: number | undefined;
  try {
    const fd = (opened = openInputAsUtf8(name, content));
    return { ...(await readContent(fd, shown)), name: shown, bytes: fstatSync(fd).size, close: () => closeSync(fd) };
  } catch (error) {
    if (opened !== undefined) closeSync(opened);
    if (error instanceof OperationError) throw error;
    throw new OperationError('io', formatIoError(error));
  }
}
