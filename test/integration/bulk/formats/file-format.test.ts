// Tests that an import file is parsed in its own format or rejected with a line number, that comments and column
// headers are never imported, and that parsing takes linear time.
import { truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { openKeyValueFile } from '../../../../src/bulk/formats/key-value-file.ts';
import { inputTextBytesMax, yamlBytesMax } from '../../../../src/bulk/formats/input-text.ts';
import { scratch } from '../../../support/scratch.ts';

const { dir } = scratch();

async function pairsOf(name: string): Promise<string[]> {
  const file = await openKeyValueFile(join(dir, name));
  try {
    const pairs: string[] = [];
    for await (const { entry } of file.read())
      pairs.push(`${Buffer.from(entry.key).toString()}=${Buffer.from(entry.value).toString()}`);
    return pairs;
  } finally {
    file.close();
  }
}

function read(name: string, content: string | Uint8Array): Promise<string[]> {
  writeFileSync(join(dir, name), content);
  return pairsOf(name);
}

const refusedAt = (name: string, line: number): object => ({
  kind: 'invalidInput',
  message: expect.stringContaining(`${name}:${line}: `) as string,
});
const commented = '/* top\n*/ { // first\n  "a": "1", // the new server\n  # other\n  "b": 2, /* "c": 3 */\n}\n';

it.each([
  ['f.json', commented],
  ['no-extension', commented],
  ['f.yaml', '{\n  "a": "1", // the new server\n  "b": 2 // enough\n}\n'],
  ['f.json', '{\n  "key": "a",\n  "value": "1"\n}\n{\n  "key": "b",\n  "value": "2"\n}\n'],
  ['f.json', '{"a": "1"\n, "b": "2"}\n'],
  ['f.jsonl', '{"key":"a","value":"1"} // one\n{"key":"b","value":"2"}\n'],
  ['f.json', '{"apiVersion":"v1","kind":"ConfigMapList","items":[{"data":{"a":"1"}},{"data":{"b":"2"}}]}'],
  ['no-extension', '{a: 1, b: 2}\n'],
  ['no-extension', '[\n  # list\n  {key: a, value: 1},\n  {key: b, value: 2}\n]\n'],
  ['f.env', 'a = 1\nb\t= "2"\n'],
  ['f.csv', '# exported, by me\nkey,value\na,1\n# a note\n// another\nb,2\n'],
  ['f.csv', 'Settings,\nParameter,Value\na,1\nb,2\n'],
  ['f.csv', 'Schlüssel;Wert\na;1\nb;2\n'],
  ['f.csv', 'config_key,config_value\na,1\n\ufeffb,2\n'],
  ['f.csv', '{"key":"a","value":"1"}\n{"key":"b","value":"2"}\n'],
  ['.env.production', 'a: 1\nb: 2\n'],
  ['f.env', '{"a":"1","b":"2"}\n'],
  ['f.yaml', 'a=1\nb=2\n'],
  ['f.yaml', 'key,value\na,1\nb,2\n'],
])('reads only the key-value pairs from %s: %j', async (name, content) =>
  expect(await read(name, content)).toEqual(['a=1', 'b=2']),
);

it('reads slashes in keys and quotes inside unquoted CSV values literally', async () => {
  expect(await read('no-extension', '/app/port=80\napp/host=db1\n')).toEqual(['/app/port=80', 'app/host=db1']);
  expect(await read('f.csv', 'key,value\na,24" screen\nb,80\nc,27" screen\n')).toEqual([
    'a=24" screen',
    'b=80',
    'c=27" screen',
  ]);
});

it.each([
  ['f.csv', 'greeting,some value\n', 'greeting=some value'],
  ['f.csv', 'app/my key,\n', 'app/my key='],
  ['f.csv', 'key,value\n"Release notes",\n', 'Release notes='],
  ['no-extension', '/env=prod/port: 80\n', '/env=prod/port=80'],
  ['f.yaml', 'env=prod/port: 80\n', 'env=prod/port=80'],
  ['no-extension', 'MESSAGE=Error: none\n', 'MESSAGE=Error: none'],
])('reads exactly one key-value pair from %s: %j', async (name, content, pair) =>
  expect(await read(name, content)).toEqual([pair]),
);

it.each<readonly [string, string | Uint8Array, number]>([
  ['f.csv', 'hostname,default value\nport,80\n', 1],
  ['f.csv', 'key,value,note\n#general,1\n', 2],
  ['f.csv', 'key,value\n#general,1,\n', 2],
  ['f.csv', 'key,value\n#general,"one\ntwo"\n', 2],
  ['f.csv', 'key,value\na,1\n,\nDatabase settings,\nb,2\n', 4],
  ['f.csv', 'key,value\n/* old, unused */\n', 2],
  ['f.env', 'a=1\nDatabase =====\n', 2],
  ['f.env', 'a=1\nb:=2\n', 2],
  ['f.env', 'a=1\nb+=2\n', 2],
  ['f.yaml', 'a: 1\n\ufeffb: 2\n', 2],
  ['f.json', '{\n  "dir": "D:\\apps\\Logs"\n}\n', 2],
  ['no-extension', '{\n  "dir": "D:\\apps\\Logs"\n}\n', 2],
  ['no-extension', '{\n  “a”: “1”\n}\n', 2],
  ['f.json', '{\n  "a": "one\n  two"\n}\n', 2],
  ['f.json', '{\n  "c": 1\n  "d": 2\n}\n', 3],
  ['f.json', '{\n  "a": 007\n}\n', 2],
  ['f.json', '\na: 1\n', 2],
  ['f.json', '{"a": "1"}\n/* open', 2],
  ['f.json', '{"a": "\\ud800"}', 1],
  ['f.json', '{"header":{},"kvs":[{"key":"YQ==","value":"MQ==","lease":7.5e+18}]}', 1],
  ['f.json', '['.repeat(50_000), 1],
  ['f.yaml', 'a: 1\n// note: old\n', 2],
  ['f.yaml', '{\n  a: 1, // note\n  b: 2\n}\n', 2],
  ['f.yaml', 'a: &a [*a]\n', 1],
  ['f.yaml', `a: &a ${'x'.repeat(100_000)}\nb: [${'*a,'.repeat(3000)}]\n`, 2],
  ['f.env', 'a=1\n;b=2\n', 2],
  ['f.env', 'a=1\n//b=2\n', 2],
  ['no-extension', '[database]\nport=80\n', 1],
  ['f.csv', 'key,value\na,1\n#b,2\n', 3],
  ['f.csv', 'key,value\na,1\n\ufeffkey,value\nb,2\n', 3],
  ['f.csv', 'Report,2026-05-01\nkey,value\na,1\n', 2],
  ['f.csv', 'Key,Content\na,1\n', 1],
  ['f.csv', 'Settings of May,\na,1\n', 1],
  ['f.csv', 'key,value,modRevision,lease\na,1,2,none\n', 2],
  ['f.csv', 'key,value,modRevision\na,base64:?,2\n', 2],
  ['f.csv', `key,value\na${','.repeat(20_000)}\n`, 2],
  ['f.csv', Buffer.from('fffe000061000000', 'hex'), 1],
])('rejects a malformed %s with the line number (%#)', async (name, content, line) => {
  await expect(read(name, content)).rejects.toMatchObject(refusedAt(name, line));
});

// Each of these files would take minutes if parsing were quadratic.
describe('a large import file', () => {
  it.each([
    ['f.yaml', `a: &a text\n${Array.from({ length: 10_000 }, (_, i) => `k${i}: *a\n`).join('')}`, 10_001],
    ['f.env', `A=x${' '.repeat(1_000_000)}y\n`, 1],
    ['f.csv', `key,value\na,"${'""'.repeat(1_000_000)}"\n`, 1],
  ])('is read completely (%s)', async (name, content, count) => expect(await read(name, content)).toHaveLength(count));

  it('is read when a 12 MB value has a character outside Latin-1', async () =>
    expect(await read('f.env', `A=€${'x'.repeat(12_000_000)}`)).toHaveLength(1));

  it.each([
    ['f.json', `{"${'x'.repeat(10_000)}":null}`],
    ['f.json', `[{"key":"a","value":"1","${'x'.repeat(10_000)}":"1"}]`],
    ['f.env', `A="$${'x'.repeat(10_000)}"`],
  ])('produces an error message of at most 500 characters for %s (%#)', async (name, content) => {
    await expect(read(name, content)).rejects.toMatchObject({ message: expect.stringMatching(/^.{1,500}$/) as string });
  });

  it('is rejected when a 1 MB value is invalid base64', async () => {
    await expect(read('f.json', `{"key":"a","value_base64":"${'='.repeat(1_000_000)}x"}`)).rejects.toMatchObject(
      refusedAt('f.json', 1),
    );
  });

  it.each([
    ['f.env', 'A=1\nB=', inputTextBytesMax, 2],
    ['f.yaml', 'export: 1\nrevision: 2\nkeys:\n  - key: a\n    value: ', yamlBytesMax, 5],
  ])('is rejected when one line of %s exceeds the size limit', async (name, start, bytesMax, line) => {
    writeFileSync(join(dir, name), start);
    truncateSync(join(dir, name), bytesMax + 1024 * 1024);
    await expect(pairsOf(name)).rejects.toMatchObject(refusedAt(name, line));
  });
});
