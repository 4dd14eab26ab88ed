// Tests export, import, apply, copy, rename, rollback, undelete, diff, history, du, find and edit against a member.
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { CommandInvocation } from '../../../../src/commands/cli/invocation.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { scratch } from '../../../support/scratch.ts';
import { exitsWith, parseFailure, jsonErrors } from '../../../support/error-reason.ts';

let cli: CliFixture;
const dir = scratch().dir;
const at = (name: string): string => join(dir, name);
beforeAll(async () => {
  cli = await CliFixture.open();
});
beforeEach(async () => {
  await cli.member.client.delete('', { prefix: true });
});

const many = (n: number, prefix: string, value = 'v'): Record<string, string> =>
  Object.fromEntries(Array.from({ length: n }, (_, i) => [`${prefix}${String(i).padStart(4, '0')}`, value]));

describe('export', () => {
  it('writes a header with prefix and revision, each record with its lease, and an end marker', async () => {
    const { client } = cli.member;
    const { ID } = await client.grantLease(600);
    await client.put('x/a', 'ü', { lease: ID });
    const last = await cli.put({ 'x/b': '', y: 'other' });
    const lines = (await cli.ok(['export', 'x/']))
      .trimEnd()
      .split('\n')
      .map((l) => JSON.parse(l) as unknown);
    const lease = ID.toString(16).padStart(16, '0');
    expect(lines).toEqual([
      { export: 1, prefix: 'x/', revision: last },
      { key: 'x/a', value: 'ü', create_revision: last - 2, mod_revision: last - 2, version: 1, lease, ttl: 600 },
      { key: 'x/b', value: '', create_revision: last - 1, mod_revision: last - 1, version: 1 },
      { end: true },
    ]);
    const before = (await cli.ok(['export', 'x/', `--rev=${last - 2}`])).split('\n');
    expect(JSON.parse(before[0] ?? '')).toMatchObject({ revision: last - 2 });
    expect(before).toHaveLength(4);
  });

  it('--format=yaml writes YAML, even for an empty prefix', async () => {
    const revision = await cli.put({ a: '1', b: 'two\nlines' });
    expect(await cli.ok(['export', '--format=yaml'])).toMatch(
      new RegExp(
        `^export: 1\\nrevision: ${revision}\\nkeys:\\n  - key: a\\n    value: "?1"?\\n[^]*  - key: b\\n[^]*\\nend: true\\n$`,
      ),
    );
    expect(await cli.ok(['export', 'none/', '--format=yaml'])).toBe(
      `export: 1\nprefix: none/\nrevision: ${revision}\nkeys: []\nend: true\n`,
    );
  });

  it('round-trips values that look like YAML syntax through `import`', async () => {
    const tricky = [
      '  - key: x',
      'end: true',
      '\n\n  - key: x\n    value: 1\n',
      'keys:\n\n',
      ' \n',
      '- a\r\n',
      '\u0085',
      '#x',
      'a: b',
      '"',
      '~',
      '',
    ];
    const pairs = Object.fromEntries(
      Array.from({ length: 900 }, (_, i) => [`t/${i}`, (tricky[i % tricky.length] ?? '') + 'x'.repeat(i)]),
    );
    await cli.ok(['import'], {
      stdin: Object.entries(pairs)
        .map(([key, value]) => `${JSON.stringify({ key, value })}\n`)
        .join(''),
    });
    const stdin = await cli.ok(['export', 't/', '--format=yaml']);
    await cli.member.client.delete('', { prefix: true });
    expect(await cli.ok(['import'], { stdin })).toContain('created 900, changed 0\n');
    expect(await cli.pairs('')).toEqual(pairs);
    expect(await cli.fails(['import'], { stdin: stdin.slice(0, -'end: true\n'.length) })).toMatchObject({ code: 3 });
  });

  it('ignores -w and suggests --format', async () => {
    expect(await cli.run(['export', '-w', 'yaml'])).toMatchObject({
      code: 0,
      stderr: 'hint: export ignores -w; use --format to choose jsonl or yaml\n',
    });
  });

  it('-o writes an owner-only file atomically, following symlinks', async () => {
    const revision = await cli.put({ a: '1' });
    const file = at('out.jsonl');
    writeFileSync(at('behind'), 'old');
    symlinkSync(at('behind'), at('link'));
    for (const name of [file, at('link')]) {
      const result = await cli.run(['export', '-o', name]);
      expect(result).toMatchObject({
        code: 0,
        stdout: '',
        stderr: `1 key as of revision ${revision} written to ${name}\n`,
      });
      expect(readFileSync(name, 'utf8')).toBe(await cli.ok(['export']));
    }
    expect(statSync(file).mode & 0o777).toBe(0o600);
    expect(await cli.fails(['export', '-o', at('new'), '--rev=999999'])).toMatchObject({ code: 1 });
    expect(await cli.fails(['export', '-o', dir])).toEqual({ code: 6, error: `open ${dir}: is a directory` });
    expect(await cli.fails(['export', '-o', at('no/file')])).toEqual({
      code: 6,
      error: `open ${at('no/file')}.part: no such file or directory`,
    });
    expect(readdirSync(dir).sort()).toEqual(['behind', 'link', 'out.jsonl']);
  });

  it('-o fails when another export starts writing the same file', async () => {
    await cli.put({ a: '1' });
    const file = at('both.jsonl');
    // Simulate a second export that starts after this one has opened its file, and outlasts it.
    let other = 0;
    const call = CommandInvocation.prototype.client;
    vi.spyOn(CommandInvocation.prototype, 'client').mockImplementation(async function (this: CommandInvocation) {
      const client = await call.call(this);
      if (existsSync(`${file}.part`) && other === 0) {
        rmSync(`${file}.part`);
        other = openSync(`${file}.part`, 'w');
        writeSync(other, 'half');
      }
      return client;
    });
    try {
      expect(await cli.failure(['export', '-o', file])).toEqual(exitsWith(6, 'concurrentFileWrite', file));
      expect([existsSync(file), readFileSync(`${file}.part`, 'utf8')]).toEqual([false, 'half']);
    } finally {
      vi.restoreAllMocks();
      closeSync(other);
      rmSync(`${file}.part`);
    }
  });

  it('rejects an unknown format and extra arguments', async () => {
    expect(await cli.failure(['export', '--format=xml'])).toEqual(
      exitsWith(4, 'unknownExportFormat', 'xml', 'jsonl', 'yaml'),
    );
    expect(await cli.fails(['export', 'a', 'b'])).toMatchObject({ code: 128 });
  });
});

describe('import', () => {
  const lines = (pairs: Readonly<Record<string, string>>): string =>
    Object.entries(pairs)
      .map(([key, value]) => `${JSON.stringify({ key, value })}\n`)
      .join('');
  const plan = (text: string): string => text.replace(/revision \d+/, 'revision R');

  it('writes nothing when values conflict, unless a flag resolves the conflict', async () => {
    await cli.put({ b: 'mine', c: 'same' });
    const stdin = lines({ a: '1', b: '2', c: 'same' });
    expect(plan(await cli.ok(['import', '--dry-run'], { stdin }))).toBe(
      '+ a\n! b\nplan as of revision R: create 1, change 0, unchanged 1, conflicting 1\n',
    );
    const file = at('conflicting.jsonl');
    writeFileSync(file, stdin);
    expect(await cli.ok(['import', '--dry-run', file], { terminal: true })).toContain('unchanged 1, conflicting 1');
    const refused = await cli.run([jsonErrors, 'import'], { stdin });
    expect(parseFailure(refused)).toEqual(
      exitsWith(1, 'conflictingValues', '1 key ', '--overwrite', '--skip-existing'),
    );
    expect(refused.stderr.split('\n').slice(0, -2)).toEqual(['  b']);
    expect(await cli.pairs('')).toEqual({ b: 'mine', c: 'same' });
    expect(await cli.ok(['import', '--skip-existing'], { stdin })).toContain('\ncreated 1, changed 0\n');
    expect(await cli.pairs('')).toEqual({ a: '1', b: 'mine', c: 'same' });
    expect(plan(await cli.ok(['import', '--overwrite', '--dry-run'], { stdin }))).toBe(
      '~ b\nplan as of revision R: create 0, change 1, unchanged 2, conflicting 0\n',
    );
    expect(await cli.ok(['import', '--overwrite'], { stdin })).toContain('\ncreated 0, changed 1\n');
    expect(await cli.pairs('')).toEqual({ a: '1', b: '2', c: 'same' });
  });

  it('lists 20 conflicting keys and counts the rest', async () => {
    await cli.put(many(21, 'w/'));
    const result = await cli.run([jsonErrors, 'import'], { stdin: lines(many(21, 'w/', 'new')) });
    const named = result.stderr.split('\n').filter((l) => l.startsWith('  w/'));
    expect(named).toHaveLength(20);
    expect(result.stderr).toContain('  … and 1 more\n');
    expect(parseFailure(result)).toEqual(exitsWith(1, 'conflictingValues', 21));
    await cli.member.client.delete('w/0020');
    expect((await cli.run(['import'], { stdin: lines(many(20, 'w/', 'new')) })).stderr).not.toContain('more\n');
  });

  it('writes many keys as one revision, and in batches with a low --max-txn-ops', async () => {
    const small = await CliFixture.open({ 'max-txn-ops': 3 });
    try {
      const pairs = many(205, 'n/');
      for (const one of [cli, small]) {
        expect(await one.ok(['import'], { stdin: lines(pairs) })).toContain('created 205, changed 0\n');
        expect(await one.pairs('n/')).toEqual(pairs);
      }
      const { kvs } = await cli.member.client.get('n/', { prefix: true });
      expect(new Set(kvs.map((kv) => kv.modRevision)).size).toBe(1);
    } finally {
      await small.close();
    }
  });

  it('splits large values across transactions', async () => {
    const value = 'v'.repeat(350 * 1024);
    await cli.ok(['import'], { stdin: lines({ a: value, b: value, c: value, d: value, e: value }) });
    const { kvs } = await cli.member.client.get('', { prefix: true });
    expect(kvs.map((kv) => kv.modRevision - (kvs[0]?.modRevision ?? 0))).toEqual([0, 0, 1, 1, 2]);
  });

  it('recreates leases, drops them or skips leased keys according to --leases', async () => {
    const stdin = [
      { key: 'a', value: '1', lease: '1', ttl: 500 },
      { key: 'b', value: '1', lease: '1', ttl: 500 },
      { key: 'c', value: '1', lease: '2', ttl: 600 },
      { key: 'd', value: '1' },
    ]
      .map((o) => `${JSON.stringify(o)}\n`)
      .join('');
    expect(await cli.ok(['import'], { stdin })).toContain('created 4, changed 0, under 2 new leases\n');
    const { client } = cli.member;
    const leases = (await client.get('', { prefix: true })).kvs.map((kv) => kv.lease);
    expect(leases[0]).toBe(leases[1]);
    expect(leases[2]).not.toBe(leases[0]);
    expect(leases[3]).toBe(0n);
    expect((await client.leaseTimeToLive(leases[2] ?? 0n)).grantedTTL).toBe(600);
    await client.delete('', { prefix: true });
    expect(await cli.ok(['import', '--leases=skip'], { stdin })).toMatch(
      /conflicting 0, 3 with a lease left out\ncreated 1, changed 0\n$/,
    );
    expect(await cli.pairs('')).toEqual({ d: '1' });
    expect(await cli.ok(['import', '--leases=none'], { stdin })).toContain('created 3, changed 0\n');
    expect((await client.get('', { prefix: true })).kvs.map((kv) => kv.lease)).toEqual([0n, 0n, 0n, 0n]);
    expect(await cli.fails(['import', '--leases=old'], { stdin })).toMatchObject({ code: 4 });
  });

  it('--overwrite detaches a key from its lease when the file has none', async () => {
    const { client } = cli.member;
    const { ID } = await client.grantLease(600);
    await client.put('a', '1', { lease: ID });
    writeFileSync(at('stays.json'), '{"a":"1"}');
    expect(await cli.ok(['import', at('stays.json')])).toContain('unchanged 1');
    expect(await cli.ok(['import', at('stays.json'), '--overwrite', '--include-leased'])).toContain('changed 1');
    expect((await client.get('a')).kvs[0]).toMatchObject({ lease: 0n });
    expect(await cli.ok(['import', at('stays.json'), '--overwrite', '--include-leased'])).toContain('unchanged 1');
  });

  it('rejects a duplicate key and reports both line numbers', async () => {
    const twice = '{"key":"b","value":"1"}\n{"key":"a","value":"1"}\n{"key":"b","value":"2"}\n';
    expect(await cli.failure(['import'], { stdin: twice })).toEqual(
      exitsWith(3, 'duplicateKeyInInput', 'standard input:3:', 'key b', 'line 1'),
    );
    const beside = '{"key":"b","value":"1"}\n{"key":"b","value":"2"}\n';
    expect(await cli.failure(['import'], { stdin: beside })).toEqual(
      exitsWith(3, 'duplicateKeyInInput', 'standard input:2:', 'key b', 'line 1'),
    );
    expect(await cli.ok(['import'], { stdin: lines({ b: '1', a: '1' }) })).toContain('created 2');
  });

  it('--to replaces the exported prefix', async () => {
    await cli.put({ 'x/a': '1' });
    const file = at('x.jsonl');
    await cli.run(['export', 'x/', '-o', file]);
    await cli.ok(['import', file, '--to=deep/y/']);
    expect(await cli.pairs('deep/')).toEqual({ 'deep/y/a': '1' });
    expect(await cli.fails(['import', '--to='], { stdin: lines({ a: '1' }) })).toMatchObject({ code: 128 });
    const foreign = '{"export":1,"prefix":"x/","revision":1}\n{"key":"w/a","value":"1"}\n{"end":true}\n';
    expect(await cli.failure(['import', '--to=z/'], { stdin: foreign })).toEqual(
      exitsWith(3, 'keyOutsidePrefix', 'w/a'),
    );
    expect(await cli.fails(['import', '--overwrite', '--skip-existing'], { stdin: lines({ a: '1' }) })).toMatchObject({
      code: 128,
    });
    expect(await cli.fails(['import', file, file])).toMatchObject({ code: 128 });
  });

  it('prompts before writing with --confirm or TSETCD_CONFIRM', async () => {
    const file = at('asked.jsonl');
    writeFileSync(file, lines({ a: '1' }));
    expect(await cli.run(['import', file, '--confirm'], { terminal: true, stdin: 'n\n' })).toMatchObject({
      code: 0,
      stderr: 'Continue? [y/N] ',
    });
    expect(await cli.pairs('')).toEqual({});
    expect(
      (await cli.run(['import', file], { terminal: true, stdin: 'y\n', env: { TSETCD_CONFIRM: '1' } })).stdout,
    ).toContain('created 1');
    expect(await cli.pairs('')).toEqual({ a: '1' });
  });
});

describe('apply', () => {
  const folder = at('config');
  const write = (files: Readonly<Record<string, string>>): void => {
    rmSync(folder, { recursive: true, force: true });
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(join(folder, name, '..'), { recursive: true });
      writeFileSync(join(folder, name), text);
    }
  };

  it('writes only the keys that differ from the files in a directory', async () => {
    write({
      'a.yaml': 'app/a: 1\n',
      'b/c.json': '{"app/b":"2"}\n',
      'b/.hidden.yaml': 'app/h: 1\n',
      'notes.txt': 'app/t: 1\n',
      '.env': 'Z=9\n',
    });
    await cli.put({ 'app/a': 'old', 'app/b': '2', 'app/c': '3' });
    const [before] = (await cli.member.client.get('app/b')).kvs;
    expect(await cli.ok(['apply', '-f', folder, '--dry-run'])).toBe('would create 1, change 1\n  + Z\n  ~ app/a\n');
    expect(await cli.ok(['apply', '-f', folder])).toBe('created 1, changed 1\n');
    expect(await cli.pairs('')).toEqual({ Z: '9', 'app/a': '1', 'app/b': '2', 'app/c': '3' });
    expect((await cli.member.client.get('app/b')).kvs).toEqual([before]);
    expect(await cli.ok(['apply', '-f', folder])).toBe('nothing to do\n');
    expect(await cli.ok(['apply', '-f', folder, '--prune=app/'])).toBe('deleted 1\n');
    expect(await cli.pairs('')).toEqual({ Z: '9', 'app/a': '1', 'app/b': '2' });
  });

  it('--prune does not delete keys defined in a file that the directory scan skips', async () => {
    const folder = at('mixed');
    mkdirSync(folder);
    writeFileSync(join(folder, 'a.yaml'), 'm/a: 1\n');
    writeFileSync(join(folder, 'more.csv'), 'key,value\nm/b,2\n');
    writeFileSync(join(folder, 'report.csv'), 'month,sum\nMay,"2\n');
    await cli.put({ 'm/b': '2', 'm/c': '3' });
    const refused = await cli.failure(['apply', '-f', folder, '--prune=m/']);
    expect(refused).toEqual(exitsWith(128, 'pruneOfSkippedFile', 'more.csv:2:', '--prune', 'm/b'));
    expect(await cli.pairs('m/')).toEqual({ 'm/b': '2', 'm/c': '3' });
    await cli.ok(['apply', '-f', folder, '-f', join(folder, 'more.csv'), '--prune=m/']);
    expect(await cli.pairs('m/')).toEqual({ 'm/a': '1', 'm/b': '2' });
  });

  it('detaches a key from its lease even if the value is unchanged', async () => {
    const { client } = cli.member;
    const { ID } = await client.grantLease(600);
    await client.put('k', 'v', { lease: ID });
    write({ 'a.yaml': 'k: v\n' });
    expect(await cli.ok(['apply', '-f', join(folder, 'a.yaml'), '--include-leased'])).toBe('changed 1\n');
    expect((await client.get('k')).kvs[0]?.lease).toBe(0n);
  });

  it('rejects duplicate keys, leases and a directory without input files', async () => {
    write({ 'a.yaml': 'k: v\n', 'b.yaml': 'k: w\n', 'c.txt': '' });
    const first = join(folder, 'a.yaml');
    expect(await cli.failure(['apply', '-f', folder])).toEqual(
      exitsWith(3, 'duplicateKeyInInput', `${join(folder, 'b.yaml')}:1: k `, `${first}:1`),
    );
    expect(await cli.fails(['apply', '-f', first, '--prune=other/'])).toMatchObject({ code: 128 });
    expect(await cli.fails(['apply', '-f', first, 'more'])).toMatchObject({ code: 128 });
    expect(await cli.fails(['apply', '-f', join(folder, 'none')])).toMatchObject({ code: 6 });
    write({ 'c.txt': '' });
    expect(await cli.failure(['apply', '-f', folder])).toEqual(exitsWith(3, 'noInputFiles'));
    expect(await cli.fails(['apply', '-f', '-'], { stdin: '{"key":"k","value":"v","lease":"1"}\n' })).toMatchObject({
      code: 3,
    });
  });

  it('writes 201 keys as one revision', async () => {
    write({ 'a.json': JSON.stringify(many(201, 'm/')) });
    expect(await cli.ok(['apply', '-f', folder])).toBe('created 201\n');
    expect(Object.keys(await cli.pairs('m/'))).toHaveLength(201);
    const { kvs } = await cli.member.client.get('m/', { prefix: true });
    expect(new Set(kvs.map((kv) => kv.modRevision)).size).toBe(1);
    expect(await cli.ok(['apply', '-f', folder])).toBe('nothing to do\n');
  });

  it('--prune prompts on a terminal and lists up to 20 keys', async () => {
    write({ 'a.yaml': 'p/kept: v\n' });
    await cli.put(many(21, 'p/'));
    const { stderr, code } = await cli.run(['apply', '-f', folder, '--prune=p/'], { terminal: true, stdin: '\n' });
    expect(code).toBe(0);
    expect(stderr).toContain('This will create 1, delete 21:\n  + p/kept\n  - p/0000\n');
    expect(stderr).toMatch(/ {2}- p\/0018\n {2}… and 2 more\nAnswer d to see the values\.\nContinue\? \[y\/N\] $/);
    expect(Object.keys(await cli.pairs('p/'))).toHaveLength(21);
    expect(
      (await cli.run(['apply', '-f', folder, '--prune=p/', '--max-deletes=21', '--yes'], { terminal: true })).stdout,
    ).toBe('created 1, deleted 21\n');
  });
});

/** Runs `work` with auth enabled and a user `u` (password `u`). `rights` maps each permission to its prefixes. */
async function withUser(rights: Readonly<Record<string, readonly string[]>>, work: () => Promise<void>): Promise<void> {
  const grants = Object.entries(rights).flatMap(([right, prefixes]) => prefixes.map((prefix) => [right, prefix]));
  for (const line of [
    ['user', 'add', 'root:r'],
    ['user', 'grant-role', 'root', 'root'],
    ['role', 'add', 'some'],
    ...grants.map((grant) => ['role', 'grant-permission', 'some', ...grant, '--prefix']),
    ['user', 'add', 'u:u'],
    ['user', 'grant-role', 'u', 'some'],
    ['auth', 'enable'],
  ])
    await cli.ok(line);
  try {
    await work();
  } finally {
    await cli.ok(['auth', 'disable', '--user=root:r']);
    for (const line of [
      ['user', 'delete', 'u'],
      ['user', 'delete', 'root'],
      ['role', 'delete', 'some'],
    ])
      await cli.ok(line);
  }
}

describe('copy and rename', () => {
  it('copy keeps the source keys, grants new leases and skips identical destination keys', async () => {
    const { client } = cli.member;
    const { ID } = await client.grantLease(600);
    await client.put('a/1', 'x', { lease: ID });
    await cli.put({ 'a/2': 'y', 'b/2': 'y', 'b/3': 'z' });
    expect(await cli.ok(['copy', 'a/', 'b/', '--include-leased', '--dry-run'])).toBe('would create 1\n  + b/1\n');
    expect(await cli.ok(['copy', 'a/', 'b/', '--include-leased'])).toBe('created 1\n');
    expect(await cli.pairs('')).toEqual({ 'a/1': 'x', 'a/2': 'y', 'b/1': 'x', 'b/2': 'y', 'b/3': 'z' });
    expect((await client.get('b/1')).kvs[0]?.lease).not.toBeOneOf([undefined, 0n, ID]);
  });

  it('replace a different destination value only with --overwrite', async () => {
    await cli.put({ 'a/1': 'new', 'b/1': 'old' });
    for (const command of ['copy', 'rename']) {
      expect(await cli.failure([command, 'a/', 'b/'])).toEqual(exitsWith(1, 'conflictingValues', 'b/1', '--overwrite'));
      expect(await cli.pairs('')).toEqual({ 'a/1': 'new', 'b/1': 'old' });
    }
    expect(await cli.ok(['copy', 'a/', 'b/', '--overwrite'])).toBe('changed 1\n');
    await cli.put({ 'b/1': 'old' });
    expect(await cli.ok(['rename', 'a/', 'b/', '--overwrite'])).toBe('moved 1\n');
    expect(await cli.pairs('')).toEqual({ 'b/1': 'new' });
  });

  it('rename moves keys, including those already copied to the destination', async () => {
    await cli.put({ 'a/1': 'x', 'a/2': 'y', 'b/2': 'y' });
    const { client } = cli.member;
    expect(await cli.ok(['rename', 'a/', 'b/', '--dry-run'])).toBe('would move 2\n  > a/1\n  > a/2\n');
    expect(await cli.ok(['rename', 'a/', 'b/'])).toBe('moved 2\n');
    expect(await cli.pairs('')).toEqual({ 'b/1': 'x', 'b/2': 'y' });
    expect((await client.get('b/2')).kvs[0]?.version).toBe(1);
    expect(await cli.ok(['rename', 'a/', 'b/'])).toBe('nothing to do\n');
  });

  it('rename requires --overwrite when the destination key has a different lease', async () => {
    const { client } = cli.member;
    const { ID } = await client.grantLease(600);
    await cli.put({ 'a/1': 'x' });
    await client.put('b/1', 'x', { lease: ID });
    const args = ['a/', 'b/', '--include-leased'];
    expect(await cli.ok(['copy', ...args])).toBe('nothing to do\n');
    expect(await cli.failure(['rename', ...args])).toEqual(exitsWith(1, 'conflictingValues', 'b/1', '--overwrite'));
    expect(await cli.ok(['rename', ...args, '--overwrite'])).toBe('moved 1\n');
    await client.revokeLease(ID);
    expect(await cli.pairs('')).toEqual({ 'b/1': 'x' });
  });

  it('skip only keys whose lease also has keys that the user may not write', async () => {
    const { client } = cli.member;
    const { ID } = await client.grantLease(600);
    await client.put('a/1', '1', { lease: ID });
    await client.put('other', '1', { lease: ID });
    await cli.put({ 'a/2': '2', 'a/3': '3' });
    const skipped = exitsWith(1, 'leaseShared', 1);
    await withUser({ read: [''], readwrite: ['a/', 'b/'] }, async () => {
      const moved = await cli.run([jsonErrors, 'rename', 'a/', 'b/', '--include-leased', '--user=u:u']);
      expect(moved).toMatchObject({ code: 1, stdout: 'moved 2\n' });
      expect(parseFailure(moved)).toEqual(skipped);
      // Without write permission for the destination, the command fails instead of skipping keys.
      expect((await cli.run(['copy', 'a/', 'c/', '--include-leased', '--user=u:u'])).stderr).toContain(
        'permission denied',
      );
    });
    expect(await cli.pairs('')).toEqual({ 'a/1': '1', 'b/2': '2', 'b/3': '3', other: '1' });
  });

  it('act on a single key with --one, and reject overlapping prefixes', async () => {
    await cli.put({ one: '1', oneMore: '2' });
    expect(await cli.ok(['rename', 'one', 'two', '--one'])).toBe('moved 1\n');
    expect(await cli.pairs('')).toEqual({ oneMore: '2', two: '1' });
    expect(await cli.ok(['rename', 'two', 'two-old', '--one'])).toBe('moved 1\n');
    expect(await cli.ok(['copy', 'two-old', 'two', '--one'])).toBe('created 1\n');
    expect(await cli.pairs('two')).toEqual({ two: '1', 'two-old': '1' });
    expect(await cli.fails(['rename', 'two', 'two', '--one'])).toMatchObject({ code: 128 });
    for (const args of [
      ['a*', 'ab*'],
      ['a/b/', 'a/'],
    ])
      expect(await cli.failure(['copy', ...args])).toEqual(exitsWith(128, 'overlappingPrefixes'));
    for (const args of [['a'], ['a', 'b', 'c'], ['', 'b'], ['a', '']])
      expect(await cli.fails(['copy', ...args])).toMatchObject({ code: 128 });
  });

  it('rename moves 101 keys in one revision', async () => {
    await cli.put(many(101, 'a/'));
    expect(await cli.ok(['rename', 'a/', 'b/'])).toBe('moved 101\n');
    expect(await cli.pairs('')).toEqual(many(101, 'b/'));
    const { kvs } = await cli.member.client.get('b/', { prefix: true });
    expect(new Set(kvs.map((kv) => kv.modRevision)).size).toBe(1);
  });
});

describe('rollback and undelete', () => {
  it('restore keys with their lease; if it expired, rollback skips and undelete warns', async () => {
    const { client } = cli.member;
    const [{ ID: alive }, { ID: ended }] = [await client.grantLease(600), await client.grantLease(600)];
    await client.put('l/mine', '1', { lease: alive });
    const { header } = await client.put('l/gone', '1', { lease: ended });
    await client.delete('l/mine');
    await client.revokeLease(ended);
    expect(await cli.run(['rollback', 'l/', `--to=${header.revision}`, '--include-leased'])).toMatchObject({
      stdout: 'created 1\n',
      stderr: '1 key skipped, because their lease has expired\n  l/gone\n',
    });
    expect((await client.list('l/')).map(({ key, lease }) => [String(key), lease])).toEqual([['l/mine', alive]]);
    await client.delete('l/mine');
    await cli.ok(['undelete', 'l/mine']);
    expect((await cli.run(['undelete', 'l/gone'])).stderr).toContain('no longer expires');
    expect((await client.list('l/')).map(({ lease }) => lease)).toEqual([0n, alive]);
  });

  it('do not reuse a lease that has keys the user may not read', async () => {
    const { client } = cli.member;
    const { ID } = await client.grantLease(600);
    await client.put('l/a', '1', { lease: ID });
    await client.put('other', '1', { lease: ID });
    const then = await cli.put({ 'l/b': '2' });
    await client.delete('l/', { prefix: true });
    await withUser({ readwrite: ['l/'] }, async () => {
      expect(await cli.run(['rollback', 'l/', `--to=${then}`, '--user=u:u'])).toMatchObject({
        stdout: 'created 1\n',
        stderr: '1 key skipped, because their lease is shared with keys that you may not read\n  l/a\n',
      });
      expect((await cli.run(['undelete', 'l/a', '--user=u:u'])).stderr).toContain('no longer expires');
    });
    expect(await cli.pairs('l/')).toEqual({ 'l/a': '1', 'l/b': '2' });
  });

  it('rollback restores changed and deleted keys, and deletes newer ones', async () => {
    const { client } = cli.member;
    const then = await cli.put({ 'r/a': '1', 'r/b': '2', 'r/c': '3', other: 'x' });
    await cli.put({ 'r/a': 'changed', 'r/new': 'n', other: 'y' });
    await client.delete('r/b');
    expect(await cli.ok(['rollback', 'r/', `--to=${then}`, '--dry-run'])).toBe(
      'would create 1, delete 1, change 1\n  ~ r/a\n  + r/b\n  - r/new\n',
    );
    expect(await cli.ok(['rollback', 'r/', `--to=${then}`])).toBe('created 1, deleted 1, changed 1\n');
    expect(await cli.pairs('')).toEqual({ other: 'y', 'r/a': '1', 'r/b': '2', 'r/c': '3' });
    expect((await client.get('r/c')).kvs[0]?.version).toBe(1);
    expect(await cli.failure(['rollback', 'r/', '--to=0'])).toEqual(exitsWith(128, 'invalidRevision'));
    expect(await cli.fails(['rollback', '--to=1'])).toMatchObject({ code: 128 });
  });

  it("rollback restores a key's former lease, or none, even if the value is unchanged", async () => {
    const { client } = cli.member;
    const [own, expired, faulty] = [
      await client.grantLease(600),
      await client.grantLease(600),
      await client.grantLease(600),
    ];
    await client.put('expired', '1', { lease: expired.ID });
    await client.put('leased', '1', { lease: own.ID });
    const then = await cli.put({ other: '1', same: '2' });
    for (const key of ['expired', 'leased', 'other', 'same']) await client.put(key, '2', { lease: faulty.ID });
    await client.revokeLease(expired.ID);
    expect(await cli.run(['rollback', '*', `--to=${then}`, '--include-leased'])).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('1 key') as string,
    });
    expect((await client.list('')).map(({ key, value, lease }) => [String(key), String(value), lease])).toEqual([
      ['expired', '1', faulty.ID],
      ['leased', '1', own.ID],
      ['other', '1', 0n],
      ['same', '2', 0n],
    ]);
  });

  it('neither restore nor delete lock keys', async () => {
    const { client } = cli.member;
    const [before, since] = [(await client.grantLease(600)).ID, (await client.grantLease(600)).ID];
    const keyOf = (lease: bigint): string => `locks/job/${lease.toString(16)}`;
    const { header } = await client.put(keyOf(before), '', { lease: before });
    await client.delete(keyOf(before));
    await client.put(keyOf(since), '', { lease: since });
    const result = await cli.run(['rollback', 'locks/', `--to=${header.revision}`]);
    expect(result).toMatchObject({ code: 0, stderr: expect.stringContaining('2 keys') as string });
    expect(await cli.fails(['undelete', keyOf(before)])).toMatchObject({ code: 1 });
    expect(await cli.pairs('locks/')).toEqual({ [keyOf(since)]: '' });
  });

  it("undelete restores a deleted key's last value", async () => {
    await cli.put({ u: '1', there: 'x' });
    await cli.put({ u: '2' });
    await cli.member.client.delete('u');
    expect(await cli.ok(['undelete', 'u'])).toBe('OK\n');
    expect(await cli.pairs('u')).toEqual({ u: '2' });
    expect(await cli.failure(['undelete', 'u'])).toEqual(exitsWith(1, 'keyExists'));
    expect(await cli.failure(['undelete', 'never'])).toEqual(exitsWith(1, 'noValueInHistory'));
    expect(await cli.fails(['undelete', ''])).toMatchObject({ code: 128 });
    expect(await cli.fails(['undelete', 'a', 'b'])).toMatchObject({ code: 128 });
  });
});

describe('diff', () => {
  it('prints added, removed and changed keys, and exits with status 1', async () => {
    await cli.put({ 'l/a': '1', 'l/b': '2', 'l/s': '=', 'r/b': '3', 'r/c': '4', 'r/s': '=' });
    const all = await cli.run(['diff', 'l/', 'r/']);
    expect(all).toMatchObject({ code: 1, stderr: '', stdout: '- a\n    - 1\n~ b\n    - 2\n    + 3\n+ c\n    + 4\n' });
    expect((await cli.run(['diff', 'l/', 'r/', '--keys-only'], { terminal: true })).stderr).toBe(
      '1 added, 1 removed, 1 changed\n',
    );
    const json = (await cli.run(['diff', 'l/', 'r/', '-w', 'jsonl', '--utf8'])).stdout
      .trimEnd()
      .split('\n')
      .map((l) => JSON.parse(l) as object);
    expect(json).toMatchObject([
      { change: 'removed', old: { key: 'l/a', value: '1' } },
      { change: 'changed', old: { value: '2' }, new: { value: '3' } },
      { change: 'added', new: { key: 'r/c' } },
    ]);
    expect(json[0]).not.toHaveProperty('new');
    expect(await cli.run(['diff', 'l/', 'l/'])).toMatchObject({ code: 0, stdout: '', stderr: '' });
    expect((await cli.run(['diff', 'r/', 'l/', '--keys-only'])).stdout).toBe('+ a\n~ b\n- c\n');
  });

  it('compares two revisions or two clusters', async () => {
    const then = await cli.put({ a: '1' });
    await cli.put({ b: '2' });
    expect((await cli.run(['diff', `--rev=${then}`])).stdout).toBe('+ b\n    + 2\n');
    expect((await cli.run(['diff', `--other-rev=${then}`])).stdout).toBe('- b\n    - 2\n');
    expect((await cli.run(['diff', '*', `--other-endpoints=${cli.member.endpoints.join(',')}`])).code).toBe(0);
    expect(await cli.failure(['diff', 'a'])).toEqual(exitsWith(128, 'nothingToCompare'));
    expect(await cli.fails(['diff', 'a', 'b', 'c'])).toMatchObject({ code: 128 });
    expect(await cli.failure(['diff', '--rev=-1'])).toEqual(exitsWith(128, 'flagOutOfRange', '--rev'));
    expect(await cli.fails(['diff', 'a', 'b', '-w', 'protobuf'])).toMatchObject({ code: 4 });
  });

  it('--decode prints only the changed lines with context', async () => {
    const lines = Array.from({ length: 20 }, (_, i) => `"l${String(i).padStart(2, '0')}": ${i}`);
    const text = (some: readonly string[]): string => `{${some.join(', ')}}`;
    await cli.put({
      'l/a': text(lines),
      'r/a': text([...lines.slice(0, 10), '"l10": 99', ...lines.slice(11)]),
      'l/same': '{"a": 1}',
      'r/same': '{"a":1}',
    });
    const { stdout, code } = await cli.run(['diff', 'l/', 'r/', '--decode=json']);
    expect(code).toBe(1);
    expect(stdout.split('\n').filter((l) => /^ {4}[-+]/.test(l))).toEqual(['    -   "l10": 10,', '    +   "l10": 99,']);
    expect(stdout).not.toContain('same');
    expect(stdout).not.toContain('l06');
    expect(stdout).toContain('l07');
  });
});

describe('history, du and find', () => {
  /** Returns the output of `history`, with each timestamp replaced by T. */
  const history = async (...words: string[]): Promise<string> =>
    (await cli.ok(['history', ...words])).replaceAll(/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ/g, 'T');

  it('history prints changes in columns, and only the newest with --limit', async () => {
    const first = await cli.put({ h: 'one' });
    const { client } = cli.member;
    const { ID } = await client.grantLease(600);
    await client.put('h', 'two', { lease: ID });
    await client.delete('h');
    const lease = ID.toString(16).padStart(16, '0');
    expect(await history('h', `--from-rev=${first}`)).toBe(
      `${first}  put     version 1  T  one\n${first + 1}  put     version 2  T  two (lease ${lease})\n${first + 2}  delete             T\n`,
    );
    expect(await history('h', '--limit=1')).toBe(`${first + 2}  delete    T\n`);
    expect(await cli.ok(['history', 'h', '-w', 'grid', `--to-rev=${first + 1}`, '--limit=1'])).toMatch(
      new RegExp(`put +│ 2 +│ two +│ ${lease}`),
    );
    expect(JSON.parse(await cli.ok(['history', 'h', '-w', 'jsonl', '--utf8', '--limit=1']))).toMatchObject({
      type: 'DELETE',
      kv: { key: 'h' },
    });
    expect(await cli.fails(['history', ''])).toMatchObject({ code: 128 });
    expect(await cli.fails(['history', 'a', 'b'])).toMatchObject({ code: 128 });
    expect(await cli.fails(['history', 'a', '-w', 'protobuf'])).toMatchObject({ code: 4 });
  });

  it('history prints the surviving version after a compaction at the latest revision', async () => {
    const last = await cli.put({ h: '1', other: 'x' });
    await cli.member.client.compact(last);
    expect(await history('h')).toBe(`${last - 1}  put  version 1  T  1\n`);
    expect(await cli.run(['history', 'h', `--to-rev=${last - 2}`])).toMatchObject({
      code: 0,
      stdout: '',
      stderr: expect.stringContaining('are compacted'),
    });
    expect(await cli.failure(['undelete', 'h'])).toEqual(exitsWith(1, 'keyExists'));
  });

  it('du sums key and value sizes by prefix, with and without history', async () => {
    await cli.put({ 'd/a/1': '12345', 'd/a/2': '1', 'd/b/x/1': '1', 'd/top': '' });
    const last = await cli.put({ 'd/a/1': '1' });
    const json = async (...words: string[]): Promise<unknown> =>
      JSON.parse(await cli.ok(['du', 'd/', '-w', 'json', ...words]));
    expect(await json()).toEqual({
      total: { name: 'd/', keys: 4, bytes: 6 + 6 + 8 + 5, historyBytes: 6 + 6 + 8 + 5 + 10 },
      folders: [
        { name: 'd/a/', keys: 2, bytes: 12, historyBytes: 22 },
        { name: 'd/b/', keys: 1, bytes: 8, historyBytes: 8 },
        { name: 'd/top', keys: 1, bytes: 5, historyBytes: 5 },
      ],
    });
    expect(await json('--now', '--depth=2')).toMatchObject({
      folders: [
        { name: 'd/b/x/', bytes: 8 },
        { name: 'd/a/1', bytes: 6, historyBytes: 6 },
        { name: 'd/a/2', bytes: 6 },
        { name: 'd/top' },
      ],
    });
    const rows = (await cli.ok(['du', 'd/']))
      .trimEnd()
      .split('\n')
      .map((l) => l.trim().split(/ {2,}/));
    expect(rows).toEqual([
      ['now', 'with history', 'keys'],
      ['12 B', '22 B', '2', 'd/a/'],
      ['8 B', '8 B', '1', 'd/b/'],
      ['5 B', '5 B', '1', 'd/top'],
      ['25 B', '35 B', '4', 'total'],
    ]);
    await cli.member.client.compact(last, { physical: true });
    expect(await json()).toMatchObject({ total: { bytes: 25, historyBytes: 25 } });
    // The version that survived the compaction still counts as history after the key is overwritten.
    await cli.put({ 'd/a/1': '123' });
    expect(await json()).toMatchObject({
      total: { bytes: 27, historyBytes: 27 + 6 },
      folders: [{ name: 'd/a/', historyBytes: 20 }, {}, {}],
    });
    expect((await cli.ok(['du', '--now'])).split('\n')[0]?.trim()).toMatch(/^now +keys$/);
    expect(await cli.failure(['du', '--depth=0'])).toEqual(exitsWith(128, 'invalidDepth', '--depth'));
    expect(await cli.fails(['du', 'a', 'b'])).toMatchObject({ code: 128 });
  });

  it('find prints the keys that match all given conditions', async () => {
    await cli.put({
      's/a/port': '80',
      's/b/port': '8080',
      's/b/host': '10.0.0.7',
      't/c/port': '80',
      big: 'x'.repeat(1001),
    });
    const found = async (...words: string[]): Promise<string[]> =>
      (await cli.ok(['find', ...words])).split('\n').slice(0, -1);
    expect(await found('--name=s/*/port')).toEqual(['s/a/port', 's/b/port']);
    expect(await found('--name=**port', '--value=80')).toEqual(['s/a/port', 's/b/port', 't/c/port']);
    expect(await found('t/', '--value=80')).toEqual(['t/c/port']);
    expect(await found('s/', '--name=s/b/*')).toEqual(['s/b/host', 's/b/port']);
    expect(await found('t/', '--name=s/*/port')).toEqual([]);
    // A pattern without a slash matches the key's last segment.
    expect(await found('--name=por?')).toEqual(['s/a/port', 's/b/port', 't/c/port']);
    expect(await found('s/', '--name=h*')).toEqual(['s/b/host']);
    expect(await found('--name=b*')).toEqual(['big']);
    expect(await found('--name=a')).toEqual([]);
    expect(await found('--larger=1k')).toEqual(['big']);
    expect(await found('--larger=1001')).toEqual([]);
    expect(await found('--larger=0.5ki')).toEqual(['big']);
    expect(await found('s/')).toEqual(['s/a/port', 's/b/host', 's/b/port']);
    expect(await cli.fails(['find', '--larger=much'])).toMatchObject({ code: 128 });
    expect(await cli.fails(['find', 'a', 'b'])).toMatchObject({ code: 128 });
  });
});

describe('edit', () => {
  const edit = (script: string, ...words: string[]): ReturnType<CliFixture['run']> =>
    cli.run(['edit', ...words], { env: { PATH: process.env['PATH'], EDITOR: `sh -c '${script}' sh` } });

  it('names the size of a value that is too large, and does not read a huge file', async () => {
    const editTo = (bytes: number) =>
      cli.run(['edit', 'e/large'], {
        env: {
          PATH: process.env['PATH'],
          EDITOR: `'${process.execPath}' -e 'fs.truncateSync(process.argv[1], ${bytes})'`,
        },
      });
    for (const [bytes, text] of [
      [1_800_000, 'e/large (1800007 bytes with its value)'],
      [5e9, 'the file has 5000000000 bytes'],
    ] as const) {
      const { code, stderr } = await editTo(bytes);
      const kept = /^Your text is in (.*)$/m.exec(stderr)?.[1] ?? '';
      expect({ code, stderr, size: statSync(kept).size }).toEqual({
        code: 1,
        stderr: expect.stringContaining(text),
        size: bytes,
      });
      rmSync(dirname(kept), { recursive: true });
    }
    expect(await cli.pairs('e/large')).toEqual({});
  });

  it("writes the edited value and keeps the key's lease", async () => {
    const { client } = cli.member;
    const { ID } = await client.grantLease(600);
    await client.put('e/app.yaml', 'old', { lease: ID });
    expect(
      await edit('cp "$1" "$1.was"; case "$1" in */app.yaml) printf new > "$1";; esac', 'e/app.yaml'),
    ).toMatchObject({
      code: 0,
      stdout: 'OK\n',
    });
    expect((await client.get('e/app.yaml')).kvs[0]).toMatchObject({ lease: ID, version: 2 });
    expect(await cli.pairs('e/')).toEqual({ 'e/app.yaml': 'new' });
    expect(await edit('printf made > "$1"', 'e/new')).toMatchObject({ code: 0 });
    expect(await edit('true', 'e/new')).toMatchObject({ code: 0, stdout: '', stderr: 'nothing was changed\n' });
    expect(await cli.pairs('e/new')).toEqual({ 'e/new': 'made' });
  });

  it('preserves whether the value ends with a newline', async () => {
    const { client } = cli.member;
    /** Builds an editor command that, like vim and nano, always saves a final newline. */
    const saving = (change: string): string => `sed -i -e "${change}" -e "\\$a\\\\" "$1"`;
    for (const [value, changed] of [
      ['8080', '9090'],
      ['8080\n', '9090\n'],
      ['8080\n\n', '9090\n\n'],
      ['a\n8080', 'a\n9090'],
      ['\xff\x008080', '\xff\x009090'],
    ] as const) {
      const bytes = Buffer.from(value, 'latin1');
      await client.put('e/port', bytes);
      expect(await edit(saving('s/x/y/'), 'e/port')).toMatchObject({
        code: 0,
        stdout: '',
        stderr: 'nothing was changed\n',
      });
      expect(await edit(saving('s/8080/9090/'), 'e/port')).toMatchObject({ code: 0, stdout: 'OK\n', stderr: '' });
      expect(Buffer.from((await client.get('e/port')).kvs[0]?.value ?? []).toString('latin1')).toBe(changed);
    }
    expect(await edit('echo 9090 > "$1"', 'e/new')).toMatchObject({ code: 0 });
    expect(await cli.pairs('e/new')).toEqual({ 'e/new': '9090' });
  });

  it('accepts keys that are not valid file names', async () => {
    const keys = ['e/..', 'e/.', `e/${'k'.repeat(300)}.yaml`];
    for (const key of keys) expect(await edit('printf new > "$1"', key)).toMatchObject({ code: 0, stdout: 'OK\n' });
    expect(Object.keys(await cli.pairs('e/')).sort()).toEqual(keys.sort());
  });

  it('writes nothing but keeps the saved file when the editor fails, and prefers VISUAL', async () => {
    await cli.put({ e: 'old' });
    const failed = await edit('exit 3', 'e', jsonErrors);
    expect(parseFailure(failed)).toEqual(exitsWith(1, 'editorFailed', 3));
    expect(failed.stderr.split('\n').slice(0, -2)).toEqual([]);
    const killed = await edit('printf new > "$1"; kill -9 $$', 'e', jsonErrors);
    const [, kept = ''] = /^Your text is in (.*)\n/.exec(killed.stderr) ?? [];
    expect(parseFailure(killed)).toEqual(exitsWith(1, 'editorFailed'));
    expect(readFileSync(kept, 'utf8')).toBe('new');
    rmSync(join(kept, '..'), { recursive: true });
    const env = { PATH: process.env['PATH'], EDITOR: 'false', VISUAL: 'true' };
    expect(await cli.run(['edit', 'e'], { env })).toMatchObject({ code: 0, stderr: 'nothing was changed\n' });
    expect(await cli.pairs('e')).toEqual({ e: 'old' });
    expect(await cli.fails(['edit'])).toMatchObject({ code: 128 });
    expect(await cli.fails(['edit', ''])).toMatchObject({ code: 128 });
  });

  it.each([
    { what: 'invalid JSON for a new key', before: {}, text: '[1,]', flags: ['--decode=json'] },
    { what: 'a failed repair of JSON', before: { 'r/k': '[1' }, text: '[1]]', flags: ['--decode=json'] },
    { what: 'invalid YAML for an empty value', before: { 'r/k': '' }, text: 'a: [', flags: ['--decode=yaml'] },
    { what: 'an emptied file', before: { 'r/k': 'old' }, text: '', flags: [] },
  ])('writes nothing after $what', async ({ before, text, flags }) => {
    await cli.member.client.delete('r/k');
    await cli.put(before);
    const result = await edit(`printf "${text}" > "$1"`, 'r/k', ...flags, jsonErrors);
    rmSync(join(/^Your text is in (.*)\n/m.exec(result.stderr)![1]!, '..'), { recursive: true });
    expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining('editRejected') });
    expect(await cli.pairs('r/k')).toEqual(before);
  });

  it.each([
    ['json', '[1]'],
    ['auto', '[1]]'],
  ])('with --decode=%s, replaces invalid JSON by %s', async (format, text) => {
    await cli.put({ 'r/k': '[1' });
    expect(await edit(`echo "${text}" > "$1"`, 'r/k', `--decode=${format}`)).toMatchObject({ code: 0 });
    expect(await cli.pairs('r/k')).toEqual({ 'r/k': text });
  });

  it('--decode=json pretty-prints for the editor, stores one line, and rejects invalid JSON', async () => {
    await cli.put({ 'e/j': '{"a":1,"b":2}' });
    expect(await edit('sed -i "s/2/3/" "$1"; test $(wc -l < "$1") -gt 2', 'e/j', '--decode=json')).toMatchObject({
      code: 0,
    });
    expect(await cli.pairs('e/j')).toEqual({ 'e/j': '{"a":1,"b":3}' });
    const result = await edit('echo "{" > "$1"', 'e/j', '--decode=json', jsonErrors);
    const [, kept = ''] = /^Your text is in (.*)\n/.exec(result.stderr) ?? [];
    expect(parseFailure(result)).toEqual(exitsWith(1, 'editRejected'));
    expect(readFileSync(kept, 'utf8')).toBe('{\n');
    rmSync(join(kept, '..'), { recursive: true });
  });
});
