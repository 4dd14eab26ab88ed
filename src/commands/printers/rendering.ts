/**
 * `--jsonpath` and `--template`: prints answers in the user's own format, with the data of
 * `-w json --utf8`.
 */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { jsonOf, parseJson, type Tree } from '../../decode/json-text.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { Collected } from '../process/output.ts';
import { jsonTexts, messageJson, styleOf } from './json.ts';
import { atOnce, type Format, type RangeHead, type RangeSink } from './kinds.ts';
import type { PrintOptions } from './printer.ts';

export interface Rendering {
  whole(answer: Tree): string;
  /** For expressions that can print pairs one by one, so that only one is in memory. */
  readonly pairs:
    | {
        /** The text before the pairs. `head`: the answer without pairs. */
        before(head: Tree): string;
        /** The text for one pair; undefined to skip it. */
        pair(kv: Tree, head: Tree): string | undefined;
        /** The text between two pairs. */
        readonly between: string;
        after(head: Tree): string;
      }
    | undefined;
}

/** Maximum number of bytes of keys and values in memory, for expressions that need all of them. */
const heldMax = 64 * 1024 * 1024;

export function textOfTree(v: Tree): string {
  return typeof v === 'string' ? v : jsonOf(v);
}

/**
 * Compares two values with `==`, `!=`, `<`, `<=`, `>` or `>=`. Only numbers and texts have an
 * order.
 */
export function compareTrees(a: Tree, operator: string, b: Tree): boolean {
  const numeric = (v: Tree): v is number | bigint => typeof v === 'number' || typeof v === 'bigint';
  const comparable = (numeric(a) && numeric(b)) || (typeof a === 'string' && typeof b === 'string');
  // `===` would be false for a bigint and an equal number.
  const same = comparable ? !(a < b) && !(a > b) : jsonOf(a) === jsonOf(b);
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

export function renderedFormat(options: PrintOptions, rendering: Rendering): Format {
  const style = { ...styleOf(options), utf8: true };
  const terminal = process.stdout.isTTY === true;
  const finish = (out: Collected, text: string): void => {
    // As in kubectl, only the expression adds line ends. On a terminal, add one for the prompt.
    out.text(terminal && !text.endsWith('\n') ? `${text}\n` : text);
    out.flush();
  };
  const texts = jsonTexts(style, (json) => finish(new Collected(), rendering.whole(parseJson(json))));
  const { pairs } = rendering;
  const held = (head: RangeHead): RangeSink => {
    const all: KeyValue[] = [];
    let bytes = 0;
    return {
      pairs: (kvs) => {
        for (const kv of kvs) {
          all.push(kv);
          bytes += kv.key.length + kv.value.length;
        }
        if (bytes > heldMax)
          throw new CommandError(
            ExitCode.Error,
            'too much for one expression: take fewer keys (--limit), or go through them in one range over .kvs',
          );
      },
      end: () => texts.get?.({ ...head, kvs: all }),
    };
  };
  const range = (head: RangeHead): RangeSink => {
    if (pairs === undefined) return held(head);
    const out = new Collected();
    const answer = parseJson(messageJson('etcdserverpb.RangeResponse', { ...head, kvs: [] }, style));
    out.text(pairs.before(answer));
    let between = '';
    let last = '';
    return {
      pairs: (kvs) => {
        for (const kv of kvs) {
          const text = pairs.pair(parseJson(messageJson('mvccpb.KeyValue', kv, style)), answer);
          if (text === undefined) continue;
          out.text(between + text);
          ({ between } = pairs);
          last = text === '' ? last : text;
        }
      },
      end: () => {
        const text = pairs.after(answer);
        if (text === '' && last.endsWith('\n')) out.flush();
        else finish(out, text);
      },
    };
  };
  return { ...texts, range, get: atOnce(range) };
}
