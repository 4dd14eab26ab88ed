/** Refuses a flag that a web page or word processor has turned into the end of a range, such as `–prefix`. */
import { quote } from '../../../base/text/quote.ts';
import { badArgsError } from '../../process/exit.ts';
import type { CommandInvocation } from '../invocation.ts';
import { findTrait } from '../spec.ts';

/** These dashes sort after all of ASCII, so the range would cover nearly every later key. */
const typographicFlag = /^[\u2010-\u2015\u2212][-\u2010-\u2015\u2212]?(?=\p{L})/u;

/** @throws CommandError */
export function checkRangeEnd({ path, args, flags, isTsetcd }: CommandInvocation): void {
  const at = findTrait(path, 'rangeEndArg') ?? Infinity;
  const end = args[at] ?? '';
  const isAfterDash = flags.argsBeforeDash >= 0 && flags.argsBeforeDash <= at;
  if (isTsetcd && !isAfterDash && typographicFlag.test(end))
    throw badArgsError(
      `${quote(end)} begins with a typographic dash, and would be the end of a range of keys: write ${end.replace(typographicFlag, '--')}, or put -- before the keys`,
      'typographicDash',
    );
}
