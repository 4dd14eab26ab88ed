/**
 * Reads YAML files of any size that `export` wrote, a few key-value pairs at a time. Each pair begins with a dash in
 * the third column, where no line of a value can have one.
 */
import { invalidInputError, readInputLines, yamlBytesMax } from './input-text.ts';
import {
  parseKeyValueRecord,
  isExportHeader,
  type PositionedKeyValue,
  parseExportPrefix,
  type KeyValueFileContent,
} from './records.ts';
import { DocumentMap, isDocumentList, type DocumentTree } from './document-tree.ts';

/** Characters parsed at a time, unless a single key-value pair is longer. */
const partChars = 256 * 1024;
/** Lines of the header: `export`, `prefix`, `revision`, `keys`, and comments. */
const headLinesMax = 100;
const dash = /^ {2}- /;

/**
 * Reads a YAML file written by `export`. Returns undefined for other files, including exports that another program has
 * rewritten, since their lines may be indented differently.
 */
export async function readYamlExport(fd: number, name: string): Promise<KeyValueFileContent | undefined> {
  const head: string[] = [];
  let headLines = 0;
  let first: string | undefined;
  for await (const { text, number } of readInputLines(fd, name)) {
    if (head.at(-1) === 'keys:') {
      first = text;
      break;
    }
    head.push(text.trimEnd());
    headLines = number;
    if (head.length > headLinesMax || text.length > partChars) return undefined;
    if (!/^(export|prefix|prefix_base64|revision): ?|^keys:$|^#|^$/.test(text.trimEnd())) return undefined;
  }
  if (first === undefined || !dash.test(first)) return undefined;
  const { parseYamlTrees } = await import('./yaml-tree.ts');
  const [fields] = parseYamlTrees(head.join('\n'), name);
  if (!(fields instanceof DocumentMap) || !isExportHeader(fields)) return undefined;
  const pairs = (text: string, line: number): readonly DocumentTree[] => {
    const [list, ...more] = parseYamlTrees(text, name, line);
    if (!isDocumentList(list) || more.length > 0)
      throw invalidInputError(
        `${name}:${line}: expected a single YAML list of key-value pairs, as \`export\` writes it; correct the file or export it again`,
      );
    return list;
  };
  return {
    prefix: parseExportPrefix(fields, name),
    async *read(errors): AsyncGenerator<PositionedKeyValue, void> {
      let part: string[] = [];
      let chars = 0;
      let begin = 0;
      let ended = false;
      const take = function* (at: number): Generator<PositionedKeyValue, void> {
        const records = part.length === 0 ? [] : errors.attempt(() => pairs(`${part.join('\n')}\n`, begin));
        for (const o of records ?? []) {
          if (!(o instanceof DocumentMap))
            throw invalidInputError(`${name}:${begin}: not a key-value pair`, 'notKeyValuePair');
          const entry = errors.attempt(() => parseKeyValueRecord(o, `${name}:${o.line}`));
          if (entry !== undefined) yield { entry, at, line: o.line };
        }
        part = [];
        chars = 0;
      };
      for await (const { text, number, at } of readInputLines(fd, name, 'blank too')) {
        if (number <= headLines) continue;
        if (ended && !/^\s*(#|$)/.test(text))
          throw invalidInputError(`${name}:${number}: there is data after the end marker`);
        if (/^end: true\s*$/.test(text)) {
          yield* take(at);
          ended = true;
        } else if (!ended) {
          if (chars >= partChars && dash.test(text)) yield* take(at);
          if (part.length === 0) begin = number;
          part.push(text);
          chars += text.length + 1;
          if (chars > yamlBytesMax)
            throw invalidInputError(
              `${name}:${number}: a key-value pair has more than ${yamlBytesMax} bytes: use JSON lines instead of YAML`,
            );
        }
      }
      if (!ended)
        throw invalidInputError(`${name}: the end marker is missing: the file is truncated`, 'truncatedExport');
    },
  };
}
