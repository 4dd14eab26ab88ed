/**
 * Parses config files in YAML, which includes JSON. A separate module, so that the parser is loaded only when a config
 * file is given.
 */
import { type Document, isScalar, type Tags, visit, type YAMLError } from 'yaml';
import { parseYamlDocuments } from '../../base/text/yaml-documents.ts';

/** Each line that continues without indentation costs another parse of the file. */
const continuationsMax = 200;

export interface ConfigDocument {
  /** Undefined for an empty text. */
  readonly document: Document.Parsed | undefined;
  /** Converts an offset in a node's range to one in the text. */
  readonly toTextOffset: (offset: number) => number;
}

/** The value of `parseConfigDocument`; null for an empty text. @throws an Error with reason and position */
export function parseConfigYaml(text: string): unknown {
  return (parseConfigDocument(text).document?.toJS() ?? null) as unknown;
}

/**
 * Parses as etcd does, by YAML 1.1: `yes` and `on` are booleans, `0600` is octal, the last of repeated keys wins, and
 * only the first of several documents counts. Within brackets and quotes, Go's parser needs no indentation, so such
 * lines are indented first.
 *
 * @throws an Error with reason and position
 */
export function parseConfigDocument(original: string): ConfigDocument {
  const deepest = (original.match(/^[ -]*/gm) ?? []).reduce((most, { length }) => Math.max(most, length), 0);
  const padding = ' '.repeat(deepest + 1);
  const paddedAt: number[] = [];
  const toTextOffset = (offset: number): number =>
    offset - padding.length * paddedAt.filter((at) => at < offset).length;
  let firstError: YAMLError | undefined;
  for (let text = original; ;) {
    const [document] = parseYamlDocuments(text, { version: '1.1', uniqueKeys: false, customTags: goCompatibleTags });
    // Go's parser needs no space between a closing quote and a comment.
    const error = document?.errors.find(({ message }) => !message.startsWith('Comments must be separated'));
    if (error === undefined) {
      if (document !== undefined) checkNames(document, text);
      return { document, toTextOffset };
    }
    firstError ??= error;
    const at = findContinuation(text, error);
    if (at <= (paddedAt.at(-1) ?? 0) || paddedAt.push(at) > continuationsMax)
      throw new Error(firstError.message.split('\n')[0]);
    text = text.slice(0, at) + padding + text.slice(at);
  }
}

/** The offset of the line whose missing indentation may have caused an error; 0 if there is none. */
function findContinuation(text: string, { code, message, pos: [at] }: YAMLError): number {
  if (code === 'BAD_INDENT' && message.startsWith('Flow')) return text.lastIndexOf('\n', at) + 1;
  return /^Missing closing .quote/.test(message) ? text.indexOf('\n', at) + 1 : 0;
}

/**
 * Rejects a mapping key that spans lines, as Go's YAML parser does. In a JSON file, a `//` comment and the next line
 * would parse as such a key, and that line's setting would be lost.
 */
function checkNames(document: Document, text: string): void {
  visit(document, {
    Pair(_, { key, value }) {
      const [start = 0, end = 0] = (isScalar(key) && key.range) || [];
      if (value === null || !text.slice(start, end).includes('\n')) return;
      const line = text.slice(0, start).split('\n').length;
      throw new Error(
        `line ${line}: did not find expected ',' or '}': a key spans several lines; if one of them is a comment, begin it with #`,
      );
    },
  });
}

/**
 * Go's parser keeps dates and times of day (`1:20`, which YAML 1.1 reads as 80) as text, and
 * likewise `e1` and `.`, since a number needs a digit before its exponent. It accepts `0o600` and `0X1F`.
 */
function goCompatibleTags(tags: Tags): Tags {
  const texts = tags.filter(
    (tag) => typeof tag === 'string' || !(tag.tag.endsWith(':timestamp') || ('format' in tag && tag.format === 'TIME')),
  );
  const numbers = texts.map((tag) => {
    if (typeof tag === 'string' || tag.collection !== undefined || tag.test === undefined) return tag;
    const isNumber = ['e1', '.', '0x1'].some((sample) => tag.test?.test(sample));
    return isNumber ? { ...tag, test: new RegExp(`(?=^[-+]?\\.?\\d)${tag.test.source}`, 'i') } : tag;
  });
  return [...numbers, 'intOct'];
}
