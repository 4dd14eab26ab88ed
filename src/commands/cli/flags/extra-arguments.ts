import { quote } from '../../../base/text/quote.ts';
import { badArgsError } from '../../process/exit.ts';

/**
 * etcdctl ignores words after a command's last argument, which are usually the rest of an unquoted key or value.
 * Under the name tsetcd they are an error.
 * @throws CommandError
 */
export function rejectExtraArgs({ isTsetcd }: { readonly isTsetcd: boolean }, words: readonly string[]): void {
  const [first] = words;
  if (first === undefined || !isTsetcd) return;
  const what = `${quote(first)}${words.length > 1 ? ` and ${words.length - 1} more` : ''}`;
  throw badArgsError(
    `unexpected argument ${what}: put a key or a value that contains spaces in quotes`,
    'unexpectedArguments',
  );
}
