import { expect, it } from 'vitest';
import { toEditableText } from '../../../../../src/console/page/value/editable-text.ts';

const config = { first: 1, pool: { min: 1 }, ca: 'A'.repeat(1200), last: 2 };
const edit = (text: string): string => text.replace('first', 'one').replace('last', 'two');

it.each([
  ['indented JSON with a long line', JSON.stringify(config, undefined, 4)],
  ['JSON on one line', `${JSON.stringify(config)}\n`],
])('an edit of %s changes nothing else', (_what, value) => {
  const { text, stored } = toEditableText(value, 'json');
  expect(text).toContain('"pool": {\n');
  expect(stored(edit(text))).toBe(edit(value));
});
