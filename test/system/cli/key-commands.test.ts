// Tests the key commands and flags that etcdctl lacks, against both tsetcd and etcd.
import { spawn } from 'node:child_process';
import { chmodSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect } from '../../../src/client/index.ts';
import {
  type MemberProcess,
  startSingleMember,
  launcher,
  program,
  type RunResult,
  referenceProgram,
  run,
  scratch,
} from '../../support/member.ts';
import { sleep } from '../../support/wait.mjs';
import { exitsWith, parseFailure, jsonErrors } from '../../support/error-reason.ts';

const kinds = (['tsetcd', 'etcd'] as const).filter(
  (kind) => kind === 'tsetcd' || referenceProgram('etcd') !== undefined,
);

describe.each(kinds)('CLI extensions against %s', { timeout: 120_000 }, (kind) => {
  let member: MemberProcess & { remove(): Promise<void> };
  let client: Client;
  const temp = scratch();

  beforeAll(async () => {
    member = await startSingleMember({ kind });
    client = connect({ endpoints: [member.endpoint] });
  });
  afterAll(() => client.close());
  const env = (more: Readonly<Record<string, string>> = {}): Record<string, string> => ({
    ETCDCTL_ENDPOINTS: member.endpoint,
    NO_COLOR: '1',
    TMPDIR: temp.dir,
    ...more,
  });
  const tsetcd = (words: readonly string[], more?: Readonly<Record<string, string>>): Promise<RunResult> =>
    run(launcher, [program, ...words], { cwd: temp.dir, env: env(more) });

  it('--if-absent and --if-rev write only when their condition holds', async () => {
    expect(await tsetcd(['put', 'k', '1', '--if-absent'])).toMatchObject({ code: 0, stdout: 'OK\n' });
    expect(parseFailure(await tsetcd([jsonErrors, 'put', 'k', '2', '--if-absent']))).toEqual(exitsWith(1, 'keyExists'));
    const revision = (await client.getOne('k'))?.modRevision ?? 0;
    expect(await tsetcd(['put', 'k', '2', `--if-rev=${revision}`])).toMatchObject({ code: 0 });
    expect(parseFailure(await tsetcd([jsonErrors, 'del', 'k', `--if-rev=${revision}`]))).toEqual(
      exitsWith(1, 'keyChanged', revision + 1),
    );
    expect(await client.getText('k')).toBe('2');
    expect(await tsetcd(['del', 'k', `--if-rev=${revision + 1}`])).toMatchObject({ code: 0, stdout: '1\n' });
    expect(parseFailure(await tsetcd([jsonErrors, 'put', 'k', '3', `--if-rev=${revision}`]))).toEqual(
      exitsWith(1, 'noSuchKey'),
    );
  });

  it('put --ttl attaches a lease, and leaks none when the condition fails', async () => {
    expect(await tsetcd(['put', 'short', 'x', '--ttl=5m', '--if-absent'])).toMatchObject({ code: 0 });
    const lease = (await client.getOne('short'))?.lease ?? 0n;
    expect((await client.leaseTimeToLive(lease)).grantedTTL).toBe(300);
    expect(await tsetcd(['put', 'short', 'y', '--ttl=5m', '--if-absent'])).toMatchObject({ code: 1 });
    expect(await client.leases()).toEqual([lease]);
    await client.revokeLease(lease);
    expect(await client.getOne('short')).toBeUndefined();
  });

  it("get --raw prints exactly the value's bytes, and fails for a missing key", async () => {
    const bytes = Buffer.from([0xff, 0, 10]);
    await client.put('bytes', bytes);
    const line = `"${launcher}" "${program}" get bytes --raw > out`;
    expect(await run('sh', ['-c', line], { cwd: temp.dir, env: env() })).toMatchObject({ code: 0 });
    expect(readFileSync(join(temp.dir, 'out')).equals(bytes)).toBe(true);
    const missing = await tsetcd([jsonErrors, 'get', 'nothing', '--raw']);
    expect([parseFailure(missing), missing.stdout]).toEqual([exitsWith(1, 'noSuchKey'), '']);
  });

  it('edit saves the new value unless the key was changed concurrently', async () => {
    const editor = (name: string, lines: string): string => {
      const file = join(temp.dir, name);
      writeFileSync(file, `#!/bin/sh\n${lines}\n`);
      chmodSync(file, 0o755);
      return file;
    };
    await client.put('conf/app.yaml', 'a: 1\n');
    const append = editor('append', 'echo "b: 2" >> "$1"; echo "$1" > edited-name');
    expect(await tsetcd(['edit', 'conf/app.yaml'], { EDITOR: append })).toMatchObject({ code: 0, stdout: 'OK\n' });
    expect(await client.getText('conf/app.yaml')).toBe('a: 1\nb: 2\n');
    expect(readFileSync(join(temp.dir, 'edited-name'), 'utf8')).toMatch(/\/app\.yaml\n$/);
    expect(await tsetcd(['edit', 'conf/app.yaml'], { EDITOR: 'true' })).toMatchObject({
      code: 0,
      stderr: 'nothing was changed\n',
    });
    expect((await tsetcd(['edit', 'conf/app.yaml'], { EDITOR: 'false' })).code).toBe(1);
    expect(await tsetcd(['edit', 'conf/new'], { VISUAL: append, EDITOR: 'false' })).toMatchObject({ code: 0 });
    expect(await client.getText('conf/new')).toBe('b: 2');
    expect(readdirSync(temp.dir).filter((name) => name.startsWith('tsetcd-edit-'))).toEqual([]);
    const slow = editor('slow', `"${launcher}" "${program}" put conf/app.yaml theirs > /dev/null; echo mine > "$1"`);
    const late = await tsetcd(['edit', 'conf/app.yaml'], { EDITOR: slow });
    expect(late.code).toBe(1);
    expect(await client.getText('conf/app.yaml')).toBe('theirs');
    expect(readFileSync(/Your text is in (.*)/.exec(late.stderr)?.[1] ?? '', 'utf8')).toBe('mine\n');
  });

  it('wait returns when the key has the value or is deleted, or times out with --for', async () => {
    expect(await tsetcd(['wait', 'later', '--deleted'])).toMatchObject({ code: 0 });
    expect(parseFailure(await tsetcd([jsonErrors, 'wait', 'later', '--for=200ms']))).toEqual(
      exitsWith(1, 'waitTimedOut', '"later"', '0.2 s'),
    );
    const waiting = tsetcd(['wait', 'later', '--value=ready', '--for=60s']);
    await client.put('later', 'not yet');
    await client.put('later', 'ready');
    expect(await waiting).toMatchObject({ code: 0 });
  });

  it('watch exits after --count events or the --for duration', async () => {
    const child = spawn(launcher, [program, 'watch', 'w/', '--prefix', '--count=2', '--rev=1'], {
      env: { ...process.env, ...env() },
    });
    let out = '';
    child.stdout.on('data', (d: Buffer) => (out += d.toString()));
    const code = new Promise((resolve) => child.once('close', resolve));
    await client.put('w/a', '1');
    await client.put('w/b', '2');
    await client.put('w/c', '3');
    expect(await code).toBe(0);
    expect(out).toBe('PUT\nw/a\n1\nPUT\nw/b\n2\n');
    expect((await tsetcd(['watch', 'quiet', '--for=200ms'])).code).toBe(0);
    expect((await tsetcd(['watch', 'quiet', '--for=200ms', '--count=1'])).code).toBe(1);
  });

  it('copy and rename transfer all keys under a prefix', async () => {
    const names = Array.from({ length: 150 }, (_, i) => String(i).padStart(3, '0'));
    for (const name of names) await client.put(`from/${name}`, `value ${name}`);
    const below = async (prefix: string): Promise<string[]> =>
      (await client.get(prefix, { prefix: true })).kvs.map(
        (kv) => `${Buffer.from(kv.key).subarray(prefix.length)}=${Buffer.from(kv.value)}`,
      );
    const all = names.map((name) => `${name}=value ${name}`);
    expect((await tsetcd(['copy', 'from/', 'to/', '--dry-run'])).stdout).toMatch(/^would create 150\n {2}\+ to\/000\n/);
    expect(await below('to/')).toEqual([]);
    expect((await tsetcd(['copy', 'from/', 'to/'])).stdout).toBe('created 150\n');
    expect((await tsetcd(['copy', 'from/', 'to/'])).stdout).toBe('nothing to do\n');
    expect(await below('to/')).toEqual(all);
    await client.put('to/007', 'other');
    expect((await tsetcd(['copy', 'from/', 'to/'])).stderr).toContain('to/007 already exists with another value');
    expect((await tsetcd(['copy', 'from/', 'to/', '--overwrite'])).stdout).toBe('changed 1\n');
    // Simulate an interrupted rename: some keys have been moved, and one exists under both prefixes.
    for (const name of names.slice(0, 50)) await client.put(`moved/${name}`, `value ${name}`);
    await client.delete('to/', { end: 'to/049' });
    expect((await tsetcd(['rename', 'to/', 'moved/'])).stdout).toBe('moved 101\n');
    expect(await below('to/')).toEqual([]);
    expect(await below('moved/')).toEqual(all);
    expect(await tsetcd(['rename', 'moved/000', 'single', '--one'])).toMatchObject({ code: 0, stdout: 'moved 1\n' });
    expect(await client.getText('single')).toBe('value 000');
    expect((await tsetcd(['rename', 'moved/', 'moved/deeper/'])).code).toBe(128);
  });

  it('rollback restores a prefix to a revision, and undelete restores a deleted key', async () => {
    for (const [key, value] of [
      ['back/a', '1'],
      ['back/b', '1'],
      ['back/gone', 'x'],
    ] as const)
      await client.put(key, value);
    const { header } = await client.get('back/a');
    await client.put('back/b', '2');
    await client.delete('back/gone');
    await client.put('back/new', 'y');
    const to = `--to=${header?.revision}`;
    expect((await tsetcd(['rollback', 'back/', to, '--dry-run'])).stdout).toBe(
      'would create 1, delete 1, change 1\n  ~ back/b\n  + back/gone\n  - back/new\n',
    );
    expect((await tsetcd(['rollback', 'back/', to])).stdout).toBe('created 1, deleted 1, changed 1\n');
    expect((await client.get('back/', { prefix: true })).kvs.map((kv) => Buffer.from(kv.value).toString())).toEqual([
      '1',
      '1',
      'x',
    ]);
    expect((await tsetcd(['rollback', 'back/', to])).stdout).toBe('nothing to do\n');
    await client.delete('back/a');
    expect(await tsetcd(['undelete', 'back/a'])).toMatchObject({ code: 0, stdout: 'OK\n' });
    expect(await client.getText('back/a')).toBe('1');
    expect(parseFailure(await tsetcd([jsonErrors, 'undelete', 'back/a']))).toEqual(exitsWith(1, 'keyExists'));
    expect((await tsetcd(['undelete', 'never'])).code).toBe(1);
  });

  it('find lists matching keys, and du reports storage use by prefix', async () => {
    for (const [key, value] of [
      ['find/a/port', '80'],
      ['find/b/port', '8080'],
      ['find/b/name', 'x'.repeat(5000)],
      ['find/c/deep/port', '80'],
    ] as const)
      await client.put(key, value);
    expect((await tsetcd(['find', '--name=find/*/port'])).stdout).toBe('find/a/port\nfind/b/port\n');
    expect((await tsetcd(['find', 'find/', '--name=**/port', '--value=80'])).stdout).toBe(
      'find/a/port\nfind/b/port\nfind/c/deep/port\n',
    );
    expect((await tsetcd(['find', 'find/', '--larger=4k'])).stdout).toBe('find/b/name\n');
    expect((await tsetcd(['find', '--larger=big'])).code).toBe(128);
    expect((await tsetcd(['du', 'find/', '--now'])).stdout).toBe(
      [
        '   now  keys',
        '5.0 kB     2  find/b/',
        '  18 B     1  find/c/',
        '  13 B     1  find/a/',
        '5.1 kB     4  total',
        '',
      ].join('\n'),
    );
    await client.put('find/c/deep/port', 'x'.repeat(9_000));
    await client.put('find/c/deep/port', '80');
    await client.put('find/d', 'gone');
    await client.delete('find/d');
    const [, first, ...others] = (await tsetcd(['du', 'find/'])).stdout.split('\n');
    expect(first).toBe('  18 B        9.1 kB     1  find/c/');
    expect(others).toContain('   0 B          16 B     0  find/d');
    const { total, folders } = JSON.parse((await tsetcd(['du', 'find/', '--depth=9', '-w', 'json'])).stdout) as {
      total: { keys: number };
      folders: { name: string }[];
    };
    expect([total.keys, folders[0]?.name]).toEqual([4, 'find/c/deep/port']);
  });

  it('get --at and rollback --to accept a time if the server records timestamps', async () => {
    await client.put('past', 'then');
    // Members record revision times with a resolution of one second.
    await sleep(2000);
    const between = new Date().toISOString();
    await client.put('past', 'now');
    const seen = await tsetcd(['get', 'past', `--at=${between}`, '--raw']);
    expect([seen.code, seen.stdout]).toEqual(kind === 'etcd' ? [1, ''] : [0, 'then']);
    const back = await tsetcd([jsonErrors, 'rollback', 'past', '--one', `--to=${between}`]);
    if (kind === 'etcd') return expect(parseFailure(back)).toEqual(exitsWith(1, 'noRevisionTimes'));
    expect(back).toMatchObject({ code: 0, stdout: 'changed 1\n' });
    expect(await client.getText('past')).toBe('then');
    expect(parseFailure(await tsetcd([jsonErrors, 'rollback', 'past', '--one', '--to=10h']))).toEqual(
      exitsWith(1, 'timeNotRecorded', '10h', ' 20'),
    );
    expect((await tsetcd(['rollback', 'past', '--one', '--to=yesterday'])).code).toBe(128);
  });

  it("put --file stores the file's exact bytes", async () => {
    const bytes = Buffer.from([0, 0xff, 10, 13, 10]);
    writeFileSync(join(temp.dir, 'value'), bytes);
    expect((await tsetcd(['put', 'of-file', '--file=value'])).code).toBe(0);
    expect(Buffer.from((await client.getBytes('of-file')) ?? [])).toEqual(bytes);
    expect(await tsetcd(['put', 'of-file', '--file=nowhere'])).toMatchObject({
      code: 6,
      stderr: 'Error: open nowhere: no such file or directory\n',
    });
    expect((await tsetcd(['put', 'of-file', 'x', '--file=value'])).code).toBe(128);
  });

  it('apply writes keys from files idempotently and rejects conflicting input', async () => {
    const folder = join(temp.dir, 'wanted');
    mkdirSync(join(folder, 'more'), { recursive: true });
    writeFileSync(join(folder, 'a.yaml'), 'apply/port: 0012\napply/name: "x: y"\n');
    writeFileSync(join(folder, 'more/b.env'), 'apply_debug=1\n');
    writeFileSync(join(folder, 'README.md'), 'not: keys\n');
    await client.put('apply/old', 'gone soon');
    await client.put('apply/port', '80');
    const planned = await tsetcd(['apply', '-f', folder, '--prune=apply/', '--dry-run']);
    expect(planned.stdout).toBe(
      'would create 2, delete 1, change 1\n  + apply/name\n  ~ apply/port\n  + apply_debug\n  - apply/old\n',
    );
    expect(await tsetcd(['apply', '-f', folder, '--prune=apply/'])).toMatchObject({
      code: 0,
      stdout: 'created 2, deleted 1, changed 1\n',
    });
    expect((await client.get('apply', { prefix: true })).kvs.map((kv) => Buffer.from(kv.key).toString())).toEqual([
      'apply/name',
      'apply/port',
      'apply_debug',
    ]);
    expect(await client.getText('apply/port')).toBe('0012');
    const { modRevision = 0 } = (await client.getOne('apply/port')) ?? {};
    expect(await tsetcd(['apply', '-f', folder, '--prune=apply/'])).toMatchObject({
      code: 0,
      stdout: 'nothing to do\n',
    });
    expect((await client.getOne('apply/port'))?.modRevision).toBe(modRevision);
    writeFileSync(join(folder, 'more/c.yaml'), 'apply/port: 1\n');
    expect(parseFailure(await tsetcd([jsonErrors, 'apply', '-f', folder]))).toEqual(
      exitsWith(3, 'duplicateKeyInInput', 'more/c.yaml:1: apply/port', 'a.yaml:1'),
    );
    expect(
      parseFailure(await tsetcd([jsonErrors, 'apply', '-f', join(folder, 'more/b.env'), '--prune=apply/'])),
    ).toEqual(exitsWith(128, 'pruneOfAllKeys', 'apply/'));
  });
});

it('the CLI rejects tsetcd-only commands and flags when invoked as etcdctl', async () => {
  const temp = scratch();
  const link = join(temp.dir, 'etcdctl');
  symlinkSync(program, link);
  try {
    for (const [words, refusal] of [
      [['edit', 'a'], 'unknown command'],
      [['put', 'a', 'b', '--if-absent'], 'unknown flag: --if-absent'],
      [['watch', 'a', '--count=1'], 'unknown flag: --count'],
    ] as const) {
      const { code, stderr } = await run(launcher, [link, ...words]);
      expect(code).toBe(1);
      expect(stderr).toContain(refusal);
    }
  } finally {
    temp.remove();
  }
});
