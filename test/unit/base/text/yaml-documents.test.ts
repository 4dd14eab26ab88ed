import { expect, it } from 'vitest';
import {
  hasTooManyYamlTokens,
  parseYamlDocuments,
  YamlTooLargeError,
} from '../../../../src/base/text/yaml-documents.ts';

it.each([
  ['a flat map of 100,000 quoted and commented entries', 'some/key: "a value" # why\n'.repeat(100_000)],
  ['a block of 200,000 lines', `a: |\n${'  a line of a file\n'.repeat(200_000)}`],
  ['an exported value of 1.5 MiB with an escape for each byte', `value: "${'\\x01'.repeat(1536 * 1024)}"`],
])('hasTooManyYamlTokens accepts %s', (_, text) => {
  expect(hasTooManyYamlTokens(text)).toBe(false);
});

it('parseYamlDocuments reads double quotes in a large text as in a small one', () => {
  const long = 'x'.repeat(20_000_000);
  const text = `- "${long}"\n- {"a":" 1 "}\n- "it''s"\n- "\\t"\n- ""\n--- |\n"block"`;
  const [list, block] = parseYamlDocuments(text).map((document) => document.toJS());
  expect([list[0] === long, list.slice(1), block]).toEqual([true, [{ a: ' 1 ' }, "it''s", '\t', ''], '"block"\n']);
});

it.each([
  ['items', `[${'a,'.repeat(300_000)}]`],
  ['documents', '---\n'.repeat(500_000)],
  ['lines of a block', `a: |\n x${'\n'.repeat(4_100_000)}`],
  ['characters within double quotes', `"\\n${'x'.repeat(17_000_000)}"`],
  ['unknown escapes', `"${'\\q'.repeat(1_000_000)}"`],
])('parseYamlDocuments refuses a text with too many %s', (_, text) => {
  expect(parseYamlDocuments(text).flatMap(({ errors }) => errors)).toEqual([expect.any(YamlTooLargeError)]);
  expect(Error.stackTraceLimit).toBeGreaterThan(0);
});
