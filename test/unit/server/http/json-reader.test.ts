import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import {
  IncompleteJsonError,
  jsonDepthMax,
  JsonError,
  type JsonNode,
  JsonReader,
  formatJsonPosition,
} from '../../../../src/server/http/json-reader.ts';

/** Converts a node to the value that JSON.parse would return for the same text. */
function valueOf(node: JsonNode): unknown {
  switch (node.kind) {
    case 'array':
      return node.items.map(valueOf);
    case 'object':
      return Object.fromEntries(node.entries.map(({ name, value }) => [name, valueOf(value)]));
    case 'string':
      return node.value;
    case 'number':
      return Number(node.raw);
    default:
      return JSON.parse(node.kind);
  }
}

/** Returns whether every value and property name is at the offset that its node records. */
function isPlaced(node: JsonNode, text: string): boolean {
  const first = { object: '{', array: '[', null: 'null', true: 'true', false: 'false' };
  if (!text.startsWith(node.kind === 'number' || node.kind === 'string' ? node.raw : first[node.kind], node.at))
    return false;
  if (node.kind === 'array') return node.items.every((item) => isPlaced(item, text));
  if (node.kind !== 'object') return true;
  return node.entries.every(({ at, name, value }) => text.startsWith(`"${name}"`, at) && isPlaced(value, text));
}

/** Generates random JSON text with random whitespace. */
function randomJson(r: SeededRandom, depth = 0): string {
  const blank = (): string => ['', '', ' ', '\n', '\r', '\t ', '  '][r.u32() % 7] as string;
  const list = (one: () => string): string =>
    Array.from({ length: r.u32() % 4 }, () => blank() + one() + blank()).join(',');
  const simple = [
    '0',
    '-0',
    '9',
    '10',
    '-1.5',
    '2e3',
    '2E+03',
    '1.25e-2',
    '0.5',
    '""',
    '"a\\n\\u00e9\\uD83D\\ude00/\\/"',
    '"é😀"',
    'true',
    'false',
    'null',
  ];
  const kind = r.u32() % (depth > 3 ? 1 : 3);
  if (kind === 0) return simple[r.u32() % simple.length] as string;
  if (kind === 1) return `[${blank()}${list(() => randomJson(r, depth + 1))}]`;
  return `{${blank()}${list(() => `"k${r.u32() % 100}"${blank()}:${blank()}${randomJson(r, depth + 1)}`)}}`;
}

describe('JsonReader', () => {
  it('distinguishes truncated JSON from invalid JSON', () => {
    const whole = '{"a":[1,-2.5e3,true,false,null,"\\u00e9\\n\\"x"],"b":{}} ';
    for (let n = 1; n < whole.length - 1; n++)
      expect(() => new JsonReader(whole.slice(0, n)).next(), whole.slice(0, n)).toThrow(IncompleteJsonError);
    expect(new JsonReader(whole).next().kind).toBe('object');
    for (const bad of [
      '{a:1}',
      '{"a" 1}',
      '[1 2]',
      '[1,]',
      '{"a":1,}',
      '"\x01"',
      '"\\x"',
      '01x',
      'nul1',
      '+1',
      '{"a":.5}',
    ])
      expect(() => {
        const r = new JsonReader(bad);
        while (!r.atEnd()) r.next();
      }, bad).toThrow(JsonError);
  });

  it('parses consecutive random values as JSON.parse does', () => {
    for (let seed = 0; seed < 60; seed++) {
      const r = new SeededRandom(seed);
      const texts = [randomJson(r), randomJson(r), randomJson(r)];
      const text = ` ${texts.join('\n')}\t`;
      const reader = new JsonReader(text);
      for (const one of texts) {
        expect(reader.atEnd()).toBe(false);
        const node = reader.next();
        expect(valueOf(node), one).toEqual(JSON.parse(one));
        expect(isPlaced(node, text), text).toBe(true);
      }
      expect(reader.atEnd()).toBe(true);
    }
  });

  it.each([
    ['x', "invalid character 'x' looking for beginning of value"],
    ['/', "invalid character '/' looking for beginning of value"],
    [':', "invalid character ':' looking for beginning of value"],
    ['-x', "invalid character 'x' in numeric literal"],
    ['1.x', "invalid character 'x' after decimal point in numeric literal"],
    ['1e+-', "invalid character '-' in exponent of numeric literal"],
    ['tRue', "invalid character 'R' in literal true (expecting 'r')"],
    ['[nulx]', "invalid character 'x' in literal null (expecting 'l')"],
    ['[fals]', "invalid character ']' in literal false (expecting 'e')"],
    ['{1', "invalid character '1' looking for beginning of object key string"],
    ['{"a";', "invalid character ';' after object key"],
    ['{"a":1;', "invalid character ';' after object key:value pair"],
    ['[1;', "invalid character ';' after array element"],
    ['"\n"', "invalid character '\\n' in string literal"],
    ['"\x01"', "invalid character '\\x01' in string literal"],
    ['"\\q"', "invalid character 'q' in string escape code"],
    ['"\\u12x4"', "invalid character 'x' in \\u hexadecimal character escape"],
    ['"\\u12"', "invalid character '\"' in \\u hexadecimal character escape"],
    ["'a'", "invalid character '\\'' looking for beginning of value"],
    ['\x7f', "invalid character '\\x7f' looking for beginning of value"],
    // Go's error message shows only the first byte of a multi-byte character.
    ['é', "invalid character 'Ã' looking for beginning of value"],
  ])('rejects %j with "%s"', (text, message) => {
    expect(() => new JsonReader(text).next()).toThrow(new JsonError(message));
  });

  it('reports invalid UTF-8 only for the string that contains it', () => {
    const text = '["a","b","c"]';
    for (let badAt = 0; badAt < text.length; badAt++) {
      const reader = new JsonReader(text, 0, badAt);
      reader.next();
      expect(reader.refused?.message.includes('invalid UTF-8 in string') === true, `${badAt}`).toBe(
        /[abc]/.test(text.charAt(badAt)),
      );
    }
    const reader = new JsonReader(text, 0, 6);
    reader.next();
    expect([reader.refused?.message, reader.refused?.at]).toEqual([
      'proto: syntax error (line 1:6): invalid UTF-8 in string',
      5,
    ]);
  });

  // The expected messages are those of etcd's gateway.
  it.each([
    ['{"key":"\\ud800"}', 'proto: unexpected EOF'],
    ['{"key":"\\ud800abcdef"}', 'proto: syntax error (line 1:8): invalid escape code "abcdef" in string'],
    ['{"key":"\\udc00aaaaaa"}', 'proto: syntax error (line 1:8): invalid escape code "aaaaaa" in string'],
    ['{"key":"\\ud800","limit":1}', 'proto: syntax error (line 1:8): invalid escape code "\\",\\"lim" in string'],
    ['{"key":"\\ud800\\u0041"}', 'proto: syntax error (line 1:8): invalid escape code "\\\\u0041" in string'],
    ['{"key":"\\ud800é\\n\\"aa"}', 'proto: syntax error (line 1:8): invalid escape code "é\\\\n\\\\\\"" in string'],
    [
      '{"key":"\\ud800aaa\u{1f600}"}',
      'proto: syntax error (line 1:8): invalid escape code "aaa\\xf0\\x9f\\x98" in string',
    ],
    ['{"\\ud800aaaaaa":"\\ud800bbbbbb"}', 'proto: syntax error (line 1:2): invalid escape code "aaaaaa" in string'],
    ['{"key":"\\ud83d\\ude00"}', undefined],
  ])('validates surrogate pairs in %s', (text, message) => {
    const reader = new JsonReader(text);
    reader.next();
    expect(reader.refused?.message).toBe(message);
    expect(reader.atEnd()).toBe(true);
  });

  it('S-082, S-117: rejects nesting deeper than jsonDepthMax', () => {
    for (const [open, close] of [
      ['[', ']'],
      ['{"a":', '}'],
    ] as const) {
      const nested = (n: number): unknown => new JsonReader(open.repeat(n) + '1' + close.repeat(n)).next();
      expect(() => nested(jsonDepthMax)).not.toThrow();
      expect(() => nested(jsonDepthMax + 1)).toThrow(`invalid character '${open.charAt(0)}' exceeded max depth`);
    }
  });

  it('treats a number at the end of input as complete only at the top level', () => {
    expect(new JsonReader('12').next()).toEqual({ kind: 'number', at: 0, raw: '12' });
    expect(() => new JsonReader('[12').next()).toThrow(IncompleteJsonError);
  });

  it('reports positions as 1-based lines and code points', () => {
    expect(formatJsonPosition('\na', 1)).toBe('(line 2:1)');
    const text = 'a\n😀b\n\nc';
    expect(['a', '\n', 'b', 'c'].map((c) => formatJsonPosition(text, text.indexOf(c)))).toEqual([
      '(line 1:1)',
      '(line 1:2)',
      '(line 2:2)',
      '(line 4:1)',
    ]);
  });

  it.each([
    ['0', '0', 1],
    ['-0', '-0', 2],
    // JSON allows no leading zeros, so the number ends after the first zero.
    ['01', '0', 1],
    ['-00', '-0', 2],
    ['9,', '9', 1],
    ['10]', '10', 2],
    ['0.0}', '0.0', 3],
    ['1.90 ', '1.90', 4],
    ['0e0', '0e0', 3],
    ['5E+09x', '5E+09', 5],
    ['5e-90', '5e-90', 5],
    ['1-2', '1', 1],
  ])('parses the start of %j as the number %s', (text, raw, end) => {
    const reader = new JsonReader(text);
    expect([reader.next(), reader.position]).toEqual([{ kind: 'number', at: 0, raw }, end]);
  });

  it.each([
    '-',
    '1.',
    '1e',
    '1e+',
    '1E-',
    '-1.',
    '"\\',
    '"\\u',
    '"\\u00e',
    '"a',
    't',
    'fals',
    'nul',
    '{"a"',
    '{"a":',
    '[1,',
    '{"a":1,',
  ])('reports %j as incomplete', (text) => {
    expect(() => new JsonReader(text).next()).toThrow(IncompleteJsonError);
  });

  it.each([
    ['-.5', "invalid character '.' in numeric literal"],
    ['1.e5', "invalid character 'e' after decimal point in numeric literal"],
    ['1e.5', "invalid character '.' in exponent of numeric literal"],
    ['\x1f', "invalid character '\\x1f' looking for beginning of value"],
    // Only space, tab, CR and LF are whitespace in JSON.
    ['\v1', "invalid character '\\v' looking for beginning of value"],
    ['\u00a01', "invalid character 'Â' looking for beginning of value"],
    ['"\\u00g0"', "invalid character 'g' in \\u hexadecimal character escape"],
    ['"\\u:000"', "invalid character ':' in \\u hexadecimal character escape"],
    ['"\\u00/', "invalid character '/' in \\u hexadecimal character escape"],
    ['"\\v"', "invalid character 'v' in string escape code"],
    ['"\\U0041"', "invalid character 'U' in string escape code"],
  ])('reports %j as invalid, not incomplete: %s', (text, message) => {
    let error: unknown;
    try {
      new JsonReader(text).next();
    } catch (e) {
      error = e;
    }
    expect(error).toEqual(new JsonError(message));
    expect(error).not.toBeInstanceOf(IncompleteJsonError);
  });

  it('decodes all string escapes and rejects unescaped control characters', () => {
    const value = (text: string): unknown => valueOf(new JsonReader(text).next());
    expect(value('"\\"\\\\\\/\\b\\f\\n\\r\\t"')).toBe('"\\/\b\f\n\r\t');
    expect(value('"\\u0000\\u001F\\u007f\\uFFFF\\uabCD\\u0041x"')).toBe('\0\x1f\x7f\uffff\uabcdAx');
    expect(value('" !\x7f\x80\u2028"')).toBe(' !\x7f\x80\u2028');
    for (const control of ['\0', '\t', '\x1f']) expect(() => value(`"${control}"`)).toThrow('in string literal');
  });
});
