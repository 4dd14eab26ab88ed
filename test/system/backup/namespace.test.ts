// Tests that a continuous backup refuses a proxy whose changes do not match its snapshots, and accepts other proxies.
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { BackupJob, runBackupCommand } from '../../support/backup/backup-job.ts';
import { referenceProgram, scratch, startSingleMember } from '../../support/member.ts';
import { startProxy } from '../../support/proxy.ts';
import { until } from '../../support/wait.mjs';

/** Only etcd's proxy forwards snapshots in spite of a namespace. */
const hasNoEtcd = referenceProgram('etcd') === undefined;
const itWithEtcd = it.skipIf(hasNoEtcd);
const options = { timeout: 120_000 };

async function startCluster(proxy: string) {
  const member = await startSingleMember();
  const [plain, team] = await Promise.all([
    startProxy('grpc-proxy', [member.endpoint]),
    startProxy('grpc-proxy', [member.endpoint], ['--namespace=team/'], { reference: proxy === 'etcd' }),
  ]);
  const client = connect(member.endpoint);
  onTestFinished(async () => {
    client.close();
    await Promise.all([plain.remove(), team.remove(), member.remove()]);
  });
  return { client, plain: plain.endpoint, team: team.endpoint, location: join(scratch().dir, 'backups') };
}

async function expectRefusal(job: BackupJob): Promise<void> {
  await until('the job to exit', () => !job.alive, 30_000);
  expect(await job.exit, job.log).toMatchObject({ code: 3 });
  expect(job.log).toContain('--namespace');
}

it.for(['tsetcd', 'etcd'])(
  "a continuous backup neither starts nor resumes in %s's namespace",
  options,
  async (proxy, { skip }) => {
    skip(proxy === 'etcd' && hasNoEtcd);
    const { client, plain, team, location } = await startCluster(proxy);
    await client.put('config', 'global');
    await client.put('team/config', 'one');
    await expectRefusal(new BackupJob(team, location));
    const { code } = await runBackupCommand('run', `--endpoints=${team}`, `--to=${location}`);
    expect(code).toBe(proxy === 'etcd' ? 0 : 1);
    await expectRefusal(new BackupJob(team, location, '--whole-every=1h'));

    await (await new BackupJob(plain, location).following()).stop();
    await client.put('team/config', 'two');
    await expectRefusal(new BackupJob(team, location));
    const resumed = await new BackupJob(plain, location).following();
    expect(await resumed.stop()).toMatchObject({ code: 0 });
    expect(resumed.log).toMatch(/^resuming/);
    await client.put('config', 'global');
    await (await new BackupJob(plain, location).following()).stop();
    await expectRefusal(new BackupJob(team, location));
    expect((await runBackupCommand('show', `--from=${location}`)).stdout).toBe('config\nglobal\nteam/config\ntwo\n');
    expect(await runBackupCommand('verify', `--from=${location}`)).toMatchObject({ code: 0 });
  },
);

itWithEtcd('a continuous backup of an empty store finds the namespace at its next backup', options, async () => {
  const { client, team, location } = await startCluster('etcd');
  const job = await new BackupJob(team, location, '--every=1s').following();
  await client.put('team/config', 'one');
  await expectRefusal(job);
  const { code, stdout, stderr } = await runBackupCommand('verify', `--from=${location}`);
  expect({ code, text: stdout + stderr }).toEqual({ code: 1, text: expect.stringContaining('wrong keys') });
});

itWithEtcd('a restart marks the changes that were recorded through a namespace', options, async () => {
  const { client, team, location } = await startCluster('etcd');
  const job = await new BackupJob(team, location).following();
  for (const value of ['one', 'two']) await client.put('team/config', value);
  await job.stop();
  await expectRefusal(new BackupJob(team, location));
  expect(await runBackupCommand('verify', `--from=${location}`)).toMatchObject({ code: 1 });
});
