/**
 * Parses the lines of an interactively typed transaction. Unlike in scripts, quotes are needed only around spaces, no
 * word is ignored, and errors have a position.
 */
import type { Compare, RequestOp } from '../../api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { findCommand } from '../cli/find-command.ts';
import { FlagError, HelpRequested } from '../cli/flags/flag-errors.ts';
import { ParsedFlags } from '../cli/flags/flags.ts';
import {
  cutComment,
  InvalidEscapeError,
  splitLineIntoWords,
  unclosedQuoteAt,
  wordStartOffsets,
  type PartialLine,
  splitPartialLine,
} from '../cli/terminal/words.ts';
import { quote } from '../../base/text/quote.ts';
import { compareTargets, parseCompare, parseTxnRequestOp, txnCommands, type TxnLineFlags } from './txn-syntax.ts';
import { OperationError } from '../../base/operation-error.ts';

/** A mistake in a line. */
export class TxnLineError extends Error {
  /** The index of the first wrong character. */
  readonly at: number;

  constructor(at: number, text: string) {
    super(text);
    this.at = at;
  }
}

/** Reads a line from left to right, skipping spaces between its parts. */
class Cursor {
  readonly #line: string;
  at = 0;

  constructor(line: string) {
    this.#line = line;
    this.take(/(?:)/y);
  }

  /** The text that a sticky pattern matches here; undefined if it does not. */
  take(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.at;
    const text = pattern.exec(this.#line)?.[0];
    this.at += text?.length ?? 0;
    while (/[ \t]/.test(this.#line.charAt(this.at))) this.at++;
    return text;
  }

  /** Reads a quoted string, or else unquoted text that matches the pattern `bare`. @throws TxnLineError */
  text(bare: RegExp, missing: string): string {
    const start = this.at;
    if (!/["'`]/.test(this.#line.charAt(start))) {
      const text = this.take(bare);
      if (text === undefined) throw new TxnLineError(start, missing);
      return text;
    }
    const quoted = this.take(/"(?:\\.|[^"\\])*"|'[^']*'|`[^`]*`/y);
    if (quoted === undefined) throw new TxnLineError(start, 'this quote is not closed');
    return quoted.startsWith('"')
      ? withErrorPosition(start, () => splitLineIntoWords(quoted)[0] ?? '')
      : quoted.slice(1, -1);
  }
}

/** Adds a position to errors thrown by `parse`. */
function withErrorPosition<T>(at: number, parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    if (!(error instanceof OperationError)) throw error;
    throw new TxnLineError(
      at,
      error instanceof InvalidEscapeError
        ? 'unknown escape in double quotes: write a backslash as \\\\'
        : error.message,
    );
  }
}

/** Parses a condition such as `value(foo) = bar` or `version("a b")>0`. @throws TxnLineError */
export function parseInteractiveCompare(line: string): MessageInit<Compare> {
  const cursor = new Cursor(line);
  const start = cursor.at;
  const target = cursor.take(/\w*/y) ?? '';
  if (/^(put|get|del)$/.test(target))
    throw new TxnLineError(start, 'requests come in the next section: end the compares with an empty line');
  if (!Object.hasOwn(compareTargets, target))
    throw new TxnLineError(start, 'expected value, version, create, mod or lease');
  if (cursor.take(/\(/y) === undefined)
    throw new TxnLineError(cursor.at, `expected a key in parentheses, as in ${target}(foo)`);
  const keyAt = cursor.at;
  const key = cursor.text(/[^ \t)]+/y, 'expected a key');
  if (key === '') throw new TxnLineError(keyAt, 'expected a key');
  if (cursor.take(/\)/y) === undefined)
    throw new TxnLineError(cursor.at, 'expected ); put a key with spaces in quotes');
  const operatorAt = cursor.at;
  const operator = cursor.take(/[=!<>]+/y)?.replace(/^==$/, '=') ?? '';
  if (!['=', '!=', '<', '>'].includes(operator))
    throw new TxnLineError(operatorAt, 'expected one of the operators =, !=, < and >');
  const valueAt = cursor.at;
  const value = cursor.text(/[^ \t]+/y, 'expected a value; write "" for an empty one');
  if (cursor.at < line.length && !/^\s#/.test(line.slice(cursor.at - 1)))
    throw new TxnLineError(cursor.at, 'unexpected text: write one compare per line, and a value with spaces in quotes');
  try {
    return parseCompare(`${target}(${quote(key)}) ${operator} ${quote(value)}`);
  } catch (error) {
    if (!(error instanceof OperationError)) throw error;
    throw new TxnLineError(valueAt, target === 'lease' ? 'expected a lease ID in hexadecimal' : 'expected an integer');
  }
}

/** Parses a `put`, `get` or `del` line. @throws TxnLineError */
export function parseInteractiveRequestOp(typed: string): MessageInit<RequestOp> {
  const line = withErrorPosition(0, () => cutComment(typed, 'txn'));
  const unclosed = unclosedQuoteAt(line);
  if (unclosed >= 0) throw new TxnLineError(unclosed, 'this quote is not closed');
  const starts = wordStartOffsets(line);
  const words = starts.map((start, i) =>
    withErrorPosition(start, () => splitLineIntoWords(line.slice(start, starts[i + 1]))[0] ?? ''),
  );
  const [name = ''] = words;
  if (!/^(put|get|del)$/.test(name)) throw new TxnLineError(starts[0] ?? 0, 'expected put, get or del');
  const { path } = findCommand(txnCommands, [name], { program: '', globals: [] });
  const flags = new ParsedFlags<TxnLineFlags>(path.spec.flags ?? [], { removed: path.spec.removedFlags });
  try {
    flags.parse(words.slice(1));
  } catch (error) {
    if (error instanceof HelpRequested)
      throw new TxnLineError(line.length, 'help is not available inside a transaction: see `txn --help`');
    if (!(error instanceof FlagError)) throw error;
    throw new TxnLineError(starts[flags.lastWordIndex + 1] ?? line.length, error.message);
  }
  const [key, value, extra] = flags.args;
  if (key === undefined && !(name === 'get' && flags.bool('prefix')))
    throw new TxnLineError(line.length, 'expected a key');
  if (extra !== undefined)
    throw new TxnLineError(
      starts[words.lastIndexOf(extra)] ?? 0,
      'unexpected word: put a key or a value with spaces in quotes',
    );
  if (name === 'put' && value === undefined && !flags.bool('ignore-value'))
    throw new TxnLineError(line.length, 'expected a value; write "" for an empty one');
  return withErrorPosition(starts[1] ?? 0, () =>
    parseTxnRequestOp(key === undefined ? `${line} ""` : line, { isTsetcd: true }),
  );
}

/** Finds the key that is being typed in a condition. @throws CommandError */
export function findComparedKey(text: string): PartialLine | undefined {
  const [start] = /^\s*\w+\s*\(\s*/.exec(text) ?? [];
  if (start === undefined || /^[^"'].*\)/.test(text.slice(start.length))) return undefined;
  const { words } = splitPartialLine(text.slice(start.length), 'txn');
  return words.length === 1 ? { words, lastAt: start.length } : undefined;
}

/** Finds the first key of a request, if it is being typed. @throws CommandError */
export function findRequestKey(text: string): PartialLine | undefined {
  const found = splitPartialLine(text, 'txn');
  return found.words.length > 1 && found.words.slice(1, -1).every((word) => /^--([\w-]+(=.*)?)?$/.test(word))
    ? found
    : undefined;
}
