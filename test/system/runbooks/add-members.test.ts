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
    'sh prod/admin/setup.sh --add-members',
    'tsetcd doctor --context prod',
  ]);
  await shell(commands[0] ?? '');
  start('a');

  const setup = shell('sh prod/admin/setup.sh --add-members');
  const list = async (): Promise<string> => (await shell('tsetcd member list --context prod')).stdout;
  await until('both learners to be added', async () => (await list()).match(/unstarted.*true/g)?.length === 2, 120_000);
  for (const name of ['b', 'c']) start(name);
  const { code, stderr } = await setup;
  expect({ code, changes: stderr.match(/^(Added|Changed the peer URL of) \w/gm) }).toEqual({
    code: 0,
    changes: ['Changed the peer URL of a', 'Added b', 'Added c'],
  });
  expect((await list()).match(/ started.*false/g)).toHaveLength(3);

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
