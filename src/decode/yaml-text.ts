/** Reads stored YAML. */
import { parseYamlDocuments } from '../base/text/yaml-documents.ts';
import { stringifyDecodedJson } from './json-text.ts';
import { YamlConverter } from './yaml-content.ts';

function convertDocuments(text: string, mode: 'content' | 'fingerprint'): unknown[] {
  // Skip the YAML library's duplicate key check and its alias expansion, which both take quadratic time.
  const docs = parseYamlDocuments(text, { intAsBigInt: true, merge: true, uniqueKeys: false, prettyErrors: false });
  const converter = new YamlConverter(text, mode);
  return docs.map((doc) => converter.convert(doc));
}

/** Parses YAML: maps become `Map`, integers `bigint`, several documents a list. @throws ProtoDecodeError */
export function parseYaml(text: string): unknown {
  const contents = convertDocuments(text, 'content');
  return contents.length === 1 ? contents[0] : contents;
}

/**
 * A text that is the same for two YAML texts only if they differ in nothing but layout: comments, indentation, anchors,
 * and quotes that change no type. @throws ProtoDecodeError
 */
export function fingerprintYaml(text: string): string {
  return stringifyDecodedJson(convertDocuments(text, 'fingerprint'));
}
