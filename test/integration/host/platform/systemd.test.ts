// Tests systemd notifications. Node has no Unix datagram sockets, so a Python script receives them and reports the
// sending process.
import { spawn, spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { notifySystemd } from '../../../../src/host/platform/systemd.ts';
import { scratch } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';

const temp = scratch();
const path = process.env['PATH'];
afterEach(() => {
  process.env['PATH'] = path;
});
const where = (tool: string): string =>
  spawnSync(tool, ['-c', 'import sys; print(sys.executable)'], { encoding: 'utf8' }).stdout?.trim() ?? '';
const python = where('python3');
const perl = spawnSync('perl', ['-e', 'print $^X'], { encoding: 'utf8' }).stdout?.trim() ?? '';

const listener = `import socket, struct, sys
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM); s.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
to = sys.argv[1]; s.bind('\\0' + to[1:] if to[0] == '@' else to); print('bound', flush=True)
data, extra, _, _ = s.recvmsg(4096, 1024); print(struct.unpack('3i', extra[0][2][:12])[0], data.decode().split()[0], flush=True)`;

describe.runIf(process.platform === 'linux' && python !== '')('notifySystemd', () => {
  it.each([
    ['perl', perl, 'notify', 'READY=1'],
    ['python3', python, 'notify', 'EXTEND_TIMEOUT_USEC=60000000'],
    ['python3', python, '@', 'READY=1'],
  ])("notifies under this process's PID through %s (%s, socket %s, %s)", async (name, program, kind, state) => {
    if (program === '') return;
    const dir = join(temp.dir, `${name}${kind}`);
    mkdirSync(dir);
    symlinkSync(program, join(dir, name));
    const socket = kind === '@' ? `@tsetcd-test-${process.pid}` : join(dir, kind);
    const child = spawn(python, ['-c', listener, socket]);
    let heard = '';
    child.stdout.setEncoding('utf8').on('data', (d: string) => (heard += d));
    try {
      await until('the listener', () => heard.includes('bound'));
      const open = readdirSync('/proc/self/fd').length;
      process.env['PATH'] = dir;
      await notifySystemd(socket, state);
      await until('the message', () => heard.includes(state));
      expect(heard).toBe(`bound\n${process.pid} ${state}\n`);
      await until('the descriptor to be closed', () => readdirSync('/proc/self/fd').length <= open);
    } finally {
      child.kill('SIGKILL');
    }
  });

  it('rejects when the notification cannot be sent', async () => {
    process.env['PATH'] = temp.dir;
    await expect(notifySystemd(join(temp.dir, 'nobody'))).rejects.toThrow();
  });
});
