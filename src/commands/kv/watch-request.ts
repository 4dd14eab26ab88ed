/** Parses a `watch` line: the key, the range end, and the command to run for each event. */
import { badArgsError } from '../process/exit.ts';
import type { ParsedFlags } from '../cli/flags/flags.ts';
import { quote, argumentToBytes } from '../../base/text/quote.ts';
import { type KeyRange, prefixRange } from './key-range.ts';

export interface WatchArgs {
  /** Key and range end. */
  readonly args: readonly string[];
  /** The command to run; empty for none. */
  readonly exec: readonly string[];
}

/**
 * Parses the arguments of `watch`. `ETCDCTL_WATCH_KEY` and `ETCDCTL_WATCH_RANGE_END` replace
 * missing ones.
 * @param argsBeforeDash  from the parsed flags; -1 without `--`
 * @throws CommandError
 */
export function parseWatchArgs(
  args: readonly string[],
  argsBeforeDash: number,
  env: { key: string; rangeEnd: string },
  dashGiven: boolean,
): WatchArgs {
  if (env.rangeEnd !== '' && env.key === '')
    throw badArgsError(`ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END=${quote(env.rangeEnd)}`);
  const before = argsBeforeDash < 0 ? args : args.slice(0, argsBeforeDash);
  const exec = argsBeforeDash < 0 ? [] : args.slice(argsBeforeDash);
  if (dashGiven && exec.length === 0)
    throw badArgsError('bad number of arguments (found separator --, but no commands)');
  if (env.key !== '') {
    if (before.length > 0) throw badArgsError('bad number of arguments (found conflicting environment key)');
    return { args: env.rangeEnd === '' ? [env.key] : [env.key, env.rangeEnd], exec };
  }
  if (before.length < 1) throw badArgsError('bad number of arguments');
  return { args: before, exec };
}

/**
 * Like `parseWatchArgs`, for a line of `watch --interactive`. etcdctl checks such lines less strictly, so some mistakes
 * are detected only later, when the key range is built from the arguments.
 * @throws CommandError for mistakes that make the program exit
 */
export function parseInteractiveWatchArgs(
  args: readonly string[],
  argsBeforeDash: number,
  env: { key: string; rangeEnd: string },
  dashGiven: boolean,
): WatchArgs {
  if (!dashGiven || args.length === argsBeforeDash || argsBeforeDash < 0)
    return parseWatchArgs(args, argsBeforeDash, env, dashGiven);
  const names = [env.key, env.rangeEnd].filter((n) => n !== '');
  return { args: [...names, ...args.slice(0, argsBeforeDash)], exec: args.slice(argsBeforeDash) };
}

/** As in etcdctl, only the first of three or more arguments counts. @throws CommandError */
export function parseWatchRange(flags: ParsedFlags<{ prefix: 'bool' }>, args: readonly string[]): KeyRange {
  if (args.length < 1) throw badArgsError('bad number of arguments');
  const key = argumentToBytes(args[0] ?? '');
  if (args.length === 2) {
    if (flags.bool('prefix')) throw badArgsError('`range_end` and `--prefix` are mutually exclusive');
    return { key, rangeEnd: argumentToBytes(args[1] ?? '') };
  }
  return flags.bool('prefix') ? prefixRange(key) : { key, rangeEnd: new Uint8Array(0) };
}
