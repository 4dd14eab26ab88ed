import { expect, it } from 'vitest';
import { ProtoDecodeError } from '../../../src/api/proto-io.ts';
import { stringifyDecodedJson } from '../../../src/decode/json-text.ts';
import { parseYaml } from '../../../src/decode/yaml-text.ts';

it('parseYaml resolves aliases and merge keys', () => {
  expect(stringifyDecodedJson(parseYaml('a: &a {x: 1, y: 2}\nb: {y: 3, <<: *a}\nc: [*a, k: v]\n'))).toBe(
    '{"a":{"x":1,"y":2},"b":{"y":3,"x":1},"c":[{"x":1,"y":2},{"k":"v"}]}',
  );
});

it.each([
  'a: 1\na: 2\n',
  'a: &a [*a]\n',
  '<<: 1\n',
  `a: &a0 [x]\n${Array.from({ length: 40 }, (_, i) => `b${i}: &a${i + 1} [*a${i}, *a${i}]\n`).join('')}`,
])('parseYaml rejects duplicate keys, invalid merges and unbounded aliases (case %#)', (text) =>
  expect(() => parseYaml(text)).toThrow(ProtoDecodeError),
);

it('parseYaml parses 20,000 keys and aliases without hanging', () => {
  const text = Array.from({ length: 10_000 }, (_, i) => `a${i}: &a${i} v\nb${i}: *a${i}\n`).join('');
  expect((parseYaml(text) as Map<string, string>).size).toBe(20_000);
});

it('parseYaml keeps dates and binary values as strings', () => {
  expect(parseYaml('%YAML 1.1\n---\n[2020-01-01, !!binary aGk=]\n')).toEqual(['2020-01-01', 'aGk=']);
});
