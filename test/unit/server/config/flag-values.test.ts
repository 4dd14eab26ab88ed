// Tests that flag values are parsed as by Go's strconv, time and net/url packages, with the same error messages.
import { describe, expect, it } from 'vitest';
import { parseGoBool } from '../../../../src/base/text/strconv.ts';
import { type ServerFlagDef, serverFlagTable } from '../../../../src/server/config/flag-table.ts';
import {
  formatServerFlagValue,
  type ServerFlagValue,
  parseFlagValue,
  parseCompactionRetention,
  parseUrlListFlag,
} from '../../../../src/server/config/flag-values.ts';

const parse = (name: string, text: string): ServerFlagValue =>
  parseFlagValue(serverFlagTable.find((flag) => flag.name === name) as ServerFlagDef, text);
const outcome = (run: () => unknown): unknown => {
  try {
    return run();
  } catch (error) {
    return `refused: ${(error as Error).message}`;
  }
};

describe('numeric and boolean flag parsing', () => {
  const wrong = 'refused: parse error';
  const beyond = 'refused: value out of range';
  const most = Number.MAX_SAFE_INTEGER;

  it.each<[string, unknown, unknown]>([
    ['0', 0, 0],
    ['9', 9, 9],
    ['1_000', 1000, 1000],
    ['0x_fF', 255, 255],
    ['0B101', 5, 5],
    ['017', 15, 15],
    ['0o17', 15, 15],
    ['0_7', 7, 7],
    ['-5', -5, wrong],
    ['+5', 5, wrong],
    ['-0x10', -16, wrong],
    ['08', wrong, wrong],
    ['0b2', wrong, wrong],
    ['0x', wrong, wrong],
    ['1__0', wrong, wrong],
    ['_1', wrong, wrong],
    ['1_', wrong, wrong],
    ['0_b1', wrong, wrong],
    ['1.5', wrong, wrong],
    ['', wrong, wrong],
    ['9223372036854775807', most, most],
    ['9223372036854775808', beyond, most],
    ['18446744073709551615', beyond, most],
    ['18446744073709551616', beyond, beyond],
    ['-9223372036854775808', -most, wrong],
    ['-9223372036854775809', beyond, wrong],
  ])('treats "%s" as Go does for signed and unsigned integers', (text, signed, unsigned) => {
    expect([outcome(() => parse('quota-backend-bytes', text)), outcome(() => parse('max-wals', text))]).toEqual([
      signed,
      unsigned,
    ]);
  });

  it.each([
    ['4294967295', 4294967295],
    ['4294967296', 'refused: strconv.ParseUint: parsing "4294967296": value out of range'],
    ['x', 'refused: strconv.ParseUint: parsing "x": invalid syntax'],
  ])('validates "%s" as an unsigned 32-bit integer', (text, expected) =>
    expect(outcome(() => parse('max-concurrent-streams', text))).toBe(expected),
  );

  it('accepts exactly Go’s spellings of true and false', () => {
    expect(['1', 't', 'T', 'true', 'TRUE', 'True'].map(parseGoBool)).toEqual(Array(6).fill(true));
    expect(['0', 'f', 'F', 'false', 'FALSE', 'False'].map(parseGoBool)).toEqual(Array(6).fill(false));
    expect(['', 'yes', 'tRUE', '2'].map(parseGoBool)).toEqual(Array(4).fill(undefined));
  });
});

describe('list flag parsing', () => {
  it('sorts URLs and uses the default for an empty value', () => {
    expect(parseUrlListFlag(' http://b:2 ,https://a:1,unix:///x/y,http://[::1]:3')).toEqual([
      'http://[::1]:3',
      'http://b:2',
      'https://a:1',
      'unix:///x/y',
    ]);
    expect([parse('listen-client-urls', ''), parse('listen-metrics-urls', ''), parse('cors', '*')]).toEqual([
      ['http://localhost:2379'],
      [],
      ['*'],
    ]);
  });

  it.each([
    ['127.0.0.1:1', 'parse "127.0.0.1:1": first path segment in URL cannot contain colon'],
    ['localhost:1', 'URL scheme must be http, https, unix, or unixs: localhost:1'],
    ['/a:b', 'URL scheme must be http, https, unix, or unixs: /a:b'],
    ['ftp://a:1', 'URL scheme must be http, https, unix, or unixs: ftp://a:1'],
    ['http://a:b', 'parse "http://a:b": invalid port ":b" after host'],
    ['http://[::1]:b', 'parse "http://[::1]:b": invalid port ":b" after host'],
    ['http://a:', 'URL address does not have the form "host:port": http://a:'],
    ['http://a:1/', 'URL must not contain a path: http://a:1/'],
  ])('rejects the URL %s', (text, message) => expect(() => parseUrlListFlag(`http://a:1,${text}`)).toThrow(message));

  it('accepts --cors origins without a port, but not with a path or without a scheme', () => {
    const cors = serverFlagTable.find((flag) => flag.name === 'cors') as ServerFlagDef;
    expect(parseFlagValue(cors, 'https://ui.example,http://[::1],http://a:8080')).toEqual([
      'http://[::1]',
      'http://a:8080',
      'https://ui.example',
    ]);
    expect(() => parseFlagValue(cors, 'https://ui.example/path')).toThrow('URL address does not have the form');
    expect(() => parseFlagValue(cors, 'ui.example')).toThrow('URL scheme must be http');
  });

  it('parses an empty string as an empty list, except for --log-outputs', () => {
    expect([parse('host-whitelist', ''), parse('host-whitelist', 'a,b'), parse('log-outputs', '')]).toEqual([
      [],
      ['a', 'b'],
      [''],
    ]);
  });
});

it.each([
  ['http://m%c3%bc:1', undefined],
  ['http://[fe80::1%25eth0]:1', undefined],
  ['http://m%41:1', '"%41"'],
  ['http://%8g:1', '"%8g"'],
  ['http://a:1, https://m%7f:1', '"%7f"'],
])('percent escapes are validated in advertised URLs but not in listen URLs: %s', (text, bad) => {
  const found = outcome(() => parse('advertise-client-urls', text));
  if (bad === undefined) expect(found).toEqual([text]);
  else expect(found).toBe(`refused: parse ${JSON.stringify(text.split(', ').at(-1))}: invalid URL escape ${bad}`);
  // Listen URLs are exempt, since no other program has to parse them.
  expect(String(outcome(() => parse('listen-client-urls', text)))).not.toContain('escape');
});

it.each([
  ['', []],
  [
    'AllAlpha=true, AllBeta = f',
    [
      ['AllAlpha', true],
      ['AllBeta', false],
    ],
  ],
  ['=true', 'refused: unrecognized feature gate: '],
  ['AllBeta', 'refused: missing bool value for AllBeta'],
  ['AllBeta=x', 'refused: invalid value of AllBeta=x, err: strconv.ParseBool: parsing "x": invalid syntax'],
])('--feature-gates parses or rejects "%s" as etcd does', (text, expected) => {
  const found = outcome(() => parse('feature-gates', text));
  expect(found instanceof Map ? [...(found as Map<string, boolean>)] : found).toEqual(expected);
});

describe('parseCompactionRetention', () => {
  it.each<[string, unknown, unknown]>([
    ['', 0, 0],
    ['0', 0, 0],
    ['2', 7_200_000, 2],
    ['90s', 90_000, 90e9],
    ['9223372036854775807', Number('9223372036854775807') * 3_600_000, Number('9223372036854775807')],
    ...(
      [
        ['9223372036854775808', 'missing unit in duration "9223372036854775808"'],
        ['99999999999999999999', 'missing unit in duration "99999999999999999999"'],
        ['1.5', 'missing unit in duration "1.5"'],
        ['2d', 'unknown unit "d" in duration "2d"'],
        ['1h.', 'invalid duration "1h."'],
        ['x', 'invalid duration "x"'],
      ] as const
    ).map(([text, why]): [string, unknown, unknown] => [text, `refused: time: ${why}`, `refused: time: ${why}`]),
  ])('parses or rejects "%s" in periodic and revision mode', (text, periodic, revision) => {
    expect([
      outcome(() => parseCompactionRetention('periodic', text)),
      outcome(() => parseCompactionRetention('revision', text)),
    ]).toEqual([periodic, revision]);
  });
});

it('formatServerFlagValue formats parsed values in command-line syntax', () => {
  const texts = [
    parse('feature-gates', 'AllAlpha=true,AllBeta=false'),
    parse('host-whitelist', 'a,b'),
    7,
    true,
    'x',
  ].map(formatServerFlagValue);
  expect(texts).toEqual(['AllAlpha=true,AllBeta=false', 'a,b', '7', 'true', 'x']);
});
