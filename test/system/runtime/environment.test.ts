// Tests that tsetcd gets the features it needs from its JavaScript runtime, and is not affected by the runtime's
// configuration.
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import {
  httpGet,
  isCompiled,
  isExecutable,
  launcher,
  type MemberProcess,
  program,
  run,
  scratch,
  startSingleMember,
} from '../../support/member.ts';

let member: MemberProcess;
beforeAll(async () => {
  member = await startSingleMember({ args: ['--enable-pprof'] });
});

it('configuration files of runtimes in the working directory have no effect', async () => {
  const { dir } = scratch();
  const files = {
    '.env': 'ETCDCTL_WRITE_OUT=json',
    '.env.local': 'ETCDCTL_WRITE_OUT=json',
    'bunfig.toml': 'preload = ["./exit.js"]',
    'exit.js': 'process.exit(9)',
    'package.json': '{',
    'tsconfig.json': '{',
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), text);
  const result = await run(launcher, [program, 'put', 'a', 'b', `--endpoints=${member.endpoint}`], { cwd: dir });
  expect(result).toEqual({ code: 0, stdout: 'OK\n', stderr: '' });
});

it.runIf(isExecutable)(
  'a copy of the executable runs a member, commands and man without Node on the PATH',
  async () => {
    const { dir } = scratch();
    copyFileSync(program, join(dir, 'tsetcd'));
    const copy = ['-i', '-C', dir, `PATH=${dir}`, 'tsetcd'];
    const { endpoint } = await startSingleMember({ command: ['env', ...copy, 'server'] });
    // Adding a user checks that worker threads work, because the member hashes the password in a worker thread.
    expect((await run('env', [...copy, 'user', 'add', 'a:b', `--endpoints=${endpoint}`])).stdout).toBe(
      'User a created\n',
    );
    expect((await run('env', [...copy, 'man', 'put'])).stdout).toContain('.SH NAME');
  },
);

it('the metrics report the heap and the utilization of the event loop', async () => {
  const { body } = await httpGet(`${member.url}/metrics`, 30_000);
  const read = (name: string): number => Number(new RegExp(`^nodejs_${name}\\w* (.*)`, 'm').exec(body)?.[1]);
  expect(read('heap_size_used')).toBeGreaterThan(0);
  expect(read('heap_size_total')).toBeGreaterThanOrEqual(read('heap_size_used'));
  expect(read('heap_size_limit')).toBeGreaterThan(read('heap_size_total'));
  expect(read('eventloop_utilization')).toBeGreaterThan(0);
  expect(body).toContain(`server_go_version="${isCompiled() ? 'bun' : 'node'}`);
});

it('the CPU profile of a busy member has samples', async () => {
  let isDone = false;
  const profile = httpGet(`${member.url}/debug/pprof/profile?seconds=1`, 30_000).finally(() => (isDone = true));
  while (!isDone) await httpGet(`${member.url}/metrics`, 30_000);
  expect(JSON.parse((await profile).body).samples.length).toBeGreaterThan(0);
});

it('the heap profile is served, or the compiled build says that it has none', async () => {
  expect(await httpGet(`${member.url}/debug/pprof/heap?seconds=0.1`, 30_000)).toEqual(
    isCompiled()
      ? { status: 404, body: expect.stringContaining('use a Node build') }
      : { status: 200, body: expect.stringContaining('"head"') },
  );
});

describe.runIf(process.platform === 'linux').each(['lock job', 'exec app/'])('%s', (words) => {
  const runJob = (job: string) => {
    const { dir } = scratch();
    writeFileSync(join(dir, 'plain-script'), 'echo "$1"; exit 7', { mode: 0o755 });
    const script = `"$@" put app/A 1 >/dev/null; "$@" ${words} -- ${job}`;
    return run('bash', ['-c', script, 'bash', launcher, program, `--endpoints=${member.endpoint}`], { cwd: dir });
  };

  it('runs a script without a #! line', async () => {
    expect(await runJob('./plain-script "a  b"')).toMatchObject({ code: 7, stdout: 'a  b\n' });
  });

  it('passes on the pipes of process substitution', async () => {
    expect(await runJob('cat <(echo a) <(echo b)')).toMatchObject({ code: 0, stdout: 'a\nb\n' });
  });

  it('passes on a high descriptor that no argument names, but no low one', async () => {
    const job = `bash -c 'cat <&200; [ -e /dev/fd/7 ] || echo closed' 200<plain-script 7<plain-script`;
    expect(await runJob(job)).toMatchObject({ code: 0, stdout: 'echo "$1"; exit 7closed\n' });
  });

  it('accepts an argument that names a closed descriptor', async () => {
    expect(await runJob('echo /dev/fd/987')).toMatchObject({ code: 0, stdout: '/dev/fd/987\n' });
  });
});
