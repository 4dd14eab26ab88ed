/** Compares two texts by lines, and changed lines by words. */
import { diffLines, diffWordsWithSpace } from 'diff';

/** Time limit for computing a diff, ms. On timeout, the old text is shown as removed and the new one as added. */
const timeoutMs = 500;
/** Equal lines that are shown before and after a change. */
const context = 3;
/** Maximum combined length of the old and new text for a word-by-word diff, in characters. */
const wordsMax = 20_000;
/** Characters of a long line that are shown before and after a changed word. */
const contextChars = 60;
/** Maximum number of characters shown of a diff row that is a single span (wholly changed or wholly unchanged). */
const spanCharsMax = 2_000;

export interface DiffSpan {
  readonly text: string;
  readonly changed: boolean;
}

export interface DiffRow {
  /** `⋮` stands for omitted equal lines. */
  readonly sign: '+' | '-' | ' ' | '⋮';
  readonly spans: readonly DiffSpan[];
}

export function diffTexts(before: string, after: string): readonly DiffRow[] {
  const { head, tail } = commonEnds(before, after);
  const rows: DiffRow[] = [];
  const same = (text: string, from: number, to: number): void => {
    const lines = splitLines(text);
    const left = lines.length - from - to;
    if (left <= 1) for (const line of lines) rows.push(plainRow(' ', line));
    else {
      for (const line of lines.slice(0, from)) rows.push(plainRow(' ', line));
      rows.push({ sign: '⋮', spans: [] });
      for (const line of lines.slice(lines.length - to)) rows.push(plainRow(' ', line));
    }
  };
  same(before.slice(0, head), 0, context);
  const [left, right] = [before.slice(head, before.length - tail), after.slice(head, after.length - tail)];
  const changes = diffLines(left, right, { timeout: timeoutMs }) ?? [
    { value: left, removed: true, added: false },
    { value: right, removed: false, added: true },
  ];
  for (let i = 0; i < changes.length; i++) {
    const [change, next] = [changes[i], changes[i + 1]];
    if (change === undefined) continue;
    if (change.removed && next?.added === true) {
      // Avoid `push(...rows)`: there may be more rows than a call accepts arguments.
      for (const row of changedLines(change.value, next.value)) rows.push(row);
      i++;
    } else if (change.removed || change.added)
      for (const line of splitLines(change.value)) rows.push(plainRow(change.added ? '+' : '-', line));
    else same(change.value, context, context);
  }
  same(before.slice(before.length - tail), context, 0);
  return rows;
}

/**
 * Returns the length, in characters, of the identical whole lines at the start (`head`) and end (`tail`) of both texts.
 * The line diff can skip these lines, which are usually most of a long text.
 */
function commonEnds(a: string, b: string): { readonly head: number; readonly tail: number } {
  const shorter = Math.min(a.length, b.length);
  let head = 0;
  while (head < shorter && a.charCodeAt(head) === b.charCodeAt(head)) head++;
  head = head === 0 ? 0 : a.lastIndexOf('\n', head - 1) + 1;
  let tail = 0;
  while (tail < shorter - head && a.charCodeAt(a.length - 1 - tail) === b.charCodeAt(b.length - 1 - tail)) tail++;
  const lineEnd = a.indexOf('\n', a.length - tail);
  return { head, tail: lineEnd < 0 ? 0 : a.length - lineEnd - 1 };
}

function splitLines(text: string): readonly string[] {
  return text === '' ? [] : text.replace(/\n$/, '').split('\n');
}

const plainRow = (sign: DiffRow['sign'], text: string): DiffRow => ({
  sign,
  spans: [{ text: shortened(text, true, true), changed: false }],
});

type Word = DiffSpan & { readonly side?: '+' | '-' };

/** Returns the diff rows for the lines `before` being replaced by the lines `after`, with changed words marked. */
function changedLines(before: string, after: string): readonly DiffRow[] {
  const words = diffByWords(before, after);
  const common = words.reduce((text, w) => (w.changed ? text : text + w.text.trim()), '');
  // If almost all words have changed, highlighting them would not help.
  const isOther =
    (!/\w/.test(common) || common.length * 8 < Math.min(before.length, after.length)) && before.trim() !== after.trim();
  const side = (sign: '+' | '-'): readonly DiffRow[] => {
    const lines: DiffSpan[][] = [[]];
    for (const word of words) {
      if (word.side !== undefined && word.side !== sign) continue;
      word.text.split('\n').forEach((text, i) => {
        if (i > 0) lines.push([]);
        if (text !== '') lines.at(-1)?.push({ text, changed: word.changed && !isOther });
      });
    }
    if (lines.length > 1 && lines.at(-1)?.length === 0) lines.pop();
    return lines.map((spans) => ({
      sign,
      spans: spans.map((p, i) => ({
        ...p,
        text: shortened(p.text, p.changed || i === 0, p.changed || i === spans.length - 1),
      })),
    }));
  };
  const [left, right] = [side('-'), side('+')];
  if (before.endsWith('\n') === after.endsWith('\n')) return [...left, ...right];
  return before.endsWith('\n') ? [...markFinalNewline(left), ...right] : [...left, ...markFinalNewline(right)];
}

/** Adds a visible mark for a trailing newline, since that difference would otherwise be invisible. */
function markFinalNewline(rows: readonly DiffRow[]): readonly DiffRow[] {
  const last = rows.at(-1);
  return last === undefined
    ? rows
    : [...rows.slice(0, -1), { ...last, spans: [...last.spans, { text: '⏎', changed: true }] }];
}

/** A word character or a UTF-16 surrogate. */
const wordChar = /[\w\ud800-\udfff]/;

/** Compares two texts by words, skipping their common prefix and suffix. */
function diffByWords(before: string, after: string): readonly Word[] {
  const shorter = Math.min(before.length, after.length);
  let head = 0;
  while (head < shorter && before.charCodeAt(head) === after.charCodeAt(head)) head++;
  while (head > 0 && wordChar.test(before.charAt(head - 1))) head--;
  let tail = 0;
  while (
    tail < shorter - head &&
    before.charCodeAt(before.length - 1 - tail) === after.charCodeAt(after.length - 1 - tail)
  )
    tail++;
  while (tail > 0 && wordChar.test(before.charAt(before.length - tail))) tail--;
  const [left, right] = [before.slice(head, before.length - tail), after.slice(head, after.length - tail)];
  const words =
    left.length + right.length > wordsMax ? undefined : diffWordsWithSpace(left, right, { timeout: timeoutMs });
  const middle: readonly Word[] =
    words === undefined
      ? [
          { text: left, changed: true, side: '-' },
          { text: right, changed: true, side: '+' },
        ]
      : words.map(({ value, added, removed }) =>
          added || removed ? { text: value, changed: true, side: added ? '+' : '-' } : { text: value, changed: false },
        );
  return [
    { text: before.slice(0, head), changed: false },
    ...middle,
    { text: before.slice(before.length - tail), changed: false },
  ];
}

/**
 * Shortens a long span (a piece of text in a diff row) with an ellipsis. Keeps the text next to the neighbouring spans
 * as context. If the span is the whole row, keeps its beginning.
 */
function shortened(text: string, isFirst: boolean, isLast: boolean): string {
  if (text.length <= (isFirst && isLast ? spanCharsMax : 4 * contextChars)) return text;
  if (isFirst && isLast) return `${text.slice(0, spanCharsMax)}…`;
  return `${isFirst ? '' : text.slice(0, contextChars)}…${isLast ? '' : text.slice(-contextChars)}`;
}
