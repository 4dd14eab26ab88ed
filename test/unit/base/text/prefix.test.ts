import { expect, it } from 'vitest';
import { formatPrefix, parsePrefix } from '../../../../src/base/text/prefix.ts';
import { withReason } from '../../../support/error-reason.ts';

it.each([
  ['app/', 'app/'],
  ['user:', 'user:'],
  ['app.', 'app.'],
  ['/jfs\udcfd', '/jfs\udcfd'],
  ['app*', 'app'],
  ['app**', 'app*'],
  ['*', ''],
])('%j selects the keys that begin with %j, and is printed so', (text, prefix) => {
  expect(parsePrefix(text)).toBe(prefix);
  expect(formatPrefix(prefix)).toBe(text);
});

it.each(['app', 'user:1', 'größe', 'cafe\u0301', '設定', 'a*b'])(
  'refuses %j, unless an open end is allowed',
  (text) => {
    expect(() => parsePrefix(text)).toThrow(withReason('openPrefix'));
    expect(parsePrefix(text, { allowsOpenEnd: true })).toBe(text);
    expect(parsePrefix(formatPrefix(text))).toBe(text);
  },
);

it('refuses an empty prefix, even if an open end is allowed', () => {
  expect(() => parsePrefix('', { allowsOpenEnd: true })).toThrow(withReason('emptyPrefix'));
});
