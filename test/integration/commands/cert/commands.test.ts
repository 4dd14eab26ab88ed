// Tests the output and exit status of the `cert` commands.
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { runCli } from '../../../support/command-line.ts';
import { scratch } from '../../../support/scratch.ts';

const top = scratch().dir;
const dir = join(top, 'pki');
const day = (days: number): string => new Date(Date.now() + days * 24 * 3_600_000).toISOString().slice(0, 10);
const cert = (...words: string[]) => runCli(['cert', ...words, ...(words[0] === 'check' ? [] : [`--dir=${dir}`])]);
beforeAll(async () => {
  const made = await cert('init', '--days=100');
  expect(made).toMatchObject({ code: 0, stderr: '' });
  expect(made.stdout.split('\n').slice(0, 2)).toEqual([join(dir, 'ca.crt'), join(dir, 'ca.key')]);
  expect([day(99), day(100), day(101)]).toContain(/valid until (\S+)\n$/.exec(made.stdout)?.[1]);
});

it('`cert issue` creates member and client certificates that `cert check` validates', async () => {
  expect(await cert('issue', 'm1', '--host=m1.test,10.0.0.1')).toMatchObject({ code: 0, stderr: '' });
  const user = await cert('issue', 'ann', '--for=client', '--cn=root', '--days=7', '-w', 'json');
  expect(JSON.parse(user.stdout)).toMatchObject({ cert: join(dir, 'ann.crt'), key: join(dir, 'ann.key') });
  const at = (name: string): string => join(dir, name);
  const ca = `--ca=${at('ca.crt')}`;
  const intact = await cert('check', at('m1.crt'), at('m1.key'), ca, '--host=10.0.0.1');
  expect(intact).toMatchObject({ code: 0 });
  expect(intact.stdout).toMatch(/it will work\n$/);
  expect((await cert('check', at('m1.crt'), ca, '--host=10.0.0.2')).code).toBe(1);
  const client = await cert('check', at('ann.crt'), at('ann.key'), ca, '--for=client', '--cn=root', '-w', 'json');
  expect(JSON.parse(client.stdout)).toMatchObject({
    ok: true,
    findings: expect.arrayContaining([expect.objectContaining({ level: 'warning' })]) as unknown,
  });
  const wrong = await cert('check', at('ann.crt'), ca, '--for=client', '--cn=ann');
  expect(wrong.code).toBe(1);
  expect(wrong.stdout).toMatch(/^error {3}.*\n {8}→ /m);
  expect(wrong.stdout).toMatch(/it will not work\n$/);
});

it('`cert check` takes several certificates, each with or without its key, and fails if one does', async () => {
  for (const name of ['x', 'y']) await cert('issue', name, '--for=client');
  const check = async (...names: string[]) => {
    const { code, stdout } = await cert('check', ...names.map((name) => join(dir, name)), '--for=client', '-w=json');
    return {
      code,
      ok: stdout
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line).ok),
    };
  };
  expect(await check('x.crt', 'y.crt')).toEqual({ code: 0, ok: [true, true] });
  expect(await check('x.crt', 'x.key', 'y.crt', 'x.key')).toEqual({ code: 1, ok: [true, false] });
  expect(await check('x.crt', 'x.crt')).toEqual({ code: 1, ok: [false] });
  const { stdout } = await cert('check', join(dir, 'x.crt'), join(dir, 'y.crt'), '--for=client');
  expect(stdout).toContain(`it will work\n\n${join(dir, 'y.crt')}:\n`);
});

it.each([
  [['init'], 1],
  [['init', 'x'], 128],
  [['issue'], 128],
  [['issue', 'a', 'b'], 128],
  [['issue', 'a', '--for=fun'], 128],
  [['issue', 'a'], 1],
  [['issue', 'a', '--for=client', '-w', 'table'], 4],
  [['check'], 128],
])('`cert` with %j exits with status %d and creates no files', async (words, code) => {
  const before = readdirSync(dir);
  expect((await cert(...words)).code).toBe(code);
  expect(readdirSync(dir)).toEqual(before);
});
