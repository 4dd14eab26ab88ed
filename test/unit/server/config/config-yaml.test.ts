// Tests the forms in which Go's YAML parser differs from ours.
import { expect, it } from 'vitest';
import { parseConfigYaml } from '../../../../src/server/config/config-yaml.ts';

it.each([
  ...['e1', 'E2', 'e-1', '.', '-.'].map((text) => [text, text] as const),
  ['8e9', 8e9],
  ['8.589934592e+09', 8_589_934_592],
  ['.5', 0.5],
  ['0X1F', 31],
  ['"x"# note', 'x'],
  ['[\nA, # first\n\n# second\nB\n]', ['A', 'B']],
  ['[\r\n"A",\r\n"B"\r\n]', ['A', 'B']],
  ['{\nb: [\n1\n],\nc: 2\n}', { b: [1], c: 2 }],
  ['"x,\ny,\n\nz"', 'x, y,\nz'],
  ["'x,\r\ny'", 'x, y'],
  ['"x,\\\ny"', 'x,y'],
  ['\n          b: [\n          1,\n2\n]', { b: [1, 2] }],
])('reads the value %j, and the setting after it', (text, value) => {
  expect(parseConfigYaml(`a: ${text}\nlast: 1\n`)).toEqual({ a: value, last: 1 });
});

it.each(['a: [\nA,\nlast: 1\n', 'a: "x\nlast: 1\n', 'a: "x\nlast: "y"\n'])(
  'refuses %j, which is never closed',
  (text) => expect(() => parseConfigYaml(text)).toThrow(/Missing closing|end with a ]/),
);
