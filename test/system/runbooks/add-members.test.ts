// Runs `setup.sh --add-members` against real processes, which use the files of `cluster init` in place.
// @module-tag slow
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { freePorts } from '../../support/free-ports.mjs';
import { command, MemberProcess, program, run, scratch } from '../../support/member.ts';
import { atFileEnd } from '../../support/teardown.ts';
import { until } from '../../support/wait.mjs';

const cwd = scratch().dir;
const env = { PATH: `${dirname(program)}${delimiter}${process.env['PATH']}`, XDG_CONFIG_HOME: cwd };
const shell = (code: string) => run('sh', ['-ec', code], { cwd, env, timeoutMs: 240_000 });

/** Writes a member's directory with new ports, and returns the commands that `cluster init` prints. */
async function init(name: string): Promise<string[]> {
  rmSync(join(cwd, 'prod', name), { recursive: true, force: true });
  const ports = (await freePorts(3)).join(':');
  const { stdout } = await shell(`tsetcd cluster init ${name}=127.0.0.1:${ports} --dir prod -w json`);
  return (JSON.parse(stdout) as { commands: string[] }).commands;
}

function start(name: string): MemberProcess {
  const [dir, file] = [join(cwd, 'prod', name), join(cwd, `${name}.yml`)];
  const settings = readFileSync(join(dir, 'etcd.conf.yml'), 'utf8');
  writeFileSync(file, settings.replaceAll('/etc/tsetcd', dir).replaceAll('/var/lib/tsetcd', cwd));
  const server = new MemberProcess({ dataDir: join(cwd, `${name}.etcd`), clientPort: 0, peerPort: 0 });
  server.spawnCommand([...command, 'server', `--config-file=${file}`], process.env);
  atFileEnd(async () => void (await server.stop('SIGKILL')));
  return server;
}

it('`setup.sh --add-members` regrows a cluster from one member that has moved', { timeout: 300_000 }, async () => {
  await init('a');
  const former = start('a');
  expect(await shell('sh prod/admin/setup.sh')).toMatchObject({ code: 0 });
  await former.stop();

  // An earlier version's script, which would ignore the flag.
  writeFileSync(join(cwd, 'prod/admin/setup.sh'), "context='prod'\n");
  await init('b');
  await init('a');
  await init('b');
  const commands = await init('c');
  expect(commands.filter((line) => !/^(scp|ssh) /.test(line))).toEqual([
    'tsetcd cluster init --update-scripts --dir prod',
    'sh prod/admin/setup.sh --add-members c',
    'tsetcd doctor --context prod',
  ]);
  await shell(commands[0] ?? '');
  const a = start('a');

  const planned = await until(
    'a to answer a dry run',
    async () => {
      const { code, stdout } = await shell('sh prod/admin/setup.sh --add-members b c --dry-run');
      return code === 0 ? stdout : undefined;
    },
    120_000,
  );
  expect(planned).toMatch(/^Would change the peer URL of a .*\nWould add b .*\nWould add c .*\n$/);
  expect(await shell('sh prod/admin/setup.sh --add-members --dryrun')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('unknown option'),
  });
  expect(await shell('sh prod/admin/setup.sh --add-members x')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('no directory has the member'),
  });

  const setup = shell('sh prod/admin/setup.sh --add-members');
  const list = async (): Promise<string> => (await shell('tsetcd member list --context prod')).stdout;
  await until('both learners to be added', async () => (await list()).match(/unstarted.*true/g)?.length === 2, 120_000);
  const [, c] = ['b', 'c'].map(start);
  const { code, stderr } = await setup;
  expect({ code, changes: stderr.match(/^(Added|Changed the peer URL of) \w/gm) }).toEqual({
    code: 0,
    changes: ['Changed the peer URL of a', 'Added b', 'Added c'],
  });
  expect((await list()).match(/ started.*false/g)).toHaveLength(3);

  // The certificate of a lacks the host of its new peer URL.
  const listed = await list();
  const file = join(cwd, 'prod/a/etcd.conf.yml');
  const settings = readFileSync(file, 'utf8');
  writeFileSync(file, settings.replace(/^(initial-advertise-peer-urls.*)127\.0\.0\.1/m, '$1localhost'));
  await a.stop();
  start('a');
  await until('a to restart', async () => (await shell('tsetcd endpoint health --context prod')).code === 0, 120_000);
  expect(await shell('sh prod/admin/setup.sh --add-members')).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/do not reach a at https:..localhost.* was restored/),
  });
  expect(await list()).toBe(listed);
  const update = (urls: string) =>
    shell(`tsetcd member update --context prod ${/^(\w+), started, a,/m.exec(listed)?.[1]} --peer-urls=${urls}`);
  const url = /started, a, ([^,]+)/.exec(listed)?.[1] ?? '';
  await update(url.replace('127.0.0.1', 'localhost'));
  expect((await shell('tsetcd doctor --context prod')).stdout).toMatch(/cannot\s+reach\s+a\b/);
  await update(url);
  writeFileSync(file, settings);

  // A member that is lost gets a new address under its name.
  await c?.stop();
  await init('c');
  const { stdout: advice } = await shell('sh prod/admin/setup.sh --add-members c --dry-run');
  const replace = /tsetcd cluster replace .*/.exec(advice)?.[0];
  rmSync(join(cwd, 'c.etcd'), { recursive: true });
  await until('the advised replacement', async () => (await shell(`${replace} --for 0s`)).code === 0, 60_000);
  start('c');
  await init('unwanted');
  expect(await shell('sh prod/admin/setup.sh --add-members c')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('unwanted has a directory, but is not in the cluster'),
  });
  rmSync(join(cwd, 'prod/unwanted'), { recursive: true });

  const withoutAuth = await shell(
    'tsetcd auth disable --context prod && sh prod/admin/setup.sh --add-members && tsetcd auth status --context prod',
  );
  expect(withoutAuth).toMatchObject({
    stdout: expect.stringContaining('Authentication Status: false'),
    stderr: expect.stringContaining('authentication is off'),
  });

  expect(await init('d')).not.toContain(commands[0]);
  const refused = await shell(
    `tsetcd context add prod --protected --endpoints "$(tsetcd cluster init --dir prod --script-task endpoints)" \\
       --cacert prod/admin/pki/ca.crt --cert prod/admin/pki/root.crt --key prod/admin/pki/root.key
     sh prod/admin/setup.sh --add-members`,
  );
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringMatching(/did not add d .* is protected/) });
  expect(await list()).not.toContain('unstarted');
});
