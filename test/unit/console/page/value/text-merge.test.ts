import { expect, it } from 'vitest';
import { hasConflictMarkers, mergeTexts } from '../../../../../src/console/page/value/text-merge.ts';

const lines = (text: string): string => [...text].join('\n');
const merge = (base: string, mine: string, theirs: string): ReturnType<typeof mergeTexts> =>
  mergeTexts({ base: lines(base), mine: lines(mine), theirs: lines(theirs) });

it.each([
  ['changes to distant lines', 'abcd', 'Abcd', 'abcD', 'AbcD'],
  ['changes to adjacent lines', 'abcd', 'aBcd', 'abCd', 'aBCd'],
  ['a deletion and an insertion', 'abcd', 'acd', 'abcdX', 'acdX'],
  ['an insertion before a changed line', 'abc', 'aXbc', 'aBc', 'aXBc'],
  ['an insertion after a changed line', 'abc', 'aBc', 'abXc', 'aBXc'],
  ['the same change', 'abc', 'aXc', 'aXc', 'aXc'],
  ['the same insertion', 'abc', 'abXc', 'abXc', 'abXc'],
  ['one unchanged side', 'abc', 'abc', 'XY', 'XY'],
])('mergeTexts merges %s without a conflict', (_, base, mine, theirs, merged) => {
  expect(merge(base, mine, theirs)).toEqual({ text: lines(merged), conflicts: 0 });
  expect(merge(base, theirs, mine)).toEqual({ text: lines(merged), conflicts: 0 });
});

it.each([
  ['different edits to one line', 'abc', 'aXc', 'aYc', 'X', 'Y'],
  ['insertions at one position', 'ac', 'aXc', 'aYc', 'X', 'Y'],
  ['a changed line within deleted ones', 'ab1dc', 'ac', 'abYdc', '', 'bYd'],
  ['two changes inside a larger one', 'a123c', 'aX2Zc', 'aYc', 'X2Z', 'Y'],
])('mergeTexts marks a conflict with both versions for %s', (_, base, mine, theirs, first, second) => {
  const text = ['a', '<<<<<<< mine', ...first, '=======', ...second, '>>>>>>> theirs', 'c'].join('\n');
  expect(merge(base, mine, theirs)).toEqual({ text, conflicts: 1 });
  expect([hasConflictMarkers(text), hasConflictMarkers(lines(base))]).toEqual([true, false]);
});

it('mergeTexts reports a conflict if both sides add the same JSON field on different lines', () => {
  const json = (value: object): string => JSON.stringify(value, undefined, 2);
  const texts = { base: json({ a: 1, b: { c: 2 } }), mine: json({ x: 1, a: 1, b: { c: 2 } }) };
  expect(mergeTexts({ ...texts, theirs: json({ a: 1, x: 2, b: { c: 2 } }) }).conflicts).toBe(1);
  expect(mergeTexts({ ...texts, theirs: json({ a: 1, b: { x: 2, c: 2 } }) }).conflicts).toBe(0);
});

it('mergeTexts reports a conflict if both sides add the same setting to one section', () => {
  const texts = { base: 'A=1\nB=2\n', mine: 'TIMEOUT=5\nA=1\nB=2\n' };
  expect(mergeTexts({ ...texts, theirs: 'A=1\nB=2\nexport TIMEOUT=9\n' }).conflicts).toBe(1);
  expect(mergeTexts({ ...texts, theirs: 'A=1\nB=2\n[db]\nTIMEOUT=9\n' }).conflicts).toBe(0);
  expect(mergeTexts({ ...texts, theirs: 'A=1\nB=2\nB=3\n' }).conflicts).toBe(0);
});
