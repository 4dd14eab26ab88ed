/** Writes words for commands that a person pastes into a shell. */
import { argumentToBytes, formatHexEscapes, isValidUtf8, quote } from './quote.ts';

/**
 * Quotes a word if sh, bash or zsh would interpret it. A word with control characters or invalid UTF-8 is shown with
 * escapes, so that it cannot affect the terminal.
 */
export function quoteShellWord(text: string): string {
  if (/^[\w.:/,@%+-][\w.:/,@%+=-]*$/.test(text)) return text;
  return `'${(isPrintable(text) ? text : quote(text)).replaceAll("'", `'\\''`)}'`;
}

/** Like `quoteShellWord`, but bash and zsh turn the escapes back into the original bytes. */
export function quoteShellArgument(text: string): string {
  if (isPrintable(text)) return quoteShellWord(text);
  return `$'${text.replace(/[^ -~]|['\\!]/gu, (char) => formatHexEscapes(argumentToBytes(char)))}'`;
}

const isPrintable = (text: string): boolean => !/[\p{Cc}\p{Cf}]/u.test(text) && isValidUtf8(argumentToBytes(text));
