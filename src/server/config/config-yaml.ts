/**
 * Parses config files in YAML, which includes JSON. A separate module, so that the parser is loaded only when a config
 * file is given.
 */
import { type Document, isScalar, parseAllDocuments, type Tags, visit } from 'yaml';

/**
 * Parses as etcd does, by YAML 1.1: `yes` and `on` are booleans, `0600` is octal, the last of
 * repeated keys wins, and only the first of several documents counts.
 *
 * @throws an Error with reason and position
 */
export function parseConfigYaml(text: string): unknown {
  const [document] = parseAllDocuments(text, { version: '1.1', uniqueKeys: false, customTags: goCompatibleTags });
  if (document === undefined) return null;
  const bad = document.errors[0];
  if (bad !== undefined) throw new Error(bad.message.split('\n')[0] ?? 'bad document');
  checkNames(document, text);
  return document.toJS() as unknown;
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
 * accepts `0o600` from YAML 1.2.
 */
function goCompatibleTags(tags: Tags): Tags {
  const texts = tags.filter(
    (tag) => typeof tag === 'string' || !(tag.tag.endsWith(':timestamp') || ('format' in tag && tag.format === 'TIME')),
  );
  return [...texts, 'intOct'];
}
