/** The reverse of `flatten.ts`: builds a YAML or JSON document that flattens to exactly the given keys. */
import { isUtf8 } from 'node:buffer';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { asBuffer } from '../../base/bytes.ts';
import { OperationError } from '../../base/operation-error.ts';
import { quote } from '../../base/text/quote.ts';
import { hasTooManyYamlTokens } from '../../base/text/yaml-documents.ts';
import { jsonToYaml } from '../../decode/json-yaml.ts';
import { appendSlash, endsInWord } from '../prefix-checks.ts';
import { documentDepthMax, DocumentMap, type DocumentTree, isDocumentList } from './document-tree.ts';
import { flattenedKeysMax, isApplicationDocument } from './flatten.ts';
import { flattenedYamlBytesMax, inputTextBytesMax, yamlBytesMax } from './input-text.ts';

type Branch = Map<string, Branch | string>;

/** Texts that the YAML reader would refuse or change without quotes, and blocks whose indentation is hard to see. */
const needsQuotes = /^(=$|\/\/|\/\*|[\s;“„‘])|\u3000|[^\P{Cc}\n]| \n|\n +$/u;
/** Texts that only the more lenient YAML 1.1 parsers take for a number or a date, such as `e5`, `08:30` and `2027-1-4`. */
const resemblesNumber = [
  /^[-+]?(\d[\d_]*)?(\.[\d_]*|(\.[\d_]*)?[eE][-+]?\d+)$/,
  /^[-+]?\d[\d_]*(:[0-5]?\d)+$/,
  /^\d{4}-\d\d?-\d\d?(([Tt]|[ \t]+)\d\d?:\d\d?:\d\d?(\.\d+)?([ \t]*(Z|[-+][012]?\d(:\d\d)?))?)?$/,
];

const noNestedFormError = (what: string): OperationError =>
  new OperationError('invalidInput', `nothing was exported: ${what}; \`export\` without --nested has no such limit`, {
    reason: 'noNestedForm',
  });

export class NestedDocument {
  readonly #prefix: Uint8Array;
  readonly #root: Branch = new Map();
  #keys = 0;
  #bytes = 0;

  /** @param prefix  is removed from all keys */
  constructor(prefix: Uint8Array) {
    this.#prefix = prefix;
  }

  /** Call it in key order. @throws OperationError if the key has no nested form */
  add({ key, value, lease }: Pick<KeyValue, 'key' | 'value' | 'lease'>): void {
    const refuse = (why: string): OperationError => noNestedFormError(`the key ${quote(key)} ${why}`);
    const rest = asBuffer(key).subarray(this.#prefix.length);
    const names = rest.toString().split('/');
    this.#bytes += rest.length + value.length;
    if (!isUtf8(rest) || !isUtf8(value)) throw refuse(`has a binary ${isUtf8(rest) ? 'value' : 'name'}`);
    if (lease !== 0n) throw refuse('has a lease, which applying the file would remove');
    if (rest.length === 0) throw refuse('is the prefix itself');
    if (names[0] === '' && endsInWord(this.#prefix))
      throw refuse(`needs the prefix ${quote(appendSlash(this.#prefix))}`);
    if (names.length > documentDepthMax) throw refuse(`has more than ${documentDepthMax} levels`);
    if (++this.#keys > flattenedKeysMax || this.#bytes > inputTextBytesMax)
      throw refuse(`takes the file above ${flattenedKeysMax} keys or ${inputTextBytesMax} bytes`);
    let branch = this.#root;
    for (const [i, name] of names.slice(0, -1).entries()) {
      const child: Branch | string = branch.get(name) ?? new Map();
      if (typeof child === 'string')
        throw refuse(`is below ${this.#quoteKey(names.slice(0, i + 1).join('/'))}, which also has a value`);
      branch.set(name, child);
      branch = child;
    }
    branch.set(names.at(-1) ?? '', asBuffer(value).toString());
  }

  /** @throws OperationError if `--flatten` would not read the text back */
  format(format: 'yaml' | 'json'): string {
    const content = toContent(this.#chooseRoot());
    const text = format === 'json' ? `${JSON.stringify(content, undefined, 2)}\n` : formatYaml(content);
    const bytesMax = format === 'json' ? inputTextBytesMax : yamlBytesMax;
    if (Buffer.byteLength(text) > bytesMax)
      throw noNestedFormError(`a ${format} file may have at most ${bytesMax} bytes`);
    if (format === 'yaml' && (this.#bytes > flattenedYamlBytesMax || hasTooManyYamlTokens(text)))
      throw noNestedFormError('the keys are too many or too large for a YAML file, so pass --format json');
    return text;
  }

  #chooseRoot(): DocumentTree {
    const tree = toTree(this.#root);
    const isSops = tree instanceof DocumentMap && tree.get('sops') instanceof DocumentMap;
    if (isApplicationDocument(tree) && !isSops) return tree;
    // A list of records is another format, but a map of them is not.
    if (isDocumentList(tree)) return toMap(this.#root);
    const names = [...this.#root.keys()].filter((name) =>
      /^(sops|keys?|key_base64|value|export|header|kind)$/i.test(name),
    );
    throw noNestedFormError(
      `because of ${names.map((name) => this.#quoteKey(name)).join(' and ')}, the file would be read as another format`,
    );
  }

  #quoteKey(name: string): string {
    return quote(Buffer.concat([this.#prefix, Buffer.from(name)]));
  }
}

/** Names from 0 without a gap become a list. */
function toTree(node: Branch | string): DocumentTree {
  if (typeof node === 'string') return node;
  const items = Array.from({ length: node.size }, (_, i) => node.get(String(i)));
  return items.length > 0 && items.every((item) => item !== undefined) ? items.map(toTree) : toMap(node);
}

function toMap(branch: Branch): DocumentMap {
  const map = new DocumentMap(0);
  for (const [name, node] of branch) map.add({ name, value: toTree(node), line: 0 }, '');
  return map;
}

/** Numbers and booleans lose their quotes, but only if they are then written exactly as they are stored. */
function toContent(tree: DocumentTree): unknown {
  if (isDocumentList(tree)) return tree.map(toContent);
  if (tree instanceof DocumentMap)
    return Object.fromEntries(tree.all.map(({ name, value }) => [name, toContent(value)]));
  if (tree === 'true' || tree === 'false') return tree === 'true';
  return typeof tree === 'string' && /^-?[\d.]{1,15}$/.test(tree) && String(Number(tree)) === tree
    ? Number(tree)
    : tree;
}

function formatYaml(content: unknown): string {
  const isQuoted = (text: string): boolean => needsQuotes.test(text) || resemblesNumber.some((form) => form.test(text));
  // The marker identifies the format in a pipe, whatever the first name looks like.
  return `---\n${jsonToYaml(JSON.stringify(content), isQuoted)}`;
}
