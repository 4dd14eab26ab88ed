// Tests comparisons in `--jsonpath` and `--template`: only two numbers or two strings can be ordered.
import { expect, it } from 'vitest';
import type { JsonTree } from '../../../../src/decode/json-text.ts';
import { compareJsonTrees, formatJsonTree } from '../../../../src/template/output-template.ts';

const operators = ['==', '!=', '<', '<=', '>', '>='];
const less = ['!=', '<', '<='];
const more = ['!=', '>', '>='];
const equal = ['==', '<=', '>='];

it.each<readonly [JsonTree, JsonTree, readonly string[]]>([
  [1, 2, less],
  [2, 1, more],
  [2, 2, equal],
  [2, 2n, equal],
  [12345678901234567890n, 12345678901234567891n, less],
  ['a', 'b', less],
  ['b', 'a', more],
  ['a', 'a', equal],
  [1, '1', ['!=']],
  ['1', 1, ['!=']],
  [true, true, ['==']],
  [true, false, ['!=']],
  [null, null, ['==']],
])('compareJsonTrees evaluates every comparison operator for %s and %s', (a, b, holds) => {
  expect(operators.filter((operator) => compareJsonTrees(a, operator, b))).toEqual(holds);
});

it('formatJsonTree prints strings unquoted, and other values as JSON', () => {
  expect([formatJsonTree('a "b"'), formatJsonTree(5n), formatJsonTree(true), formatJsonTree(null)]).toEqual([
    'a "b"',
    '5',
    'true',
    'null',
  ]);
});
