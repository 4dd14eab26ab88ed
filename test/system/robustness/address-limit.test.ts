// Tests a member under `ulimit -v`. If it reserves too much address space, V8 aborts when creating a heap or a thread.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { startSingleMember, isCompiled, launcher, program } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

const gibibyteInKiB = 1024 * 1024;

it.runIf(process.platform === 'linux')(
  'a member rebuilds a missing index and serves under a ulimit -v address space limit',
  { timeout: 120_000 },
  async () => {
    const member = await startSingleMember();
    const client = connect({ endpoints: [member.endpoint] });
    try {
      // Write enough data that the index is rebuilt in a worker thread.
      for (let i = 0; i < 70; i++) await client.put(`big${i}`, Buffer.alloc(1_000_000, 'x'));
      await member.stop('SIGKILL');
      const { dataDir, peerPort } = member.options;
      rmSync(join(dataDir, 'member/snap/db.store/index.ckpt'), { force: true });
      const flags = ['--data-dir', dataDir, '--listen-client-urls', member.url, '--advertise-client-urls', member.url];
      const line = `ulimit -v ${48 * gibibyteInKiB}; exec "$0" "$@"`;
      const words = [launcher, program, 'server', ...flags, '--listen-peer-urls', `http://127.0.0.1:${peerPort}`];
      const child = spawn('bash', ['-c', line, ...words], { stdio: ['ignore', 'ignore', 'pipe'] });
      const exit = once(child, 'exit');
      try {
        let log = '';
        child.stderr.setEncoding('utf8').on('data', (text: string) => (log += text));
        await until('the member', () => log.includes('ready to serve'));
        expect(await client.getText('big69')).toHaveLength(1_000_000);
        const peak = Number(/^VmPeak:\s+(\d+)/m.exec(readFileSync(`/proc/${child.pid}/status`, 'utf8'))?.[1]);
        // The executable compiled with Bun gets a higher bound, because Bun reserves more address space when `ulimit
        // -v` allows it.
        expect(peak).toBeLessThan((isCompiled() ? 8 : 6) * gibibyteInKiB);
      } finally {
        child.kill('SIGKILL');
        await exit;
      }
    } finally {
      client.close();
      await member.remove();
    }
  },
);
