import { expect, it } from 'vitest';
import { createNameMatcher, createValueMatcher } from '../../../src/bulk/key-search.ts';

const keys = ['app/web-1', 'app/web-1/port', 'app/WEB-2', 'web-3/port'];

it.each([
  ['glob', 'web-*', '', ['app/web-1']],
  ['glob', 'app/web-*', 'app/web-', ['app/web-1']],
  ['prefix', 'web', 'web', ['web-3/port']],
  ['contains', 'web-1', '', ['app/web-1', 'app/web-1/port']],
] as const)('the name matcher for the %s %j reads the prefix %j, and finds its keys', (kind, text, prefix, found) => {
  const matcher = createNameMatcher(kind, { text });
  expect({
    prefix: Buffer.from(matcher.prefix).toString(),
    found: keys.filter((key) => matcher.matches(Buffer.from(key))),
  }).toEqual({ prefix, found });
});

it.each([
  [undefined, false],
  [true, true],
])('the value matcher with ignoreCase %s matches another case: %s', (ignoreCase, isMatch) => {
  const matches = createValueMatcher({ text: 'db1', ignoreCase });
  expect(matches(Buffer.from('host=db1'))).toBe(true);
  expect(matches(Buffer.from('host=DB1'))).toBe(isMatch);
});
