// Tests the safeguards for commands in scripts: limits, atomic changes, validation, and the sources of settings.
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { runCli, CliFixture } from '../../support/command-line.ts';
import { exitsWith } from '../../support/error-reason.ts';
import { freePorts, scratch } from '../../support/member.ts';

let cli: CliFixture;
let revision: number;
const initial = { 'app/a': '1', 'app/b': '2', 'app/c': '', other: '4' };
const words = (line: string): string[] => line.split(' ').map((word) => word.replace(/^'(.*)'$/, '$1'));

function inDirectory(files: Record<string, string>): { cwd: string } {
  const { dir } = scratch();
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(dir, name)), { recursive: true });
    writeFileSync(join(dir, name), text);
  }
  return { cwd: dir };
}

beforeAll(async () => {
  cli = await CliFixture.open();
});
beforeEach(async () => {
  await cli.run(['del', '', '--prefix', '--range']);
  revision = await cli.put(initial);
});

describe('bulk changes', () => {
  const input = { stdin: 'app/new: 1' };
  const keepsNoKey = expect.stringContaining('keeps none');

  it.each(['apply -f - --prune app/', 'del app/ --prefix', 'rollback app/ --to 1', 'rename app/ moved/'])(
    '`%s` writes nothing when it would exceed --max-deletes',
    async (line) => {
      expect(await cli.failure(words(`${line} --max-deletes 2`), input)).toEqual(exitsWith(1, 'tooManyDeletes', 3, 2));
      expect(await cli.pairs('')).toEqual(initial);
      const warning = line.startsWith('apply') ? keepsNoKey : '';
      expect(await cli.run(words(`${line} --max-deletes 3`), input)).toMatchObject({ code: 0, stderr: warning });
      expect(await cli.pairs('app/a')).toEqual({});
    },
  );

  it.each([
    "apply -f - --prune '*' --max-deletes 9",
    "del '' --prefix --range",
    "del '' --from-key --range --namespace app/",
    "rollback '*' --to 1",
  ])('`%s` prints a command that undoes it', async (line) => {
    const { code, stderr } = await runCli(words(`${line} --endpoints ${cli.member.endpoints[0]}`), input);
    expect({ code, left: await cli.pairs('app/a') }).toEqual({ code: 0, left: {} });
    const undo = /^ {2}tsetcd (rollback .* --endpoints=.*)/m.exec(stderr)![1]!;
    await runCli(words(undo));
    expect(await cli.pairs('')).toEqual(initial);
  });

  const manyKeys = (length: number): { stdin: string } => ({
    stdin: Array.from({ length }, (_, i) => `app/${i}=v\n`).join(''),
  });

  it.each([110, 4093])('apply --atomic writes %i keys and prunes in one revision', async (count) => {
    const { stdout: output, ...rest } = await cli.run(
      words('apply -f - --prune app/ --max-deletes 3 --atomic -w json'),
      manyKeys(count),
    );
    expect(rest).toMatchObject({ code: 0, stderr: keepsNoKey });
    expect(JSON.parse(output)).toMatchObject({ created: count, deleted: 3, revision: revision + 1 });
    expect(Object.keys(await cli.pairs('app/'))).toHaveLength(count);
  });

  it('apply --atomic stays in its namespace when it nests transactions', async () => {
    await cli.ok(words('apply -f - --atomic --namespace team/'), manyKeys(200));
    expect(Object.keys(await cli.pairs('team/app/'))).toHaveLength(200);
  });

  it('apply --atomic writes nothing if the changes do not fit into a transaction', async () => {
    expect(await cli.failure(words('apply -f - --atomic'), manyKeys(4097))).toEqual(exitsWith(1, 'tooLargeForAtomic'));
    expect(await cli.pairs('')).toEqual(initial);
  });

  it.each([
    ['.env.local', 'LOGS=${HOME}'],
    ['db.properties', 'app/b=C:\\users'],
    ['db.csv', 'key,vaule,note\napp/b,2,x'],
  ])('--prune deletes nothing if the skipped file %s has an error', async (name, text) => {
    const files = inDirectory({ 'a.yaml': 'app/a: 1', [name]: text });
    expect(await cli.failure(words('apply -f . --prune app/'), files)).toEqual(
      exitsWith(3, 'pruneOfUnreadableFile', `${name}:1`),
    );
    expect(await cli.pairs('')).toEqual(initial);
  });

  it('--format does not change how the JSON files of a directory are read', async () => {
    const files = inDirectory({ 'conf/a.json': '{"app/a": "1", "app/c": ""}', 'b.txt': 'app/b 2' });
    expect(await cli.ok(words('apply -f conf -f b.txt --format properties --prune app/'), files)).toBe(
      'nothing to do\n',
    );
  });

  it('--format chooses the dialect of the read and skipped .env files of a directory', async () => {
    const files = inDirectory({ 'a.yaml': 'app/a: 1', 'b.env': 'app/b=2 # two', '.env.local': 'LOGS=${HOME}' });
    expect(await cli.ok(words('apply -f . --format dotenv --prune app/'), files)).toBe('deleted 1\n');
  });

  it.each(['|', '>-'])('--prune refuses to delete a key that is indented into a %s block', async (style) => {
    const { stderr } = await cli.run(words('apply -f - --prune app/'), {
      stdin: `app/a: ${style}\n  text\n  app/b: 2\n`,
    });
    expect(stderr).toMatch(/^Error: nothing was written: --prune would delete app\/b, .*standard input:1/);
  });

  it('--prune ignores skipped files that are empty or are unrelated tables', async () => {
    const files = inDirectory({
      'a.yaml': 'app/a: 1',
      'empty.properties': '# none\n',
      'sales.csv': 'day,shop,sum\n1,2,3',
    });
    expect(await cli.ok(words('apply -f . --prune app/'), files)).toBe('deleted 2\n');
  });

  it.each(['import', 'apply -f -'])('`%s` accepts a repeated key only with the same value', async (line) => {
    expect(await cli.failure(words(line), { stdin: 'x=1\ny=1\nx=2' })).toEqual(exitsWith(3, 'duplicateKeyInInput'));
    expect(await cli.ok(words(`${line} --format properties`), { stdin: 'x 1\ny 1\nx 1' })).toContain('created 2');
  });
});

it.each([
  ['json', '{"a":1}', '{"a":1,}'],
  ['json', '0', ''],
  ['yaml', 'a: 1', 'a: [1'],
  ['yaml', 'a: 1\n---\na: 2', 'a: 1\na: 2'],
])('put --validate %s writes %j, and refuses %j', async (format, valid, broken) => {
  await cli.ok(['put', 'k', valid, '--validate', format]);
  expect(await cli.failure(['put', 'k', broken, '--validate', format])).toEqual(exitsWith(3, 'invalidValue'));
  expect(await cli.pairs('k')).toEqual({ k: valid });
});

it.each([
  ['app/c', '{{range .kvs}}[{{.value}}] {{.lease}}{{end}}', '[] 0'],
  ['none', '{{eq .count 0}} {{len .kvs}}', 'true 0'],
])('a template sees the zero values of `get %s`', async (key, template, expected) => {
  expect(await cli.ok(['get', key, '--template', template])).toBe(expected);
});

it.each([
  ['none', '{{if exists . "kvs"}}found{{else}}missing{{end}}', 'missing'],
  ['none', '{{if eq .count 0}}none{{else}}some{{end}} {{exists . "kvs"}} {{len .kvs}}', 'none false 0'],
  ['app/c', '{{range .kvs}}{{eq .lease nil}}{{end}}', 'true'],
  ['none', '{{range $name, $_ := .}}{{$name}} exists {{end}}{{.count}}', 'header exists 0'],
])('a template for `get %s` finds zero fields omitted in %s', async (key, template, expected) => {
  expect(await cli.ok(['get', key, '--template', template])).toBe(expected);
});

it.each(['get app/c', 'get none', 'history app/c', 'member list'])(
  'the template function json prints the same as `%s -w json`',
  async (line) => {
    expect(await cli.ok([...words(line), '-w', 'template={{json .}}\n'])).toBe(
      await cli.ok(words(`${line} -w json --utf8`)),
    );
  },
);

it("`role grant-permission` downgrades a prefix permission without changing the key's own", async () => {
  await cli.ok(words('role add r'));
  for (const grant of ['readwrite app/', 'readwrite app/ --prefix', 'read app/ --prefix'])
    await cli.ok(words(`role grant-permission r ${grant}`));
  const { perm } = JSON.parse(await cli.ok(words('role get r -w json --utf8')));
  expect(perm).toEqual([
    { permType: 2, key: 'app/' },
    { key: 'app/', range_end: 'app0' },
  ]);
});

it("protobuf decoding resolves the schema's imports from --proto-path", async () => {
  const files = inDirectory({
    'a.proto': 'import "net/addr.proto"; message A { net.Addr addr = 1; }',
    'lib/net/addr.proto': 'package net; import "a.proto"; message Addr { string host = 1; }',
    'broken/net/addr.proto': '\nmessage {',
  });
  await cli.put({ k: '\n\x04\n\x02db' });
  const line = 'get k --print-value-only --proto-file a.proto';
  expect(await cli.ok(words(`${line} --proto-path lib`), files)).toBe('addr:\n  host: db\n');
  expect(await cli.run(words(line), files)).toMatchObject({
    stdout: 'addr: CgJkYg==\n',
    stderr: expect.stringContaining('--proto-path'),
  });
  expect(await cli.failure(words(`${line} --proto-path broken`), files)).toEqual(
    exitsWith(128, 'unusableProtoSchema', 'net/addr.proto', 'line 2'),
  );
});

it.each(['snapshot status', 'snapshot restore --data-dir'])('completes file names after `%s`', async (line) => {
  expect(await cli.ok(words(`__complete ${line} ''`))).toContain(':files');
});

it('`backup run` hints at the root role when permission is denied', async () => {
  const secured = await CliFixture.open();
  for (const line of ['user add root:secret', 'user add ann:secret', 'auth enable']) await secured.run(words(line));
  const { code, stderr } = await secured.run(words(`backup run --to ${scratch().dir} --user ann:secret`), {
    terminal: true,
  });
  expect(stderr).toContain('needs a user with the root role');
  expect(code).toBe(1);
});

describe('a variable that bypasses the current context', () => {
  const env = { HOME: scratch().dir };
  beforeAll(async () => {
    await cli.run(words(`context add staging --namespace s/ --endpoints 127.0.0.1:${(await freePorts(1))[0]}`), {
      env,
    });
  });

  it.each(['del app/a', 'context use staging', 'context list', 'context show'])(
    'is reported by `%s`, even without a terminal',
    async (line) => {
      expect(await cli.run(words(line), { env })).toMatchObject({
        code: 0,
        stderr: expect.stringContaining('ETCDCTL_ENDPOINTS'),
      });
    },
  );

  it('is listed among the sources of the settings, without passwords', async () => {
    const { settings } = JSON.parse(await cli.ok(words('context show staging --user a:secret -w json'), { env }));
    expect(settings).toMatchObject({
      endpoints: { source: 'variable' },
      namespace: { source: 'context' },
      user: { value: 'a:***', source: 'flag' },
    });
  });
});
