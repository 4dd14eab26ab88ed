// Tests import files that could be misread: shifted CSV columns, unusual column headers, and malformed dumps.
import { beforeAll, expect, it } from 'vitest';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CliFixture } from '../../../support/command-line.ts';
import { scratch } from '../../../support/scratch.ts';
import { readPairs } from '../../bulk/formats/read-pairs.ts';

let cli: CliFixture;
beforeAll(async () => void (cli = await CliFixture.open()));
const file = join(scratch().dir, 'keys');

it.each([
  'key, value, comment\nport,80, public',
  'id; key; value; comment\n1;port; 80; public',
  'key,value,comment\nzones, "a,b"',
])('refuses the shifted row in %j', async (text) => {
  await expect(readPairs('a.csv', text)).rejects.toMatchObject({
    reason: 'ambiguousCell',
    message: expect.stringContaining('a.csv:2:'),
  });
});

it('accepts separators in quoted cells and in complete rows', async () => {
  const text = 'key, value, comment\na, 1,2, both\n"b,c", "3,\n4"\nd, 5';
  expect(Object.fromEntries(await readPairs('a.csv', text))).toEqual({ a: '1,2', 'b,c': '3,\n4', d: '5' });
});

it.each(['键,值\na,1', 'Ключ;Значение\na;1', 'Column1,Column2\na,1', 'Column1;Column2\nkey;value\na;1'])(
  'recognizes the titles in %j',
  async (text) => expect(await readPairs('a.csv', text)).toEqual([['a', '1']]),
);

it.each([
  ['key, value, comment\nport,80, public, or not\na, 1', /^Warning: .*:2: is "port,80" one cell.*\n$/],
  ['key, value, comment\nzones, a,b', /^Warning: .*:2: is "a,b" one cell.*\n$/],
  ['key, value, comment\nport, 80,', /^Warning: .*:2: is "80," one cell.*\n$/],
  ['key,value,comment\nport;80,public', /^Warning: .*:2: is "port;80" one cell.*\n$/],
  ['[{"key": "YXBwL2hvc3Q=", "value": "ZGI="}]', /^Warning: .*key_base64.*\n$/],
  ['[{"key": "app/port", "value": "8080"}]', /^$/],
])('imports %j with the warnings %s', async (text, warnings) => {
  writeFileSync(file, text);
  expect(await cli.run(['import', file])).toMatchObject({ code: 0, stderr: expect.stringMatching(warnings) });
});

it.each([
  ['[[servers]]\nname = "a"', 'TOML'],
  ['{"header": {}, "kvs": [{"key": "YQ=="}]}', 'really are empty'],
])('explains why it refuses %j', async (text, advice) => {
  await expect(readPairs('a', text)).rejects.toThrow(advice);
});
