/** Converts parsed YAML to maps, lists and scalars, in time linear in the size of the result. */
import { type Document, isAlias, isCollection, isMap, isPair, isScalar, isSeq, type Pair, type Scalar } from 'yaml';
import { ProtoDecodeError } from '../api/proto-io.ts';
import { YamlTooLargeError } from '../base/text/yaml-documents.ts';
import { hasImplicitType } from './yaml-scalar.ts';

/** Deepest nesting that is accepted. */
const depthMax = 500;
/** Maximum number of characters that alias expansion may add, since aliases can make a short text grow enormously. */
const aliasCharsMax = 16 * 1024 * 1024;
/** Number of characters that each value counts towards `aliasCharsMax`, in addition to its content. */
const valueChars = 8;

/** Everything by which a parser can tell two scalars apart. The `source` of a string has no quotes or escapes. */
function fingerprintScalar({ tag, type, value, source = '' }: Scalar): string {
  const isImplicit = tag === undefined && type === 'PLAIN' && hasImplicitType(source);
  return JSON.stringify([tag, typeof value, isImplicit, source]);
}

export class YamlConverter {
  readonly #text: string;
  readonly #isFingerprint: boolean;
  readonly #anchors = new Map<string, { readonly content: unknown; readonly chars: number }>();
  #chars = 0;
  #aliasChars = 0;

  /**
   * @param text  the source of the documents, for line numbers
   * @param mode  `fingerprint` keeps tags, and replaces each scalar by a description of how it was written
   */
  constructor(text: string, mode: 'content' | 'fingerprint') {
    this.#text = text;
    this.#isFingerprint = mode === 'fingerprint';
  }

  /** @throws ProtoDecodeError */
  convert(doc: Document): unknown {
    const [error] = doc.errors;
    if (error instanceof YamlTooLargeError) throw new ProtoDecodeError(error.message);
    if (error?.code === 'RESOURCE_EXHAUSTION') throw this.#invalid('it is nested too deeply', { range: error.pos });
    if (error !== undefined) throw this.#invalid(error.message.split('\n', 1)[0] ?? '', { range: error.pos });
    this.#anchors.clear();
    return this.#content(doc.contents, 0);
  }

  #invalid(cause: string, node: unknown): ProtoDecodeError {
    const offset = (node as { readonly range?: readonly number[] } | null)?.range?.[0] ?? 0;
    return new ProtoDecodeError(`invalid YAML: ${cause} at line ${this.#text.slice(0, offset).split('\n').length}`);
  }

  #content(node: unknown, depth: number): unknown {
    if (depth > depthMax) throw this.#invalid('it is nested too deeply', node);
    if (isAlias(node)) {
      const anchor = this.#anchors.get(node.source);
      if (anchor === undefined) throw this.#invalid(`the anchor &${node.source} is not defined before its alias`, node);
      this.#chars += anchor.chars;
      this.#aliasChars += anchor.chars;
      if (this.#aliasChars > aliasCharsMax) throw this.#invalid('too many aliases', node);
      return anchor.content;
    }
    const before = this.#chars;
    this.#chars += valueChars;
    let content: unknown = null;
    if (isScalar(node)) {
      // JSON has no dates or bytes, so these stay as they were written.
      content = node.value instanceof Date || node.value instanceof Uint8Array ? node.source : node.value;
      if (this.#isFingerprint && typeof content !== 'symbol') content = fingerprintScalar(node);
      this.#chars += node.source?.length ?? 0;
    } else if (isSeq(node)) content = node.items.map((item) => this.#content(item, depth + 1));
    else if (isMap(node)) content = this.#map(node.items, depth + 1);
    else if (isPair(node)) content = this.#map([node], depth + 1);
    if (this.#isFingerprint && isCollection(node) && node.tag !== undefined) {
      if (content instanceof Map) content.set('tag', node.tag);
      else (content as unknown[]).push(node.tag);
    }
    const name = (node as { readonly anchor?: string } | null)?.anchor;
    if (name !== undefined) this.#anchors.set(name, { content, chars: this.#chars - before });
    return content;
  }

  #map(pairs: readonly Pair[], depth: number): Map<unknown, unknown> {
    const map = new Map<unknown, unknown>();
    const own = new Set<unknown>();
    for (const pair of pairs) {
      const [key, value] = [this.#content(pair.key, depth), this.#content(pair.value, depth)];
      // The parser turns the merge key `<<` into a symbol.
      if (typeof key === 'symbol') this.#merge(map, value, pair.key);
      else if (own.has(key)) throw this.#invalid('map keys must be unique', pair.key);
      else {
        own.add(key);
        map.set(key, value);
      }
    }
    return map;
  }

  #merge(map: Map<unknown, unknown>, sources: unknown, node: unknown): void {
    for (const source of Array.isArray(sources) ? (sources as unknown[]) : [sources]) {
      if (!(source instanceof Map)) throw this.#invalid('only maps can be merged', node);
      for (const [key, value] of source as Map<unknown, unknown>) if (!map.has(key)) map.set(key, value);
    }
  }
}
