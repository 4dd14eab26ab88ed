/** `--jsonpath` and `--template`: prints responses in the user's own format, with the data of `-w json --utf8`. */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { parseJsonTree, type JsonTree } from '../../decode/json-text.ts';
import { templateMarkPrefix } from '../../decode/template-marks.ts';
import { resolveTemplateMarks } from '../../template/decoded-fields.ts';
import { isTerminal } from '../process/caller.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { BufferedStdout } from '../process/output.ts';
import { createJsonLineFormat, formatMessageJson, jsonStyleFromOptions } from './json.ts';
import { wholeRangePrinter, type OutputFormat, type RangeMetadata, type RangeSink } from './response-kinds.ts';
import type { OutputTemplate } from '../../template/output-template.ts';
import type { PrintOptions } from './print-options.ts';
import { argumentToBytes } from '../../base/text/quote.ts';

/** Limits for expressions that need all keys and values in memory. A pair also takes about 2.5 kB itself. */
const bufferedBytesMax = 64 * 1024 * 1024;
const bufferedKeysMax = 500_000;

export function templateOutputFormat(options: PrintOptions, rendering: OutputTemplate): OutputFormat {
  const style = { ...jsonStyleFromOptions(options), utf8: true };
  const parse = (json: string): JsonTree => {
    const tree = parseJsonTree(json);
    return json.includes(templateMarkPrefix) ? resolveTemplateMarks(tree) : tree;
  };
  const terminal = isTerminal(1);
  const finish = (out: BufferedStdout, text: string): void => {
    // As in kubectl, only the template or JSONPath expression adds newlines. On a terminal, add a final one so that the
    // shell prompt starts on its own line.
    out.bytes(argumentToBytes(terminal && !text.endsWith('\n') ? `${text}\n` : text));
    out.flush();
  };
  const texts = createJsonLineFormat(style, (json) => finish(new BufferedStdout(), rendering.whole(parse(json))));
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
        if (bytes > bufferedBytesMax || all.length > bufferedKeysMax)
          throw new CommandError(
            ExitCode.Error,
            'too much data to hold in memory for this expression: request fewer keys (--limit), or use a single range over .kvs, which is streamed',
          );
      },
      end: () => texts.get?.({ ...head, kvs: all }),
    };
  };
  const range = (head: RangeMetadata): RangeSink => {
    if (pairs === undefined) return held(head);
    const out = new BufferedStdout();
    const answer = parse(formatMessageJson('etcdserverpb.RangeResponse', { ...head, kvs: [] }, style));
    out.bytes(argumentToBytes(pairs.before(answer)));
    let between = '';
    let last = '';
    return {
      pairs: (kvs) => {
        for (const kv of kvs) {
          const text = pairs.pair(parse(formatMessageJson('mvccpb.KeyValue', kv, style)), answer);
          if (text === undefined) continue;
          out.bytes(argumentToBytes(between + text));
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
