/** The template of `render`. It sees the same data as that of `get --prefix`. */
import type { RangeResponse } from '../../api/gen/etcdserverpb.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { quote } from '../../base/text/quote.ts';
import { parseJsonTree, type JsonTree } from '../../decode/json-text.ts';
import type { ValueDecoder } from '../../decode/values.ts';
import { resolveTemplateMarks } from '../../template/decoded-fields.ts';
import { compileGoTemplate } from '../../template/go-template.ts';
import type { TemplateFunctions } from '../../template/template-functions.ts';
import { formatTemplateValue, templateError } from '../../template/template-value.ts';
import { formatDecodedJson, formatMessageJson, type JsonStyle } from '../printers/json.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { KeyLists } from './key-lists.ts';

type Fields = ReadonlyMap<string, JsonTree>;

export interface FileTemplateOptions {
  readonly prefix: string;
  readonly decode: ValueDecoder | undefined;
  /** Whether a value that `decode` refuses is passed on unchanged, as for `--decode auto`. */
  readonly allowsUndecoded?: boolean;
  readonly env: NodeJS.ProcessEnv;
}

/** @throws OperationError for an invalid template; the result throws it for data that does not fit the template */
export function compileFileTemplate(
  text: string,
  { prefix, decode, allowsUndecoded = false, env }: FileTemplateOptions,
): (snapshot: RangeResponse) => string {
  const decodeToJson = (bytes: Uint8Array): string | undefined => {
    try {
      return formatDecodedJson(decode?.(bytes), 'template');
    } catch (error) {
      if (allowsUndecoded) return undefined;
      throw error;
    }
  };
  const style: JsonStyle = { utf8: true, hexIds: false, zeroValues: true, value: decodeToJson };
  const convert = (type: string, message: object): Fields =>
    resolveTemplateMarks(parseJsonTree(formatMessageJson(type, message, style))) as Fields;
  // Most keys stay the same from one rendering to the next.
  const converted = new WeakMap<KeyValue, Fields>();
  const convertKey = (kv: KeyValue): Fields => {
    try {
      const fields = converted.get(kv) ?? convert('mvccpb.KeyValue', kv);
      converted.set(kv, fields);
      return fields;
    } catch {
      // The decoder's own message may quote the value, which may be a secret.
      const message = `cannot decode the value of ${quote(kv.key)}; \`get --decode\` shows why, and --decode auto accepts mixed formats`;
      throw new CommandError(ExitCode.Error, message, { reason: 'undecodableValue' });
    }
  };

  const directory = prefix.replace(/\/?$/, '/');
  let kvs: readonly Fields[] = [];
  let valuesByKey: Map<unknown, JsonTree | undefined> | undefined;
  let lists: KeyLists | undefined;
  const functions: TemplateFunctions = {
    getv([name, fallback]) {
      const key = formatTemplateValue(name);
      valuesByKey ??= new Map(kvs.map((kv) => [kv.get('key'), kv.get('value')]));
      const value =
        valuesByKey.get(key) ??
        valuesByKey.get(prefix + key) ??
        valuesByKey.get(directory + key.replace(/^\//, '')) ??
        fallback;
      if (value === undefined) throw templateError(`there is no key ${quote(key)} in the prefix ${quote(prefix)}`);
      return value;
    },
    getlist([name]) {
      const key = formatTemplateValue(name);
      lists ??= new KeyLists(kvs);
      const items = lists.find(key) ?? lists.find(prefix + key) ?? lists.find(directory + key.replace(/^\//, ''));
      if (items === undefined) throw templateError(`there is no list ${quote(key)} in the prefix ${quote(prefix)}`);
      return items;
    },
    getenv: ([name, fallback = '']) => (Object.hasOwn(env, String(name)) && env[String(name)]) || fallback,
  };
  const template = compileGoTemplate(text, { strict: true, functions });
  return (snapshot) => {
    kvs = snapshot.kvs.map(convertKey);
    valuesByKey = lists = undefined;
    return template.whole(new Map(convert('etcdserverpb.RangeResponse', { ...snapshot, kvs: [] })).set('kvs', kvs));
  };
}
