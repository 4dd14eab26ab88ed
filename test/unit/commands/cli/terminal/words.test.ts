// Tests that interactive lines are split into words as in etcdctl. The expected results come from etcdctl 3.7.1.
import { describe, expect, it } from 'vitest';
import { parseCompare } from '../../../../../src/commands/kv/txn-syntax.ts';
import { splitLineIntoWords, trimGoWhitespace } from '../../../../../src/commands/cli/terminal/words.ts';

describe('interactive line parsing', () => {
  it('does not split at characters that are whitespace only in JavaScript', () => {
    for (const blank of ['\u00a0', '\u3000', '\v', '\u2028', '\u0085', '\ufeff'])
      expect(splitLineIntoWords(`put k a${blank}b`), JSON.stringify(blank)).toEqual(['put', 'k', `a${blank}b`]);
  });

  it('drops an unmatched quote', () => {
    expect(splitLineIntoWords("put k 'abc")).toEqual(['put', 'k', 'abc']);
    expect(splitLineIntoWords('put k "')).toEqual(['put', 'k']);
  });

  it('rejects an unknown escape sequence', () => {
    expect(() => splitLineIntoWords('put k "\\z"')).toThrow(
      expect.objectContaining({ exit: 3, message: 'invalid syntax' }) as Error,
    );
  });

  it('trims surrounding Unicode whitespace, but not a byte order mark', () => {
    expect(trimGoWhitespace('\u3000\t put k v\u0085\r')).toBe('put k v');
    expect(trimGoWhitespace('\ufeffput')).toBe('\ufeffput');
  });
});

it('parseCompare accepts Unicode whitespace between its parts', () => {
  expect(parseCompare('mod("k")\u00a0> "2"')).toMatchObject({ modRevision: 2 });
});

it('splitLineIntoWords handles a 10 MB line without hanging or overflowing the stack', () => {
  expect(
    splitLineIntoWords(trimGoWhitespace(`put a "${'x'.repeat(10_000_000)}"${' '.repeat(1_000_000)}b`)),
  ).toHaveLength(4);
});
