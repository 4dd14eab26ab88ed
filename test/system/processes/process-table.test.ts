// What other programs see of a member in the process table, and what the end of its terminal does to it. Linux.
import { execFileSync, spawn } from 'node:child_process';
import { readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { httpGet, oneMember, program, scratch } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

vi.setConfig({ testTimeout: 60_000 });

const place = scratch();

describe.skipIf(process.platform !== 'linux')('a member', () => {
  it.each(['etcd', 'tsetcd'])('that was started as %s is found by that name, with its arguments', async (name) => {
    const link = join(place.dir, 'etcd');
    if (name === 'etcd') symlinkSync(program, link);
    const member = await oneMember(name === 'etcd' ? { link } : {});
    try {
      const shown = execFileSync('ps', ['-ww', '-C', name, '-o', 'pid=,args='], { encoding: 'utf8' });
      const own = shown.split('\n').find((line) => line.trim().startsWith(`${member.pid} `)) ?? '';
      // The first word is the program: kube-bench takes no other line.
      expect(own.trim().split(' ')[1]?.split('/').at(-1)).toBe(name);
      for (const word of ['--data-dir', member.options.dataDir, '--listen-client-urls', member.url]) expect(own).toContain(word);
      expect(readFileSync(`/proc/${member.pid}/environ`, 'latin1')).toContain('PATH=');
    } finally {
      await member.remove();
    }
  });

  it('goes on when the terminal ends that it has nothing to do with', async () => {
    const member = await oneMember();
    try {
      member.child?.kill('SIGHUP');
      // A later signal is handled after an earlier one.
      member.child?.kill('SIGUSR1');
      await until('the next signal to be handled', () => member.log.includes('received signal; ignored'));
      expect((await httpGet(`${member.url}/health`)).status).toBe(200);
      expect(await member.stop()).toEqual({ code: null, signal: 'SIGTERM' });
    } finally {
      await member.remove();
    }
  });
});

it('a command that waits goes on as well', async () => {
  const member = await oneMember();
  const watch = spawn(process.execPath, [program, '--endpoints', member.endpoint, 'watch', 'a'], { stdio: ['ignore', 'pipe', 'ignore'] });
  let said = '';
  watch.stdout.setEncoding('utf8').on('data', (text: string) => (said += text));
  try {
    const put = (): string =>
      execFileSync(process.execPath, [program, '--endpoints', member.endpoint, 'put', 'a', 'b'], { encoding: 'utf8' });
    await until('the watch', () => put() === 'OK\n' && said !== '');
    watch.kill('SIGHUP');
    const before = said.length;
    await until('another event', () => put() === 'OK\n' && said.length > before);
    expect(watch.exitCode ?? watch.signalCode).toBeNull();
  } finally {
    watch.kill('SIGKILL');
    await member.remove();
  }
});
