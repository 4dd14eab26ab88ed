/** `--to`, for the commands that read key-value files. */
import { emptyBytes } from '../../base/bytes.ts';
import { argumentToBytes } from '../../base/text/quote.ts';
import type { KeyValueFile } from '../../bulk/formats/key-value-file.ts';
import { replaceKeyPrefix } from '../../bulk/import-plan.ts';
import type { ParsedFlags } from '../cli/flags/flags.ts';
import type { FlagsOf, FlagSpec } from '../cli/spec.ts';
import { createSlashCheck } from '../cli/warnings/prefix-warnings.ts';
import { badArgsError } from '../process/exit.ts';

export const targetPrefixFlag = {
  name: 'to',
  type: 'string',
  empty: 'allowed',
  value: 'PREFIX',
  usage: 'put the keys under this prefix; in an export, it replaces the exported prefix',
  complete: 'keys',
} as const satisfies FlagSpec;

export interface KeyTarget {
  /** The prefix of all keys in the cluster, if it is known. */
  readonly prefix: Uint8Array | undefined;
  /** Converts a key of the file to its name in the cluster. @throws OperationError */
  readonly rename: (key: Uint8Array) => Uint8Array;
}

/** @throws CommandError */
export function parseKeyTarget(flags: ParsedFlags<FlagsOf<[typeof targetPrefixFlag]>>, file: KeyValueFile): KeyTarget {
  if (!flags.given('to')) return { prefix: file.prefix, rename: (key) => key };
  const prefixes = { from: file.prefix ?? emptyBytes, to: argumentToBytes(flags.string('to')) };
  if (file.prefix === undefined && prefixes.to.length === 0)
    throw badArgsError(
      `--to is empty, and ${file.name} has no exported prefix to remove: give it a value, or leave the flag out`,
      'emptyFlagValue',
    );
  const checkSlash = createSlashCheck(prefixes);
  return {
    prefix: prefixes.to,
    rename(key) {
      const renamed = replaceKeyPrefix(key, prefixes);
      checkSlash(key);
      return renamed;
    },
  };
}
