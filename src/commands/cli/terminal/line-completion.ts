/** Decides what Tab does to a line. */
import { displayWidth } from '../../../base/text/display-width.ts';
import { quoteWord } from './words.ts';

export interface EditedLine {
  readonly line: string;
  readonly cursor: number;
}

export interface WordChoices {
  /** The index in the line at which the word begins. */
  readonly at: number;
  /** The word so far, without quotes. */
  readonly word: string;
  /** Without quotes. One that ends with a slash can be continued. */
  readonly choices: readonly string[];
  /** `syntax` is inserted as it is, and the others are quoted. */
  readonly kind: 'syntax' | 'flag' | 'argument';
}

/** The number of choices that a list shows. */
const listedMax = 300;

/** Extends the word as far as all choices agree. Undefined if that changes nothing. */
export function completeLine(
  { line, cursor }: EditedLine,
  { at, word, choices, kind }: WordChoices,
): EditedLine | undefined {
  const preferred = /^(?:--[\w-]+=)?(["'])/.exec(line.slice(at, cursor))?.[1] ?? '';
  const wasClosed = preferred !== '' && line.charAt(cursor) === preferred;
  const rest = line.slice(cursor + Number(wasClosed));
  // In the middle of a word, a closing quote would split it.
  if (choices.length === 0 || !/^($|[ \t)])/.test(rest)) return undefined;
  const common = findCommonPrefix(choices);
  const isPartial = choices.length > 1 || common.endsWith('/');
  if (!common.startsWith(word) || (isPartial && common === word)) return undefined;
  const options = { isFlag: kind === 'flag', preferred };
  const text = kind === 'syntax' ? common : quoteWord(common, { ...options, isPartial });
  // An open quote would swallow the rest of the line, so the cursor then stays before the closing one.
  const whole = kind === 'syntax' || (rest === '' && !wasClosed) ? text : quoteWord(common, options);
  return { line: line.slice(0, at) + whole + rest, cursor: at + text.length };
}

function findCommonPrefix([first = '', ...others]: readonly string[]): string {
  let common = '';
  for (const char of first) {
    if (!others.every((other) => other.startsWith(char, common.length))) break;
    common += char;
  }
  return common;
}

/** Lists the choices in columns. Like file names, keys are shown from the last slash on. */
export function formatChoices({ word, choices, kind }: WordChoices, columns: number): string {
  const names = choices
    .slice(0, listedMax)
    .map((choice) => choice.slice(word.lastIndexOf('/') + 1) || choice)
    .map((name) => (kind === 'syntax' ? name : quoteWord(name)));
  const width = Math.max(...names.map(displayWidth)) + 2;
  const perRow = Math.max(1, Math.floor(columns / width));
  const cells = names.map((name, i) =>
    (i + 1) % perRow === 0 || i + 1 === names.length ? `${name}\n` : name + ' '.repeat(width - displayWidth(name)),
  );
  return cells.join('') + (choices.length > listedMax ? '… and more: type the next letters\n' : '');
}
