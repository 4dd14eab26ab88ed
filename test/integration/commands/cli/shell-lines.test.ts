// Tests how commands in `tsetcd shell` inherit or override the shell's connection, login and output format.
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Auth, KV } from '../../../../src/api/gen/methods.ts';
import { errors, RpcError } from '../../../../src/api/status.ts';
import { runCli, type CliResult } from '../../../support/command-line.ts';
import { ScriptedMember } from '../scripted-member.ts';
import { scratch } from '../../../support/scratch.ts';

const dir = scratch().dir;
const password = join(dir, 'password');
beforeAll(() => {
  writeFileSync(password, 'filed\n');
});

let a: ScriptedMember;
let b: ScriptedMember;
/** The recorded logins and reads, as `USER:PASSWORD@MEMBER` and `KEY@MEMBER`. */
let seen: string[];
beforeEach(async () => {
  [a, b] = [await ScriptedMember.start(), await ScriptedMember.start()];
  seen = [];
  for (const [at, member] of Object.entries({ a, b }))
    member
      .on(Auth.authenticate, ({ name, password: given }) => {
        if (given === 'wrong') throw new RpcError(errors.authFailed);
        seen.push(`${name}:${given}@${at}`);
        return { token: 't' };
      })
      .on(KV.range, ({ key }) => {
        seen.push(`${Buffer.from(key).toString()}@${at}`);
        return { kvs: [{ key, value: Buffer.from('v') }], count: 1 };
      });
});
afterEach(() => Promise.all([a.close(), b.close()]));

const shell = (flags: readonly string[], lines: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<CliResult> =>
  runCli(['shell', ...flags], {
    stdin: lines.map((line) => `${line}\n`).join(''),
    env: { ETCDCTL_ENDPOINTS: a.endpoint, XDG_CONFIG_HOME: dir, XDG_CACHE_HOME: dir, ...env },
  });

describe('a command in `tsetcd shell`', () => {
  it("reuses the shell's connection and login unless it sets --endpoints", async () => {
    expect(
      await shell(['--user=u:p'], ['get k', `get k --endpoints=${b.endpoint}`, 'get k --command-timeout=9s']),
    ).toMatchObject({
      code: 0,
      stdout: 'k\nv\n'.repeat(3),
      stderr: '',
    });
    expect(seen).toEqual(['u:p@a', 'k@a', 'u:p@b', 'k@b', 'k@a']);
  });

  it("does not inherit the shell's password when it sets --user", async () => {
    expect(
      (
        await shell(
          ['--user=u', `--password-file=${password}`],
          ['get k', 'get k --user=w:x', 'get k --dial-timeout=9s'],
        )
      ).code,
    ).toBe(0);
    expect(seen).toEqual(['u:filed@a', 'k@a', 'w:x@a', 'k@a', 'u:filed@a', 'k@a']);
  });

  it('inherits --namespace and the output format unless it overrides them', async () => {
    const { stdout } = await shell(
      ['--namespace=n/', '-w=fields'],
      ['get k', 'get k -w simple', 'get k --namespace=m/ -w simple', 'get k --hex'],
    );
    expect(seen).toEqual(['n/k@a', 'n/k@a', 'm/k@a', 'n/k@a']);
    expect(stdout).toMatch(/^"ClusterID" : 0\n[^]*"Count" : 1\nk\nv\nk\nv\n"ClusterID" : 0\n/);
  });

  it('does not repeat the warnings about unknown environment variables', async () => {
    const env = { ETCDCTL_NOPE: '1', ETCDCTL_CLUSTER: 'x' };
    const { stderr } = await shell([], ['get k', 'get k'], env);
    expect(stderr.match(/unrecognized environment variable/g)).toHaveLength(2);
  });
});

describe('authentication', () => {
  it('makes the shell exit with status 2 on a wrong password', async () => {
    expect(await shell(['--user=u:wrong'], ['get k'])).toMatchObject({
      code: 2,
      stderr: `Error: ${errors.authFailed.message}\n`,
    });
    expect(seen).toEqual([]);
  });

  it("reuses a context's token in later commands until the context changes", async () => {
    const line = (...words: string[]): Promise<CliResult> =>
      runCli(words, { env: { XDG_CONFIG_HOME: dir, XDG_CACHE_HOME: dir } });
    const context = ['context', 'add', 'c', `--endpoints=${a.endpoint}`, '--user=u', `--password-file=${password}`];
    // Set the variable in `process.env` too, since the token cache reads its directory from there.
    const before = process.env['XDG_CACHE_HOME'];
    process.env['XDG_CACHE_HOME'] = dir;
    try {
      expect((await line(...context)).code).toBe(0);
      for (const _ of [1, 2]) expect((await line('get', 'k')).code).toBe(0);
      expect(seen).toEqual(['u:filed@a', 'k@a', 'k@a']);
      // With other --endpoints, the cached token is never sent, and the context's user applies only with --context.
      seen = [];
      await line('get', 'k', `--endpoints=${b.endpoint}`);
      await line('get', 'k', '--context=c', `--endpoints=${b.endpoint}`);
      expect(seen).toEqual(['k@b', 'u:filed@b', 'k@b']);
      seen = [];
      expect((await line(...context)).code).toBe(0);
      expect((await line('get', 'k')).code).toBe(0);
      expect(seen).toEqual(['u:filed@a', 'k@a']);
    } finally {
      if (before === undefined) delete process.env['XDG_CACHE_HOME'];
      else process.env['XDG_CACHE_HOME'] = before;
      rmSync(join(dir, 'tsetcd'), { recursive: true });
    }
  });
});
