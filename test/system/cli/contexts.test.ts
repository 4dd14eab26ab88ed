// Tests CLI contexts: named settings that select the cluster, the user and the confirmation prompts.
import { chmodSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect } from '../../../src/client/index.ts';
import { startSingleMember, launcher, program, type RunResult, run, scratch } from '../../support/member.ts';
import { Terminal } from '../../support/terminal.ts';
import { exitsWith, parseFailure, jsonErrors } from '../../support/error-reason.ts';

describe('CLI contexts', { timeout: 120_000 }, () => {
  let one: Awaited<ReturnType<typeof startSingleMember>>;
  let other: Awaited<ReturnType<typeof startSingleMember>>;
  let root: Client;
  const temp = scratch();
  const env = (more: Readonly<Record<string, string>> = {}): Record<string, string> => ({
    XDG_CONFIG_HOME: join(temp.dir, 'config'),
    XDG_CACHE_HOME: join(temp.dir, 'cache'),
    ...more,
  });
  const tsetcd = (words: readonly string[], more?: Readonly<Record<string, string>>): Promise<RunResult> =>
    run(launcher, [program, ...words], { cwd: temp.dir, env: env(more) });

  beforeAll(async () => {
    [one, other] = await Promise.all([startSingleMember({ args: ['--bcrypt-cost=4'] }), startSingleMember()]);
    root = connect({ endpoints: [other.endpoint] });
    await root.put('where', 'other');
    await root.put('app/a', '1');
    const first = connect({ endpoints: [one.endpoint] });
    await first.put('where', 'one');
    first.close();
    for (const line of ['role add root', 'user add root:geheim', 'user grant-role root root', 'auth enable'])
      expect((await tsetcd([...line.split(' '), `--endpoints=${one.endpoint}`])).code, line).toBe(0);
  });
  afterAll(() => root.close());

  it('select the cluster when no flag or variable names one', async () => {
    expect(await tsetcd(['context', 'add', 'other', `--endpoints=${other.endpoint}`])).toMatchObject({
      code: 0,
      stdout: '',
    });
    expect(await tsetcd(['get', 'where', '--raw'])).toMatchObject({ code: 0, stdout: 'other', stderr: '' });
    expect(statSync(join(temp.dir, 'config/tsetcd/contexts.json')).mode & 0o777).toBe(0o600);
    const added = await tsetcd([
      'context',
      'add',
      'one',
      `--endpoints=${one.endpoint}`,
      '--user=root',
      '--password-command=echo x >> asked; echo geheim',
    ]);
    expect(added).toMatchObject({ code: 0, stderr: '' });
    expect((await tsetcd(['context', 'list'])).stdout).toBe(`* other\t${other.endpoint}\n  one\t${one.endpoint}\n`);
    expect(await tsetcd(['get', 'where', '--raw'], { TSETCD_CONTEXT: 'one' })).toMatchObject({
      code: 0,
      stdout: 'one',
    });
    expect(await tsetcd(['get', 'where', '--raw', '--context=one'])).toMatchObject({ code: 0, stdout: 'one' });
    expect(readFileSync(join(temp.dir, 'asked'), 'utf8'), 'the token of the first login is kept').toBe('x\n');
    expect(await tsetcd(['get', 'where'], { TSETCD_CONTEXT: 'one', ETCDCTL_USER: 'root:wrong' })).toMatchObject({
      code: 2,
    });
  });

  it('warn when their endpoints are overridden, and send no password to another cluster', async () => {
    await tsetcd(['context', 'use', 'one']);
    const elsewhere = await tsetcd(['get', 'where', '--raw'], { ETCDCTL_ENDPOINTS: other.endpoint });
    expect(elsewhere).toMatchObject({ code: 0, stdout: 'other', stderr: expect.stringContaining('ETCDCTL_ENDPOINTS') });
    const named = await tsetcd(['get', 'where', '--raw', '--context=one', `--endpoints=http://${one.endpoint}`]);
    expect(named).toMatchObject({
      code: 0,
      stdout: 'one',
      stderr: 'context one: flags or environment variables override its saved --endpoints\n',
    });
    await tsetcd(['context', 'use', 'other']);
  });

  it('require confirmation for a protected cluster, even when reached by --endpoints', async () => {
    await tsetcd(['context', 'add', 'prod', `--endpoints=${other.endpoint}`, '--protected']);
    for (const way of [['--context=prod'], [`--endpoints=http://${other.endpoint}/`]]) {
      const refused = await tsetcd(['del', 'app/', '--prefix', ...way]);
      expect([refused.code, refused.stderr]).toEqual([1, expect.stringMatching(/prod is protected.*--yes/)]);
      expect((await tsetcd(['put', 'small', 'x', ...way])).code).toBe(0);
      expect((await tsetcd(['del', 'small', ...way])).stdout).toBe('1\n');
    }
    const asked = new Terminal([launcher, program, 'del', 'app/', '--prefix', '--context=prod'], {
      env: env(),
    });
    await asked.waitForOutput('Continue on prod? [y/N]');
    asked.type('n\n');
    expect(await asked.exit).toBe(0);
    expect(await root.getText('app/a')).toBe('1');
    expect((await tsetcd(['del', 'app/', '--prefix', '--context=prod', '--yes'])).stdout).toBe('1\n');
  });

  it('confine commands to their saved --namespace', async () => {
    await root.put('team/x', 'inside');
    await tsetcd(['context', 'add', 'team', `--endpoints=${other.endpoint}`, '--namespace=team/']);
    expect((await tsetcd(['get', '', '--prefix', '--context=team'])).stdout).toBe('x\ninside\n');
    expect((await tsetcd(['put', 'y', '2', '--context=team'])).code).toBe(0);
    expect(await root.getText('team/y')).toBe('2');
    expect((await tsetcd(['du', '--context=team', '-w', 'json'])).stdout).not.toContain('where');
  });

  it('reject inline passwords, unknown names and a world-writable or invalid file', async () => {
    const refused = await tsetcd(['context', 'add', 'x', '--endpoints=a:1', '--user=root:geheim']);
    expect([refused.code, refused.stderr]).toEqual([128, expect.stringContaining('--password-file')]);
    expect(await tsetcd(['get', 'a', '--context=nowhere'])).toMatchObject({
      code: 128,
      stderr: expect.stringContaining('context list'),
    });
    expect((await tsetcd(['__complete', 'get', '--context=o'])).stdout).toContain('--context=other');
    const file = join(temp.dir, 'config/tsetcd/contexts.json');
    chmodSync(file, 0o666);
    expect(parseFailure(await tsetcd([jsonErrors, 'get', 'where']))).toEqual(exitsWith(6, 'writableByOthers'));
    chmodSync(file, 0o600);
    writeFileSync(file, '{"contexts": {"a": {"endpoints": 1}}}');
    expect((await tsetcd(['get', 'where'])).stderr).toContain('"endpoints" is not a string');
    expect((await tsetcd(['get', 'where', '--raw', `--endpoints=${other.endpoint}`])).stdout).toBe('other');
  });
});
