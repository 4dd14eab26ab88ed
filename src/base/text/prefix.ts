/**
 * How users write a prefix, in commands and in the console: `app/` or `user:` as it is, `app*` for all keys that begin
 * with `app`, and `*` for all keys. The rule reads no keys, so a script that passes it once always does.
 */
import { OperationError } from '../operation-error.ts';

export interface PrefixOptions {
  /** Accepts `app` for `app*`. Only for commands that neither change keys nor hand them to a program. */
  readonly allowsOpenEnd?: boolean;
  /** Quotes a spelling that an error suggests. */
  readonly quote?: (text: string) => string;
  /** Appended to the error about a missing separator. */
  readonly advice?: string;
}

/** Whether a text ends in a letter or digit, with or without accents. Anything else is a separator. */
export const hasOpenEnd = (text: string): boolean => /[\p{L}\p{Nd}]\p{M}*$/u.test(text);

/**
 * Returns what the selected keys begin with; empty for all keys.
 * @throws OperationError if the text is empty, or ends in neither a separator nor a star
 */
export function parsePrefix(
  text: string,
  { allowsOpenEnd = false, quote = String, advice = '' }: PrefixOptions = {},
): string {
  if (text === '')
    throw new OperationError('usage', `the prefix is empty: give one, or write ${quote('*')} for all keys`, {
      reason: 'emptyPrefix',
    });
  if (!allowsOpenEnd && hasOpenEnd(text))
    throw new OperationError(
      'usage',
      `the prefix ${quote(text)} does not end in a separator: write ${quote(`${text}/`)} for the keys below it, or ${quote(`${text}*`)} for all keys that begin with it${advice}`,
      { reason: 'openPrefix' },
    );
  return text.replace(/\*$/, '');
}

/** The inverse of `parsePrefix`, for printed commands. */
export const formatPrefix = (prefix: string): string =>
  prefix === '' || prefix.endsWith('*') || hasOpenEnd(prefix) ? `${prefix}*` : prefix;
