// Tests the warning for a prefix without a final slash that also matches other keys, as `app` matches `app-dev/host`.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { CliFixture } from '../../../support/command-line.ts';
import { scratch } from '../../../support/scratch.ts';

let cli: CliFixture;
const { dir } = scratch();
const run = (line: string, options = {}) => cli.run(line.split(' '), { cwd: dir, ...options });
const warning = 'Warning: the prefix also matches "app-dev/host"; to exclude such keys, use "app/"\n';
beforeAll(async () => {
  cli = await CliFixture.open();
  writeFileSync(join(dir, 'app.yaml'), 'app/host: db\n');
});
beforeEach(async () => {
  await cli.member.client.delete('a', { end: 'z' });
  await cli.put({ 'app/host': '1', 'app-dev/host': '2', 'app-dev/port': '3', apple: '4' });
});

describe.each([
  'apply -f app.yaml --prune app%',
  'apply -f app.yaml --prune app% --dry-run',
  'copy app% web%',
  'rename app% web%',
  'rollback app% --to=1',
  'del app% --prefix',
  'del app% --prefix --dry-run',
  'del app% --prefix --max-deletes=9',
  'diff app% web%',
  'export app%',
  'export --namespace app%',
  'find app%',
  'du app% --now',
  'tree app%',
])('`%s`', (line) => {
  it('warns once of a neighbour', async () => expect((await run(line.replaceAll('%', ''))).stderr).toBe(warning));

  it('is silent with the slash', async () => expect((await run(line.replaceAll('%', '/'))).stderr).toBe(''));

  it('is silent without a neighbour', async () => {
    await cli.member.client.delete('app-', { prefix: true });
    expect((await run(line.replaceAll('%', ''))).stderr).toBe('');
  });
});

it('`del` finds a neighbour that sorts after the slash, and still deletes it', async () => {
  await cli.put({ 'web/a': '1', 'web2/a': '1' });
  expect(await run('del web --prefix')).toMatchObject({ stdout: '2\n', stderr: expect.stringContaining('"web2/a"') });
});

it('`del` is silent as etcdctl', async () => {
  expect(await run('del app --prefix', { program: 'etcdctl' })).toMatchObject({ stdout: '4\n', stderr: '' });
});

it.each([
  ['rename app/ web', 'webhost'],
  ['copy app-dev web/', 'web//host'],
])('`%s` warns that it writes %s', async (line, key) => {
  expect(await run(line)).toMatchObject({ code: 0, stderr: expect.stringContaining(`becomes "${key}"`) });
  expect(await cli.pairs('web')).toHaveProperty([key]);
});

it('`rename` suggests --one for overlapping names', async () => {
  expect((await run('rename app/host app/hostname')).stderr).toContain('--one');
  expect(await run('rename app/host app/hostname --one')).toMatchObject({ code: 0, stderr: '' });
});
