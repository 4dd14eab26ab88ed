/** A YAML parser that keeps line numbers, and every value as it was written: 0012, 1.10 and True stay strings. */
import { type Alias, isAlias, isMap, isScalar, isSeq, LineCounter, type Scalar } from 'yaml';
import type { OperationError } from '../../base/operation-error.ts';
import { parseYamlDocuments, yamlTokensMax, YamlTooLargeError } from '../../base/text/yaml-documents.ts';
import { quoteExcerpt, invalidInputError } from './input-text.ts';
import { documentDepthMax, DocumentMap, type DocumentTree } from './document-tree.ts';
import { mapReportingAll } from './input-errors.ts';

/** Per-value overhead, in addition to its content, when measuring a document with its aliases expanded. */
const valueBytes = 256;
/** What aliases may add: some 250,000 values, about as many as a file may have itself. */
const aliasBytesMax = 64 * 1024 * 1024;
/**
 * Matches unquoted map keys that are valid YAML but probably mistakes: they start like a comment in another language,
 * or with a typographic quote.
 */
const notAName = /^(\/\/|\/\*|;|[“„‘])/;
/** Matches comments and typographic quotes in unquoted text inside `[]` or `{}`, which was probably meant as JSON. */
const notInBrackets = /(^|\s)(\/\/|\/\*)|^[“„‘]/;
/** Matches a no-break or full-width space in place of indentation, or around the colon or dash of an entry. */
const falseSpace = /^(-|\S+:)?[\u00a0\u3000]|[\u00a0\u3000]$/;
/** Tags of values that become text or bytes here. */
const plainTags = /^(!|tag:yaml\.org,2002:(str|int|float|bool|null|timestamp|binary|map|seq))$/;

const isMergeKey = (key: unknown): boolean => isScalar(key) && key.type === 'PLAIN' && key.source === '<<';

class YamlReader {
  readonly #lines: LineCounter;
  readonly #file: string;
  readonly #line: number;
  readonly #isNested: boolean;
  /** The values of the anchors so far. Aliases share them, so each costs constant time. */
  readonly #anchors = new Map<string, { readonly tree: DocumentTree; readonly bytes: number }>();
  /** The size of all values so far, and the part of it that aliases added. */
  #bytes = 0;
  #aliasBytes = 0;

  constructor(lines: LineCounter, file: string, line: number, isNested: boolean) {
    this.#isNested = isNested;
    this.#lines = lines;
    this.#file = file;
    this.#line = line;
  }

  document(contents: unknown): DocumentTree {
    this.#anchors.clear();
    return this.#tree(contents, 0, false);
  }

  #lineOf(node: unknown): number {
    return this.#line - 1 + this.#lines.linePos((node as { range?: [number] } | null)?.range?.[0] ?? 0).line;
  }

  /** Rejects unknown YAML tags such as `!secret`, since the tagged text is then not the real value. */
  #checkTag(node: unknown): void {
    const { tag } = node as { readonly tag?: string };
    if (tag === undefined || plainTags.test(tag)) return;
    const short = tag.replace('tag:yaml.org,2002:', '!!');
    throw invalidInputError(
      `${this.#file}:${this.#lineOf(node)}: the tag ${short} is not supported: write the value itself`,
      'unsupportedTag',
    );
  }

  #tree(node: unknown, depth: number, inBrackets: boolean): DocumentTree {
    if (node === null || node === undefined) return null;
    if (isAlias(node)) return this.#resolved(node);
    if (depth > documentDepthMax)
      throw invalidInputError(`${this.#file}:${this.#lineOf(node)}: the YAML is nested too deeply`);
    this.#checkTag(node);
    const before = this.#bytes;
    this.#bytes += valueBytes;
    const tree = isScalar(node) ? this.#scalar(node, inBrackets) : this.#collection(node, depth + 1);
    const { anchor } = node as { readonly anchor?: string };
    if (anchor !== undefined) this.#anchors.set(anchor, { tree, bytes: this.#bytes - before });
    return tree;
  }

  #scalar(node: Scalar, inBrackets: boolean): DocumentTree {
    if (this.#isNested && node.type === 'PLAIN' && falseSpace.test(node.source ?? ''))
      throw invalidInputError(
        `${this.#file}:${this.#lineOf(node)}: ${quoteExcerpt(node.source ?? '')} has a no-break or full-width space: replace it with an ordinary one, or put the text in quotes`,
      );
    if (inBrackets) this.#checkUnquoted(node, notInBrackets);
    const value = node.value instanceof Uint8Array ? node.value : String(node.value);
    this.#bytes += value.length;
    const isNull = node.type === 'PLAIN' && node.tag === undefined && /^(|~|null|Null|NULL)$/.test(node.source ?? '');
    return isNull || node.tag?.endsWith(':null') === true ? null : value;
  }

  #checkUnquoted(node: Scalar, refused: RegExp): void {
    if (node.type !== 'PLAIN' || !refused.test(node.source ?? '')) return;
    throw invalidInputError(
      `${this.#file}:${this.#lineOf(node)}: ${quoteExcerpt(node.source ?? '')} would be read as data in YAML: if it is a comment, begin it with #; if it is data, put it in straight quotes`,
    );
  }

  #collection(node: unknown, depth: number): DocumentTree {
    if (isSeq(node)) return mapReportingAll(node.items, (item) => this.#tree(item, depth, node.flow === true));
    if (!isMap(node)) return null;
    const fields = new DocumentMap(this.#lineOf(node));
    const inBrackets = node.flow === true;
    const merged: DocumentMap[][] = [];
    mapReportingAll(node.items, ({ key, value }) => {
      if (this.#isNested && isMergeKey(key)) return void merged.push(this.#mergedMaps(value, depth, inBrackets));
      const name = this.#name(key, depth, inBrackets);
      fields.add({ name, value: this.#tree(value, depth, inBrackets), line: this.#lineOf(key) }, this.#file);
    });
    // The map's own entries override the merged ones, and an earlier merged map overrides a later one.
    for (const map of merged.flat())
      for (const field of map.all) if (!fields.has(field.name)) fields.add(field, this.#file);
    return fields;
  }

  #mergedMaps(node: unknown, depth: number, inBrackets: boolean): DocumentMap[] {
    const maps = [this.#tree(node, depth, inBrackets)].flat();
    if (maps.every((map) => map instanceof DocumentMap)) return maps;
    throw invalidInputError(
      `${this.#file}:${this.#lineOf(node)}: << needs a map or a list of maps, as in <<: *defaults`,
    );
  }

  #name(key: unknown, depth: number, inBrackets: boolean): string {
    const tree = this.#tree(key, depth, inBrackets);
    if (isScalar(key)) {
      this.#checkUnquoted(key, notAName);
      if (key.type === 'PLAIN' && key.source?.startsWith('\ufeff') === true)
        throw invalidInputError(
          `${this.#file}:${this.#lineOf(key)}: the name begins with a byte order mark, which can result from concatenating files: remove the mark`,
        );
      return String(key.value);
    }
    if (typeof tree !== 'string') throw invalidInputError(`${this.#file}:${this.#lineOf(key)}: a name must be text`);
    return tree;
  }

  #resolved(alias: Alias): DocumentTree {
    const where = (): string => `${this.#file}:${this.#lineOf(alias)}`;
    const anchor = this.#anchors.get(alias.source);
    if (anchor === undefined)
      throw invalidInputError(`${where()}: undefined anchor &${alias.source}`, 'undefinedAnchor');
    this.#bytes += anchor.bytes;
    this.#aliasBytes += anchor.bytes;
    if (this.#aliasBytes > aliasBytesMax)
      throw invalidInputError(
        `${where()}: too many aliases: they expand to more than ${aliasBytesMax} bytes`,
        'tooManyAliases',
      );
    return anchor.tree;
  }
}

const yamlTooLargeError = (file: string): OperationError =>
  invalidInputError(
    `${file}: the YAML has more than ${yamlTokensMax} tokens: split the file, or convert it to JSON`,
    'yamlTooLarge',
  );

/**
 * All documents of the text.
 * @param line  the line number at which the text begins.
 * @param isNested  whether the nesting gives the keys: `<<` then merges maps, and a space that hides a level is refused
 * @throws OperationError
 */
export function parseYamlTrees(text: string, file: string, line = 1, isNested = false): DocumentTree[] {
  const lines = new LineCounter();
  // Leave duplicate detection to `DocumentMap`, since the YAML parser would compare each name with all previous ones.
  const docs = parseYamlDocuments(text, {
    schema: 'failsafe',
    lineCounter: lines,
    uniqueKeys: false,
    prettyErrors: false,
  });
  const reader = new YamlReader(lines, file, line, isNested);
  return mapReportingAll(docs, (doc) => {
    mapReportingAll(doc.errors, (wrong) => {
      if (wrong instanceof YamlTooLargeError) throw yamlTooLargeError(file);
      const at = line - 1 + lines.linePos(wrong.pos[0]).line;
      const [what = ''] =
        wrong.code === 'RESOURCE_EXHAUSTION' ? ['it is nested too deeply'] : wrong.message.split('\n');
      throw invalidInputError(`${file}:${at}: invalid YAML: ${what.slice(0, 200)}`, 'invalidYaml');
    });
    return reader.document(doc.contents);
  });
}
