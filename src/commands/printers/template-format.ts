/**
 * `--jsonpath` and `--template`: prints answers in the user's own format, with the data of
 * `-w json --utf8`.
 */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { stringifyDecodedJson, parseJsonTree, type JsonTree } from '../../decode/json-text.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { BufferedStdout } from '../process/output.ts';
import { createJsonLineFormat, formatMessageJson, jsonStyleFromOptions } from './json.ts';
import { wholeRangePrinter, type OutputFormat, type RangeMetadata, type RangeSink } from './response-kinds.ts';
import type { PrintOptions } from './printer.ts';

export interface OutputTemplate {
  whole(answer: JsonTree): string;
  /** For expressions that can print pairs one by one, so that only one is in memory. */
  readonly pairs:
    | {
        /** The text before the pairs. `head`: the answer without pairs. */
        before(head: JsonTree): string;
        /** The text for one pair; undefined to skip it. */
        pair(kv: JsonTree, head: JsonTree): string | undefined;
        /** The text between two pairs. */
        readonly between: string;
        after(head: JsonTree): string;
      }
    | undefined;
}

/** Maximum number of bytes of keys and values in memory, for expressions that need all of them. */
const bufferedBytesMax = 64 * 1024 * 1024;

export function formatJsonTree(v: JsonTree): string {
  return typeof v === 'string' ? v : stringifyDecodedJson(v);
}

/**
 * Compares two values with `==`, `!=`, `<`, `<=`, `>` or `>=`. Only numbers and texts have an
 * order.
 */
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

export function templateOutputFormat(options: PrintOptions, rendering: OutputTemplate): OutputFormat {
  const style = { ...jsonStyleFromOptions(options), utf8: true };
  const terminal = process.stdout.isTTY === true;
  const finish = (out: BufferedStdout, text: string): void => {
    // As in kubectl, only the expression adds line ends. On a terminal, add one for the prompt.
    out.text(terminal && !text.endsWith('\n') ? `${text}\n` : text);
    out.flush();
  };
  const texts = createJsonLineFormat(style, (json) =>
    finish(new BufferedStdout(), rendering.whole(parseJsonTree(json))),
  );
  const { pairs } = rendering;
  const held = (head: RangeMetadata): RangeSink => {
    const all: KeyValue[] = [];
    let bytes = 0;
    return {
      pairs: (kvs) => {
        for (const kv of kvs) {
          all.push(kv);
          bytes += kv.key.length + kv.value.length;
        }
        if (bytes > bufferedBytesMax)
          throw new CommandError(
            ExitCode.Error,
            'too much for one expression: take fewer keys (--limit), or go through them in one range over .kvs',
          );
      },
      end: () => texts.get?.({ ...head, kvs: all }),
    };
  };
  const range = (head: RangeMetadata): RangeSink => {
    if (pairs === undefined) return held(head);
    const out = new BufferedStdout();
    const answer = parseJsonTree(formatMessageJson('etcdserverpb.RangeResponse', { ...head, kvs: [] }, style));
    out.text(pairs.before(answer));
    let between = '';
    let last = '';
    return {
      pairs: (kvs) => {
        for (const kv of kvs) {
          const text = pairs.pair(parseJsonTree(formatMessageJson('mvccpb.KeyValue', kv, style)), answer);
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
  return { ...texts, range, get: wholeRangePrinter(range) };
}
