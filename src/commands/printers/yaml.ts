/** `-w yaml`: the JSON output as YAML, one document per response. */
import { jsonToYaml, jsonToYamlChunks, yamlChunkChars } from '../../decode/json-yaml.ts';
import { writeStdout } from '../process/output.ts';
import { createJsonLineFormat, formatMessageJson, jsonStyleFromOptions } from './json.ts';
import { wholeRangePrinter, type OutputFormat, type RangeSink, type RangeMetadata } from './response-kinds.ts';
import type { PrintOptions } from './print-options.ts';

export function yamlFormat(options: PrintOptions): OutputFormat {
  const style = jsonStyleFromOptions(options);
  const range = (head: RangeMetadata): RangeSink => {
    const before =
      head.header === undefined
        ? ''
        : `"header":${formatMessageJson('etcdserverpb.ResponseHeader', head.header, style)}`;
    writeStdout(`---\n${before === '' ? '' : jsonToYaml(`{${before}}`)}`);
    let any = false;
    return {
      pairs(kvs) {
        // Convert a limited number of key-value pairs at a time, to bound the memory.
        for (let at = 0; at < kvs.length; at += kvsPerBatch) {
          const list = kvs.slice(at, at + kvsPerBatch).map((kv) => formatMessageJson('mvccpb.KeyValue', kv, style));
          writeYaml(`{"kvs":[${list.join(',')}]}`, (first) => (any ? first.slice(first.indexOf('\n') + 1) : first));
          any = true;
        }
      },
      end() {
        const tail = formatMessageJson('etcdserverpb.RangeResponse', { more: head.more, count: head.count }, style);
        if (tail !== '{}') writeStdout(jsonToYaml(tail));
        else if (before === '' && !any) writeStdout('{}\n');
      },
    };
  };
  return {
    ...createJsonLineFormat(style, (json) => writeYaml(json, (first) => `---\n${first}`)),
    range,
    get: wholeRangePrinter(range),
  };
}

/** Writes in pieces, since the indentation of a decoded value may exceed the size of a string. */
function writeYaml(json: string, begin: (first: string) => string): void {
  let count = 0;
  for (const chunk of jsonToYamlChunks(json, yamlChunkChars)) writeStdout(count++ === 0 ? begin(chunk) : chunk);
}

/** Key-value pairs that are converted at a time. */
const kvsPerBatch = 200;
