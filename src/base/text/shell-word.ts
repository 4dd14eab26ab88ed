/** Writes words for commands that a person pastes into a shell. */
import { argumentToBytes, isValidUtf8, quote } from './quote.ts';

/**
 * Quotes a word if sh, bash or zsh would interpret it. A word with control characters or invalid UTF-8 is shown with
 * escapes, so that it cannot affect the terminal.
 */
export function quoteShellWord(text: string): string {
  if (/^[\w.:/,@%+-][\w.:/,@%+=-]*$/.test(text)) return text;
  const isPrintable = !/[\p{Cc}\p{Cf}]/u.test(text) && isValidUtf8(argumentToBytes(text));
  return `'${(isPrintable ? text : quote(text)).replaceAll("'", `'\\''`)}'`;
}
