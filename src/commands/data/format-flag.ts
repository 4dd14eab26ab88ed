/** `--format` and `--flatten`, for the commands that read key-value files. */
import { keyValueFileFormats, type KeyValueFileFormat } from '../../bulk/formats/file-format.ts';
import type { ParsedFlags } from '../cli/flags/flags.ts';
import type { FlagsOf, FlagSpec } from '../cli/spec.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { KV } from '../../api/gen/methods.ts';
import type { StoredValues } from '../../bulk/formats/properties-as-env.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { writeStderr } from '../process/output.ts';
import { argumentToBytes } from '../../base/text/quote.ts';
import type { targetPrefixFlag } from './target-prefix.ts';

export const inputFormatFlag = {
  name: 'format',
  type: 'string',
  value: 'FORMAT',
  usage:
    'format of the input, instead of detecting it: json, yaml, csv, properties, env, dotenv (allows trailing comments and $) or docker-env (literal values)',
  complete: keyValueFileFormats,
} as const satisfies FlagSpec;

export const flattenFlag = {
  name: 'flatten',
  type: 'bool',
  usage:
    'read nested YAML and JSON: `server: {port: 80}` becomes server/port, and list items become NAME/0, NAME/1 and so on',
} as const satisfies FlagSpec;

/** Returns undefined if the flag is not given. @throws CommandError */
export function parseInputFormat(
  flags: ParsedFlags<FlagsOf<[typeof inputFormatFlag]>>,
): KeyValueFileFormat | undefined {
  if (!flags.given('format')) return undefined;
  const name = flags.string('format');
  const format = keyValueFileFormats.find((known) => known === (name === 'jsonl' ? 'json' : name));
  if (format === undefined)
    throw new CommandError(ExitCode.BadFeature, `unknown --format ${name}: use ${keyValueFileFormats.join(', ')}`, {
      reason: 'unknownInputFormat',
    });
  return format;
}

/** The values in the command's cluster, which decide how an ambiguous file is read without `--format`. */
export const storedValues = (inv: CommandInvocation<FlagsOf<[typeof targetPrefixFlag]>>): StoredValues => ({
  async read(keyInFile) {
    const key = Buffer.concat([argumentToBytes(inv.flags.string('to')), keyInFile]);
    return (await inv.call(KV.range, { key })).kvs[0]?.value;
  },
  warn: (text) => writeStderr(`Warning: ${text}\n`),
});
