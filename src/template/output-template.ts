/** What JSONPath expressions and Go templates have in common. */
import { stringifyDecodedJson, type JsonTree } from '../decode/json-text.ts';

export interface OutputTemplate {
  whole(answer: JsonTree): string;
  /** Set if the expression can print key-value pairs one by one, so that only one needs to be in memory. */
  readonly pairs:
    | {
        /** The text before the key-value pairs. `head` is the response without them. */
        before(head: JsonTree): string;
        /** The text for one pair; undefined to skip it. */
        pair(kv: JsonTree, head: JsonTree): string | undefined;
        /** The text between two pairs. */
        readonly between: string;
        after(head: JsonTree): string;
      }
    | undefined;
}

export function formatJsonTree(v: JsonTree): string {
  return typeof v === 'string' ? v : stringifyDecodedJson(v);
}

/** Compares two values with `==`, `!=`, `<`, `<=`, `>` or `>=`. Only numbers and strings are ordered. */
export function compareJsonTrees(a: JsonTree, operator: string, b: JsonTree): boolean {
  const numeric = (v: JsonTree): v is number | bigint => typeof v === 'number' || typeof v === 'bigint';
  const comparable = (numeric(a) && numeric(b)) || (typeof a === 'string' && typeof b === 'string');
  // `===` would be false for a bigint and an equal number.
  const same = comparable ? !(a < b) && !(a > b) : stringifyDecodedJson(a) === stringifyDecodedJson(b);
  switch (operator) {
    case '==':
      return same;
    case '!=':
      return !same;
    case '<':
      return comparable && a < b;
    case '<=':
      return comparable && a <= b;
    case '>':
      return comparable && a > b;
    default:
      return comparable && a >= b;
  }
}
