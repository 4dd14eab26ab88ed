// Tests that strings survive a round trip through YAML, whatever whitespace they contain.
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { jsonToYaml } from '../../../src/decode/json-yaml.ts';
import { random } from '../../support/random.ts';

it('YAML output round-trips strings with any mix of whitespace and line endings', () => {
  const next = random(3);
  const pieces = [
    ' ',
    ' ',
    '\n',
    '\n',
    '\t',
    '\r',
    '\u00a0',
    '\u2028',
    '\u0085',
    '\ufeff',
    'a',
    '#',
    '- ',
    ': ',
    '"',
    '\\',
    '---\n',
  ];
  const texts = [' \n', '  \n\n', ' \n \n', ' '.repeat(50) + '\n', `${' \n'.repeat(40)}`];
  for (let i = 0; i < 400; i++)
    texts.push(
      Array.from({ length: 1 + Math.floor(next() * 8) }, () => pieces[Math.floor(next() * pieces.length)]).join(''),
    );
  for (const text of texts) {
    const o = [{ key: text, value: text }];
    expect(parse(jsonToYaml(JSON.stringify(o)))).toEqual(o);
  }
});
