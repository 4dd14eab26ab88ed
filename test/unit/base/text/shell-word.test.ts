import { expect, it } from 'vitest';
import { quoteShellWord } from '../../../../src/base/text/shell-word.ts';

it.each([
  ['a=https://10.0.0.1:2380,b', 'a=https://10.0.0.1:2380,b'],
  ['http://[::1]:2380', "'http://[::1]:2380'"],
  ['=ls', "'=ls'"],
  ['', "''"],
  ["it's", String.raw`'it'\''s'`],
  ['"größe"', `'"größe"'`],
  ['a\u001b[2J', String.raw`'"a\x1b[2J"'`],
])('quoteShellWord writes %j as %s', (word, quoted) => {
  expect(quoteShellWord(word)).toBe(quoted);
});
