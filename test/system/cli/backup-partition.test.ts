// Tests `backup run --continuous` while one member is partitioned from its peers but still reachable by clients.
// @module-tag slow
import { spawn } from 'node:child_process';
import { afterAll, expect, it } from 'vitest';
import { ProcessCluster } from '../../support/cluster.ts';
import { launcher, program, scratch } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

const temp = scratch();
let cluster: ProcessCluster | undefined;
afterAll(async () => {
  await cluster?.remove();
  temp.remove();
});

it('continuous backup starts, runs and stops cleanly while a member is partitioned', { timeout: 120_000 }, async () => {
  cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'], network: true });
  await cluster.moveLeader(cluster.member(1));
  const client = cluster.client(cluster.member(1));
  for (const other of ['m1', 'm2']) {
    cluster.net?.cut('m0', other);
    cluster.net?.cut(other, 'm0');
  }
  // No-op deletes advance the raft log but not the revision. The partitioned member then looks as if it belonged to a
  // restored cluster.
  for (let i = 0; i < 10; i++) await Promise.all(Array.from({ length: 40 }, () => client.delete('none')));
  const env = {
    ...process.env,
    ETCDCTL_ENDPOINTS: cluster.members.map((m) => m.endpoint).join(','),
    NO_COLOR: '1',
    TMPDIR: temp.dir,
  };
  for (const begun of [/^following every change/m, /^resuming the continuous backup/m]) {
    let told = '';
    const run = spawn(launcher, [program, 'backup', 'run', '--to=place', '--continuous'], {
      cwd: temp.dir,
      env,
    });
    for (const stream of [run.stdout, run.stderr]) stream.on('data', (d: Buffer) => (told += d.toString()));
    const ended = new Promise((resolve) => run.once('close', resolve));
    await until('the backup to begin', () => begun.test(told));
    await client.put('k', 'v');
    run.kill('SIGTERM');
    expect(await ended, told).toBe(0);
    expect(told).not.toContain('restored or recreated');
  }
});
