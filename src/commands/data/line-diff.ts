/** Compares two decoded values line by line. */
import { structuredPatch } from 'diff';
import { escapeTextForTerminal } from '../../base/text/quote.ts';

/** Unchanged lines shown around each difference. */
const context = 3;
/**
 * Time limit for finding the smallest difference, ms. After it, the old text is shown in full, then
 * the new one.
 */
const searchMs = 2000;

/** Returns a diff of two values, as lines that begin with `-`, `+` or a space. Pass undefined for a missing value. */
export function diffValueLines(before: string | undefined, after: string | undefined): string[] {
  const all = [...prefixLines('-', before), ...prefixLines('+', after)];
  if (before === undefined || after === undefined) return all;
  const whole = (text: string): string => (text.endsWith('\n') ? text : `${text}\n`);
  const patch = structuredPatch('', '', whole(before), whole(after), undefined, undefined, {
    context,
    timeout: searchMs,
  });
  if (patch === undefined) return all;
  return patch.hunks.flatMap(({ lines }, i) => [
    ...(i === 0 ? [] : ['  …']),
    ...lines.flatMap((l) => prefixLines(l.charAt(0), l.slice(1))),
  ]);
}

function prefixLines(sign: string, text: string | undefined): string[] {
  // Quotes make a trailing space visible, which may be the only difference.
  const show = (line: string): string => (sign !== ' ' && /[ \t]$/.test(line) ? JSON.stringify(line) : line);
  return (text?.replace(/\n$/, '').split('\n') ?? []).map((line) =>
    `${sign} ${escapeTextForTerminal(show(line))}`.trimEnd(),
  );
}
