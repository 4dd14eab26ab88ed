// Tests what `exec`, `register` and `render` hand to other programs by default.
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, beforeEach, expect, it } from 'vitest';
import { CliFixture } from '../../../support/command-line.ts';
import { exitsWith } from '../../../support/error-reason.ts';
import { scratch } from '../../../support/scratch.ts';

const { dir } = scratch();
const out = join(dir, 'out');
const options = { cwd: dir, env: { PATH: process.env['PATH'] } };
const render = (prefix: string, ...flags: string[]) => ['render', prefix, '--template-file=tmpl', '--to=out', ...flags];
const readMode = () => (statSync(out).mode & 0o777).toString(8);

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.open();
  await cli.put({ 'app/port': '80' });
  writeFileSync(join(dir, 'tmpl'), '{{.count}}');
  writeFileSync(join(dir, 'password'), 'secret');
});
beforeEach(() => rmSync(out, { force: true }));

it.each(
  ['exec app/', 'register web h:1 --drain=0s'].flatMap((line) => [
    { line, login: { ETCDCTL_USER: 'u:secret' }, kept: [] },
    { line, login: { ETCDCTL_USER: 'u', ETCDCTL_PASSWORD: 'secret' }, kept: [] },
    { line, login: { ETCDCTL_AUTH_JWT_TOKEN: 'secret' }, kept: [] },
    { line, login: { ETCDCTL_USER: 'u', ETCDCTL_PASSWORD_FILE: 'password' }, kept: ['USER', 'PASSWORD_FILE'] },
  ]),
)('the command of `$line` inherits $kept of $login', async ({ line, login, kept }) => {
  await cli.run([...line.split(' '), '--', 'sh', '-c', 'env >out'], { cwd: dir, env: { ...options.env, ...login } });
  const names = readFileSync(out, 'utf8').match(/(?<=^ETCDCTL_)\w+/gm);
  expect(names?.sort()).toEqual(['ENDPOINTS', ...kept].sort());
});

it('`render` closes a new file to other users, and keeps the mode of an existing one', async () => {
  await cli.ok(render('app/'), options);
  expect(readMode()).toBe((0o640 & ~process.umask()).toString(8));
  rmSync(out);
  await cli.ok(render('app/', '--mode=666'), options);
  writeFileSync(out, 'old');
  await cli.ok(render('app/'), options);
  expect(readMode()).toBe('666');
});

it('`render --to` refuses an empty template, and keeps the file', async () => {
  const line = ['render', 'app/', '--template-file=other', '--to=out'];
  writeFileSync(out, 'old');
  writeFileSync(join(dir, 'other'), '');
  expect(await cli.fails(line, options)).toMatchObject({ code: 128, error: expect.stringContaining('{{""}}') });
  expect(readFileSync(out, 'utf8')).toBe('old');
  writeFileSync(join(dir, 'other'), '{{""}}');
  await cli.ok(line, options);
  expect(readFileSync(out, 'utf8')).toBe('');
});

it('`render --mode` also changes a file that is up to date', async () => {
  writeFileSync(out, '1');
  expect(await cli.ok(render('app/', '--mode=0600'), options)).toBe('out is updated\n');
  expect(readMode()).toBe('600');
  expect(await cli.ok(render('app/', '--mode=0600'), options)).toBe('out is unchanged\n');
  expect(await cli.fails(render('app/', '--mode=rw'), options)).toMatchObject({ code: 128 });
});

it.each([
  ['exec', ['exec', 'typo/', '--', 'sh', '-c', 'printf 0 >out']],
  ['exec --restart', ['exec', 'typo/', '--restart', '--', 'sh', '-c', 'printf 0 >out']],
  ['render', render('typo/')],
])('`%s` refuses a prefix without keys, unless --min-keys is 0', async (_, [name, ...words]) => {
  writeFileSync(out, 'old');
  expect(await cli.failure([name!, ...words], options)).toEqual(exitsWith(1, 'tooFewKeys', '--min-keys 0'));
  expect(readFileSync(out, 'utf8')).toBe('old');
  await cli.ok([name!, '--min-keys=0', ...words], options);
  expect(readFileSync(out, 'utf8')).toBe('0');
});

it('`render --watch` keeps the file until the first key, and renders a prefix that becomes empty', async () => {
  writeFileSync(out, 'old');
  const running = cli.start(render('later/', '--watch', '--settle=0s'), options);
  await expect.poll(() => running.stderr).toContain('has no keys');
  expect(readFileSync(out, 'utf8')).toBe('old');
  await cli.put({ 'later/a': '' });
  await expect.poll(() => readFileSync(out, 'utf8')).toBe('1');
  await cli.member.client.delete('later/a');
  await expect.poll(() => readFileSync(out, 'utf8')).toBe('0');
  running.interrupt();
  expect(await running.done).toMatchObject({ code: 0 });
});

it.each([
  ['old', '--check'],
  ['1', '--check'],
  ['old', '--reload'],
])('`render --mode` opens a file that holds %j only if %s succeeds', async (contents, hook) => {
  writeFileSync(out, contents, { mode: 0o600 });
  expect(await cli.run(render('app/', '--mode=644', `${hook}=false`), options)).toMatchObject({ code: 1 });
  expect({ contents: readFileSync(out, 'utf8'), mode: readMode() }).toEqual({ contents, mode: '600' });
  await cli.ok(render('app/', '--mode=644', `${hook}=true`), options);
  expect({ contents: readFileSync(out, 'utf8'), mode: readMode() }).toEqual({ contents: '1', mode: '644' });
});

it('`render` resolves `..` after a symbolic link as the system does', async () => {
  mkdirSync(join(dir, 'releases/1'), { recursive: true });
  symlinkSync('releases/1', join(dir, 'current'));
  symlinkSync('../out', join(dir, 'releases/1/link'));
  for (const to of ['current/../out', 'current/link']) {
    for (const result of ['updated', 'unchanged'])
      expect(await cli.ok(['render', 'app/', '--template-file=tmpl', `--to=${to}`], options)).toContain(result);
    expect(existsSync(out)).toBe(false);
    rmSync(join(dir, 'releases/out'));
  }
});

it.each([
  { flags: [], log: 'keeps its old variables', starts: '1\n2\n' },
  { flags: ['--min-keys=0'], log: 'restarting', starts: '1\n\n2\n' },
])('`exec --restart` with $flags logs $log if its prefix becomes empty', async ({ flags, log, starts }) => {
  await cli.put({ 'emptied/a': '1' });
  writeFileSync(out, '');
  const program = ['sh', '-c', 'echo "$A" >>out; exec sleep 200'];
  const running = cli.start(['exec', 'emptied/', '--restart', '--settle=0s', ...flags, '--', ...program], options);
  await expect.poll(() => readFileSync(out, 'utf8')).toBe('1\n');
  await cli.member.client.delete('emptied/a');
  await expect.poll(() => running.stderr).toContain(log);
  await expect.poll(() => readFileSync(out, 'utf8')).toBe(starts.slice(0, -2));
  await cli.put({ 'emptied/a': '2' });
  await expect.poll(() => readFileSync(out, 'utf8')).toBe(starts);
  running.interrupt();
  await running.done;
});

it.each(['--check=false', '--reload=false'])(
  '`render --mode` closes a file to others although %s fails',
  async (hook) => {
    writeFileSync(out, 'old', { mode: 0o644 });
    await cli.fails(render('app/', '--mode=600', hook), options);
    expect({ mode: readMode(), text: readFileSync(out, 'utf8') }).toEqual({ mode: '600', text: 'old' });
  },
);
