// Tests importing an application's configuration files with `--flatten` and `--to`.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { CliFixture } from '../../../support/command-line.ts';
import { scratch } from '../../../support/scratch.ts';

let cli: CliFixture;
const { dir } = scratch();
beforeAll(async () => void (cli = await CliFixture.open()));
beforeEach(async () => void (await cli.member.client.delete('s', { prefix: true })));

function run(line: string, text: string | Uint8Array) {
  writeFileSync(join(dir, 'file'), text);
  return cli.run(line.split(' '), { cwd: dir });
}

/** Generates YAML with `count` anchors, each of which refers to the previous anchor. */
const chainAliases = (count: number, build: (alias: string) => string): string =>
  Array.from({ length: count }, (_, i) => `a${i}: &a${i} ${i === 0 ? 'x' : build(`*a${i - 1}`)}\n`).join('');

describe.each(['import file', 'apply -f file'])('`%s`', (command) => {
  const flatten = `${command} --flatten --to s/`;

  it.each<[string, string | Uint8Array, object]>([
    [
      'literal values',
      'a:\n  v: 1.10\n  b.c: {on: 0012, x: "${X:1}"}',
      { 's/a/v': '1.10', 's/a/b.c/on': '0012', 's/a/b.c/x': '${X:1}' },
    ],
    ['JSON', '{"a": {"id": 12345678901234567890}}', { 's/a/id': '12345678901234567890' }],
    ['JSON lines', '{"a": {"b": 1}}\n{"a": {"c": 2}}', { 's/a/b': '1', 's/a/c': '2' }],
    ['lists', 'a: [x, {b: y}, [z]]', { 's/a/0': 'x', 's/a/1/b': 'y', 's/a/2/0': 'z' }],
    [
      'empty values',
      'a:\nb: null\nc: []\nd: {}\ne: "null"',
      { 's/a': '', 's/b': '', 's/c': '', 's/d': '', 's/e': 'null' },
    ],
    ['aliases', 'a: &a {x: 1}\nb: *a', { 's/a/x': '1', 's/b/x': '1' }],
    ['merges', 'a: {x: 0, <<: [{x: 1, y: 1}, {y: 2, z: 2}]}', { 's/a/x': '0', 's/a/y': '1', 's/a/z': '2' }],
    ['a tagged merge', 'a: &a {x: 1}\nb:\n  !!merge <<: *a', { 's/a/x': '1', 's/b/x': '1' }],
    ['a quoted <<', 'a: {"<<": 1}', { 's/a/<<': '1' }],
    ['several documents', 'a: {x: 1}\n---\na: {x: 1, y: 2}\n---\n', { 's/a/x': '1', 's/a/y': '2' }],
    [
      'sections with the names of other formats',
      'keys: [a]\nheader: {b: c}\nkey: d',
      { 's/keys/0': 'a', 's/header/b': 'c', 's/key': 'd' },
    ],
    ['UTF-16 with CRLF', Buffer.from('\ufeffa:\r\n  b: |\r\n    é\r\n', 'utf16le'), { 's/a/b': 'é\n' }],
  ])('flattens %s', async (_, text, pairs) => {
    expect(await run(flatten, text)).toMatchObject({ code: 0, stderr: '' });
    expect(await cli.pairs('s')).toEqual(pairs);
  });

  it.each([
    'a=1',
    'key,value\na,1',
    'a: 1',
    '[{"key": "a", "value": "1"}]',
    'keys: [{key: a, value: 1}]',
    '[{"key": "a", "flags": 0, "value": "MQ=="}]',
    '{"header": {}, "kvs": [{"key": "YQ==", "value": "MQ=="}]}',
    'apiVersion: v1\nkind: ConfigMap\ndata: {a: 1}',
    '{"export": 1, "prefix": "old/", "revision": 2}\n{"key": "old/a", "value": "1"}\n{"end": true}',
  ])('puts %j under a prefix, with and without --flatten', async (text) => {
    for (const line of [`${command} --to s/`, flatten]) {
      expect(await run(line, text)).toMatchObject({ code: 0, stderr: '' });
      expect(await cli.pairs('s')).toEqual({ 's/a': '1' });
    }
  });

  it.each([
    ['two paths to one key', 'a/b: 1\nc: 1\na:\n  b: 2', /file:4: .* in line 1\n/],
    ['a profile that overrides a value', 'a: {b: 1}\n---\na: {b: 2}', /file:3: .* in line 1: .* own file and prefix/],
    ['a no-break space after a colon', 'a:\n  b:\u00a01', /file:2: .* no-break/],
    ['no-break spaces as indentation', 'a:\n\u00a0\u00a0b: 1', /file:2: .* no-break/],
    ['a merged text', 'a: {<<: b}', /file:1: << needs a map/],
    ['a recursive alias', 'a: &a {b: *a}', /undefined anchor/],
    ['encrypted values', 'a: {b: c}\nsops: {mac: d}', /sops/],
    ['deep nesting through aliases', chainAliases(102, (alias) => `[${alias}]`), /100 levels/],
    ['exponential aliases', chainAliases(40, (alias) => `[${alias}, ${alias}]`), /too many aliases/],
  ])('writes nothing for %s', async (_, text, message) => {
    expect(await run(flatten, text)).toMatchObject({ code: 3, stderr: expect.stringMatching(message) });
    expect(await cli.pairs('s')).toEqual({});
  });

  it.each(['s: {a: 1}', '{"s": [1]}', 'keys: [a]', 'header: {a: 1}'])(
    'refuses %j, and names --flatten',
    async (text) => {
      expect(await run(command, text)).toMatchObject({ code: 3, stderr: expect.stringContaining('--flatten') });
    },
  );

  it('joins names only if the target prefix ends in a star', async () => {
    expect(await run(`${command} --to shop`, 'port=1')).toMatchObject({ code: 128 });
    expect(await run(`${command} --to shop*`, 'port=1')).toMatchObject({ code: 0, stderr: '' });
    expect(await cli.pairs('shop')).toEqual({ shopport: '1' });
  });

  it("removes an export's prefix with --to='*'", async () => {
    await cli.put({ 'old/stripped': '1' });
    expect(await run(`${command} --to *`, await cli.ok(['export', 'old/']))).toMatchObject({ code: 0, stderr: '' });
    expect(await cli.pairs('stripped')).toEqual({ stripped: '1' });
  });
});

it('`apply --prune` suggests --to, and then deletes what was removed from the file', async () => {
  const line = 'apply -f file --flatten --prune s/';
  expect(await run(line, 'a: [x, y]')).toMatchObject({ code: 128, stderr: expect.stringContaining('--to=s/') });
  await run(`${line} --to=s/`, 'a: [x, y]');
  expect(await run(`${line} --to=s/`, 'a: [y]')).toMatchObject({ stdout: 'deleted 1, changed 1\n', stderr: '' });
  expect(await cli.pairs('s')).toEqual({ 's/a/0': 'y' });
});

it('`apply --to --prune` protects the keys of a skipped file', async () => {
  mkdirSync(join(dir, 'config'));
  writeFileSync(join(dir, 'config/a.yaml'), 'a: 1');
  writeFileSync(join(dir, 'config/b.properties'), 'b=1');
  expect((await run('apply -f config --to s/ --prune s/', '')).stderr).toContain('--prune would delete s/b');
});
