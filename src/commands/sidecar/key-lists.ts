/** Reassembles the lists that `--flatten` has stored, for the template function `getlist`. */
import type { JsonTree } from '../../decode/json-text.ts';

interface KeyNode {
  value?: JsonTree | undefined;
  readonly children: Map<string, KeyNode>;
}

/** Deeper keys are left out, so that no key can overflow the stack. */
const levelsMax = 200;

export class KeyLists {
  readonly #root: KeyNode = { children: new Map() };

  /** @param kvs  each with the fields `key` and `value` */
  constructor(kvs: readonly ReadonlyMap<string, JsonTree>[]) {
    for (const kv of kvs) {
      const names = String(kv.get('key')).split('/');
      if (names.length > levelsMax) continue;
      let node = this.#root;
      for (const name of names) {
        const child = node.children.get(name) ?? { children: new Map() };
        node.children.set(name, child);
        node = child;
      }
      node.value = kv.get('value');
    }
  }

  /** The items below a key, in numeric order. An empty value is an empty list. Undefined if there is no list. */
  find(key: string): JsonTree[] | undefined {
    let node: KeyNode | undefined = this.#root;
    for (const name of key === '' ? [] : key.replace(/\/$/, '').split('/')) node = node?.children.get(name);
    const items = node === undefined ? [] : listItems(node);
    return items.length > 0 || node?.value === '' ? items.map(toValue) : undefined;
  }
}

const listItems = ({ children }: KeyNode): KeyNode[] =>
  [...children]
    .filter(([name]) => /^\d+$/.test(name))
    .sort(([a], [b]) => Number(a) - Number(b))
    .map(([, item]) => item);

function toValue(node: KeyNode): JsonTree {
  const { children, value = '' } = node;
  if (children.size === 0) return value;
  const items = listItems(node);
  // Numeric names such as port numbers are not list indexes.
  if (items.length === children.size && children.has('0')) return items.map(toValue);
  return new Map([...children].map(([name, child]) => [name, toValue(child)]));
}
