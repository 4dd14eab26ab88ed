// Tests how a member appears in the Linux process table, and how it handles SIGHUP.
import { execFileSync, spawn } from 'node:child_process';
import { readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { httpGet, startSingleMember, launcher, program, run, scratch } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

vi.setConfig({ testTimeout: 60_000 });

const temp = scratch();

describe.skipIf(process.platform !== 'linux')('a member', () => {
  it.each(['etcd', 'tsetcd'])('started as %s appears in ps under that name, with its arguments', async (name) => {
    const link = join(temp.dir, 'etcd');
    if (name === 'etcd') symlinkSync(program, link);
    const member = await startSingleMember(name === 'etcd' ? { link } : {});
    try {
      const shown = execFileSync('ps', ['-ww', '-C', name, '-o', 'pid=,args='], { encoding: 'utf8' });
      const own = shown.split('\n').find((line) => line.trim().startsWith(`${member.pid} `)) ?? '';
      // kube-bench finds the process only if the program name is the first word of its command line.
      expect(own.trim().split(' ')[1]?.split('/').at(-1)).toBe(name);
      for (const word of ['--data-dir', member.options.dataDir, '--listen-client-urls', member.url])
        expect(own).toContain(word);
      expect(readFileSync(`/proc/${member.pid}/environ`, 'latin1')).toContain('PATH=');
    } finally {
      await member.remove();
    }
  });

  it('started as etcd through PATH has a command line that begins with "etcd"', async () => {
    const { dir } = scratch();
    symlinkSync(program, join(dir, 'etcd'));
    const member = await startSingleMember({ command: ['etcd'], env: { PATH: `${dir}:${process.env['PATH']}` } });
    try {
      expect(readFileSync(`/proc/${member.pid}/cmdline`, 'latin1').replaceAll('\0', ' ')).toMatch(/^etcd --/);
    } finally {
      await member.remove();
    }
  });

  it('ignores SIGHUP when it has no terminal', async () => {
    const member = await startSingleMember();
    try {
      member.child?.kill('SIGHUP');
      // Signals are handled in order, so the log line for SIGUSR1 shows that SIGHUP has been handled.
      member.child?.kill('SIGUSR1');
      await until('the next signal to be handled', () => member.log.includes('received signal; ignored'));
      expect((await httpGet(`${member.url}/health`)).status).toBe(200);
      expect(await member.stop()).toEqual({ code: null, signal: 'SIGTERM' });
    } finally {
      await member.remove();
    }
  });
});

describe.skipIf(process.platform !== 'linux')('SIGHUP', () => {
  it.each([
    ['lock', 'a'],
    ['elect', 'a', 'me'],
  ])('terminates the %s command when a script started it', async (...words) => {
    const member = await startSingleMember();
    const result = await run(
      'sh',
      ['-c', 'exec env -u _ "$@" --endpoints ' + member.endpoint, 'sh', launcher, program, ...words],
      {
        onLine: (_, child) => child.kill('SIGHUP'),
      },
    );
    expect([result.code, result.stdout]).toEqual([null, expect.stringMatching(/^a\//)]);
    await member.remove();
  });

  it.each([
    ['a watch started by nohup with the _ variable unset', 'env -u _ nohup "$@" watch a'],
    ['a lock that nohup started', '"$(command -v nohup)" "$@" lock b -- "$@" watch a'],
    ['a lock that nohup started from a terminal', 'env -u _ nohup "$@" lock b -- "$@" watch a 0>/dev/null'],
    ['a lock of a script that ignores it', 'trap "" HUP; "$@" lock b -- "$@" watch a'],
  ])('is ignored by %s', async (_, command) => {
    const member = await startSingleMember();
    const words = [launcher, program, '--endpoints', member.endpoint];
    const shell = spawn('bash', ['-c', `${command} & echo $!; wait`, 'bash', ...words], {
      stdio: ['ignore', 'pipe', 'ignore'],
      detached: true,
    });
    let said = '';
    shell.stdout.setEncoding('utf8').on('data', (text: string) => (said += text));
    try {
      const put = (): string => execFileSync(launcher, [...words.slice(1), 'put', 'a', 'b'], { encoding: 'utf8' });
      await until('the watch', () => put() === 'OK\n' && said.includes('PUT'));
      process.kill(Number.parseInt(said), 'SIGHUP');
      execFileSync(launcher, [...words.slice(1), 'put', 'a', 'after']);
      await until('the next event', () => said.includes('after'));
      expect(shell.exitCode).toBeNull();
    } finally {
      if (shell.pid !== undefined) process.kill(-shell.pid, 'SIGKILL');
      await member.remove();
    }
  });
});
