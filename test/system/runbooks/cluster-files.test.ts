// The files of `cluster init`, as other programs and a starting member read them.
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { freePorts } from '../../support/free-ports.mjs';
import { program, run, scratch } from '../../support/member.ts';

const cwd = scratch().dir;
const lacks = (tool: string): boolean => spawnSync(tool, ['--version']).status !== 0;

beforeAll(async () => {
  expect(await run(program, ['cluster', 'init', 'a=::1', 'b=db2.test:3379', '--dir=.'], { cwd })).toMatchObject({
    code: 0,
  });
});

it.skipIf(lacks('shellcheck'))('shellcheck accepts the scripts', async () => {
  expect(await run('shellcheck', ['a/install.sh', 'backup-job/install.sh', 'admin/setup.sh'], { cwd })).toMatchObject({
    code: 0,
    stdout: '',
  });
});

it.skipIf(lacks('promtool'))('promtool accepts the scrape jobs and alert rules', async () => {
  expect(await run('promtool', ['check', 'config', 'admin/prometheus.yml'], { cwd })).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/\d\d rules found/),
  });
});

it('a member starts with its configuration without a warning', async () => {
  await run(program, ['cluster', 'init', `a=127.0.0.1:${(await freePorts(3)).join(':')}`, '--dir=one'], { cwd });
  writeFileSync(
    join(cwd, 'a.yml'),
    readFileSync(join(cwd, 'one/a/etcd.conf.yml'), 'utf8').replace(/\/(etc|var\/lib)\/tsetcd/g, 'one/a'),
  );
  const { stdout } = await run('sh', ['-c', 'exec "$0" server --config-file=a.yml 2>&1', program], {
    cwd,
    onLine: (line, child) => void (line.includes('notified init daemon') && child.kill('SIGKILL')),
  });
  expect(stdout).toContain('notified init daemon');
  expect(
    stdout
      .trim()
      .split('\n')
      .filter((line) => !/"level":"info"|slow|took too long/.test(line)),
  ).toEqual([]);
});

it.each(['--join', 'ETCD_JOIN'])('a member does not bootstrap a cluster if its file cancels %s', async (name) => {
  const [client, peer, other] = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
  writeFileSync(join(cwd, 'm.yml'), `data-dir: data\nlisten-client-urls: ${client}\nlisten-peer-urls: ${peer}\n`);
  const { code, stderr } = await run(
    program,
    ['server', '--config-file=m.yml', ...(name === '--join' ? [`--join=${other}`] : [])],
    {
      cwd,
      env: { PATH: process.env['PATH'], ETCD_JOIN: name === '--join' ? '' : other },
    },
  );
  const lines = stderr
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as unknown);
  expect(lines).toContainEqual(expect.objectContaining({ level: 'warn', ignored: name, path: 'm.yml' }));
  expect(lines.at(-1)).toMatchObject({ reason: 'joinIgnored', 'config-file': 'm.yml' });
  expect({ code, hasData: existsSync(join(cwd, 'data')) }).toEqual({ code: 1, hasData: false });
});

it('a start-up error names the file and the keys to change', async () => {
  writeFileSync(join(cwd, 'm.yml'), 'join-user: root\n');
  const { stderr } = await run(program, ['server', '--config-file=m.yml'], { cwd });
  expect(stderr).toContain('make the change in m.yml, with the keys join-user, join-password-file, join');
});
