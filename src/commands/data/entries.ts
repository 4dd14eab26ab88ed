/**
 * Reads files written by `export`, by hand or by other programs, several times if necessary, and if
 * possible without keeping everything in memory. Ambiguous content is refused with its line number,
 * never guessed.
 */
import { closeSync, fstatSync } from 'node:fs';
import { CommandError, ExitCode } from '../process/exit.ts';
import { ioText } from '../process/io-text.ts';
import { csvEntries, csvShape } from './csv-file.ts';
import { environmentEntries } from './env-file.ts';
import { exportedYaml } from './exported-yaml.ts';
import { detectFormat } from './file-format.ts';
import { invalidInput, isComment, type Line, linesOf, openInput, textBytesMax, wholeText, yamlBytesMax } from './input-text.ts';
import { JsonSyntaxError, type JsonValue, jsonValues } from './json-tree.ts';
import { isExportHead, type Placed, prefixOf } from './records.ts';
import { type Located, pairsIn } from './shapes.ts';
import { Fields, type Tree } from './tree.ts';

/** Lines that are read to recognise the format. Spreadsheets may have some above the titles. */
const firstLinesMax = 10;
/** Characters after which no more lines are read for that, once there are two. */
const firstCharsMax = 1024 * 1024;

export interface EntryFile {
  readonly name: string;
  /** The exported prefix, if the file contains it. */
  readonly prefix: Uint8Array | undefined;
  readonly bytes: number;
  /** All pairs, in the file's order. @throws CommandError */
  read(): AsyncGenerator<Placed, void>;
  close(): void;
}

/** What a reader makes of a file. */
export type Content = Pick<EntryFile, 'prefix' | 'read'>;

const cutOff = (name: string): CommandError => invalidInput(`${name}: the end mark is missing: the file was cut off`);

type PlacedValue = JsonValue & { readonly at: number };

/** The head of an export; later versions may write a shorter one. */
const isHead = (o: Fields): boolean => isExportHead(o) || (o.size === 1 && /^\d+$/.test(String(o.get('export'))));

/** Several JSON objects in a row: one per line as `export` writes them, or indented by `jq`. */
function jsonSequence(name: string, first: JsonValue, values: () => AsyncIterable<PlacedValue> | Iterable<PlacedValue>): Content {
  return {
    prefix: first.tree instanceof Fields && isHead(first.tree) ? prefixOf(first.tree, `${name}:${first.line}`) : undefined,
    async *read() {
      let ended = true;
      for await (const { tree, line, at } of values()) {
        if (!(tree instanceof Fields)) throw invalidInput(`${name}:${line}: expected a JSON object`);
        if (isHead(tree)) {
          if (!ended) throw cutOff(name);
          ended = false;
        } else if (tree.size === 1 && tree.get('end') === 'true') ended = true;
        else for (const pair of pairsIn(tree, name, { alone: false, line })) yield { ...pair, at };
      }
      if (!ended) throw cutOff(name);
    },
  };
}

/** Documents that were parsed as a whole: lists of pairs, maps, and formats of other programs. */
function documents(name: string, trees: readonly Tree[], { bytes, line }: { readonly bytes: number; readonly line: number }): Content {
  const [root] = trees;
  const exported = root instanceof Fields && isExportHead(root) ? root : undefined;
  if (exported !== undefined && exported.get('end') !== 'true') throw cutOff(name);
  const prefix = exported && prefixOf(exported, name);
  const list: Located[] = [];
  // Files with several documents often contain an empty one.
  for (const tree of trees)
    if (tree !== null || trees.length === 1) for (const pair of pairsIn(tree, name, { alone: true, line })) list.push(pair);
  return {
    prefix,
    async *read() {
      for (const [i, pair] of list.entries()) yield { ...pair, at: Math.round((bytes * (i + 1)) / list.length) };
    },
  };
}

/** The result of `read`; undefined if the text is not JSON. */
function ifJson<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof JsonSyntaxError) return undefined;
    throw error;
  }
}

/** JSON lines, which may have any size. Undefined unless the first two lines are complete values. */
function jsonLines(fd: number, name: string, [first, second]: readonly Line[]): Content | undefined {
  if (first === undefined || second === undefined || !first.text.trimStart().startsWith('{')) return undefined;
  const [head] = ifJson(() => jsonValues(first.text, name, first.number)) ?? [];
  if (head === undefined || !second.text.trimStart().startsWith('{') || second.text.trim() === '{') return undefined;
  return jsonSequence(name, head, async function* () {
    for await (const { text, number, at } of linesOf(fd, name)) for (const value of jsonValues(text, name, number)) yield { ...value, at };
  });
}

function wholeJson(fd: number, name: string): Content {
  const bytes = fstatSync(fd).size;
  const values = jsonValues(wholeText(fd, name, { bytesMax: textBytesMax, advice: 'use JSON lines, as `export` writes them' }), name);
  const [first] = values;
  if (first === undefined) throw noKeys(name);
  if (values.length === 1) return documents(name, [first.tree], { bytes, line: first.line });
  return jsonSequence(name, first, () => values.map((value, i) => ({ ...value, at: Math.round((bytes * (i + 1)) / values.length) })));
}

async function yaml(fd: number, name: string, lines: readonly Line[]): Promise<Content> {
  // JSON is valid YAML with the same meaning, and its parser needs far less time and memory.
  const json = /^\s*[[{]/.test(lines[0]?.text ?? '') ? (jsonLines(fd, name, lines) ?? ifJson(() => wholeJson(fd, name))) : undefined;
  const known = json ?? (await exportedYaml(fd, name));
  if (known !== undefined) return known;
  const text = wholeText(fd, name, { bytesMax: yamlBytesMax, advice: 'use JSON lines instead of YAML' });
  const { yamlTrees } = await import('./yaml-tree.ts');
  return documents(name, yamlTrees(text, name), { bytes: fstatSync(fd).size, line: lines[0]?.number ?? 1 });
}

const noKeys = (name: string): CommandError => invalidInput(`${name}: no keys: the file is empty`);

/** The first lines that are neither empty nor comments. */
async function firstLines(fd: number, name: string): Promise<Line[]> {
  const found: Line[] = [];
  let chars = 0;
  for await (const line of linesOf(fd, name)) {
    if (isComment(line.text)) continue;
    chars += line.text.length;
    if (found.push(line) === firstLinesMax || (found.length > 1 && chars > firstCharsMax)) break;
  }
  return found;
}

async function readContent(fd: number, name: string): Promise<Content> {
  const lines = await firstLines(fd, name);
  if (lines.length === 0) throw noKeys(name);
  switch (detectFormat(name, lines)) {
    case 'json':
      return jsonLines(fd, name, lines) ?? wholeJson(fd, name);
    case 'yaml':
      return yaml(fd, name, lines);
    case 'csv': {
      const shape = csvShape(name, lines);
      return { prefix: undefined, read: () => csvEntries(linesOf(fd, name, 'blank too'), name, shape) };
    }
    case 'env':
      return { prefix: undefined, read: () => environmentEntries(linesOf(fd, name, 'blank too'), name) };
  }
}

/** @param name  a file, or `-` for standard input. @throws CommandError */
export async function openEntries(name: string): Promise<EntryFile> {
  const shown = name === '-' ? 'standard input' : name;
  let opened: number | undefined;
  try {
    const fd = (opened = openInput(name));
    return { ...(await readContent(fd, shown)), name: shown, bytes: fstatSync(fd).size, close: () => closeSync(fd) };
  } catch (error) {
    if (opened !== undefined) closeSync(opened);
    if (error instanceof CommandError) throw error;
    throw new CommandError(ExitCode.IO, ioText(error));
  }
}
