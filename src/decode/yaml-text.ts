/** Writes YAML that all parsers interpret in the same way. */
import { Document, parseAllDocuments, parseDocument, Scalar, visit } from 'yaml';
import { YamlConverter } from './yaml-content.ts';

/** Unicode line breaks, spaces and marks that YAML parsers disagree on. */
const ambiguousChars = /[\u0085\u00a0\u2028\u2029\ufeff]/g;
/**
 * Strings that are always quoted. Strings of whitespace alone are among them, since YAML's blocks
 * lose the spaces before a line end.
 */
const alwaysQuotedPattern = /[\u0085\u00a0\u2028\u2029\ufeff]|^\s+$/;

/** Writes a YAML document as text. Strings that match `alwaysQuotedPattern` get double quotes and escapes. */
export function stringifyYamlDocument(doc: Document): string {
  visit(doc, {
    Scalar: (_, node) => {
      if (typeof node.value === 'string' && alwaysQuotedPattern.test(node.value)) node.type = Scalar.QUOTE_DOUBLE;
    },
  });
  // Quoted strings stay on one line: when they are split, YAML does not restore all spaces at the
  // line ends.
  return doc
    .toString({ lineWidth: 0, doubleQuotedMinMultiLineLength: Infinity })
    .replace(ambiguousChars, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Decoded content as YAML. */
export function formatAsYaml(content: unknown): string {
  return stringifyYamlDocument(new Document(content, { aliasDuplicateObjects: false }));
}

/** A JSON text as YAML. YAML can parse JSON directly, so integers of any size stay exact. */
export function jsonToYaml(json: string): string {
  // Not strict, since keys in JSON may be long or repeated.
  const doc = parseDocument(json, { intAsBigInt: true, strict: false, uniqueKeys: false });
  visit(doc, {
    Collection(_key, node) {
      node.flow = false;
    },
    Scalar(_key, node) {
      delete node.type;
    },
  });
  return stringifyYamlDocument(doc);
}

/** Parses YAML: maps become `Map`, integers `bigint`, several documents a list. @throws ProtoDecodeError */
export function parseYaml(text: string): unknown {
  // Skip the YAML library's duplicate key check and its alias expansion, which both take quadratic time.
  const docs = parseAllDocuments(text, { intAsBigInt: true, merge: true, uniqueKeys: false, prettyErrors: false });
  const converter = new YamlConverter(text);
  const contents = docs.map((doc) => converter.convert(doc));
  return contents.length === 1 ? contents[0] : contents;
}
