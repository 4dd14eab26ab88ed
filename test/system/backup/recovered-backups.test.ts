// Tests what the backups and the offline tools conclude after a recovery or a wipe.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { describe, expect, it, onTestFinished } from 'vitest';
import { runCli } from '../../support/command-line.ts';
import { launcher, program } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';
import { Site, tsetcd } from './recovery-site.ts';

const show = (site: Site) => runCli(['backup', 'show', 'app/', `--from=${site.backups}`]);
async function startWithKeys(args: string[] = [], before?: (site: Site) => Promise<unknown>): Promise<Site> {
  const site = await Site.start(args);
  await before?.(site);
  for (let i = 0; i < 5; i++) await site.client.put(`app/${i}`, 'v');
  return site;
}

describe.runIf(process.platform === 'linux')('after a recovery', () => {
  it('a restore refuses the backup of a wiped cluster, even if the first backup was empty too', async () => {
    const site = await startWithKeys([], (empty) => empty.backUp());
    await site.backUp();
    await site.loseData();
    await site.start();
    await site.backUp();
    expect(await show(site)).toMatchObject({ code: 1, stderr: expect.stringContaining('started empty') });
  });

  it.each([true, false])('an undone rescue does not look like a wipe (backed up before: %s)', async (hasBackup) => {
    const site = await startWithKeys();
    if (hasBackup) await site.backUp();
    const original = await site.copyData();
    await site.rescue(await site.copyData());
    await site.client.put('app/rescued', 'v');
    await site.backUp();
    await site.loseData(original);
    await site.start();
    await site.backUp();
    expect(await show(site)).toMatchObject({ code: 0, stdout: expect.stringContaining('app/4') });
  });

  it('a continuous backup takes a new base after a rescue was undone, so that a restore has the later writes', async () => {
    const site = await startWithKeys();
    const record = async (key: string) => {
      const job = spawn(launcher, [
        program,
        `--endpoints=${site.member.url}`,
        'backup',
        'run',
        '--continuous',
        `--to=${site.backups}`,
      ]);
      onTestFinished(() => void job.kill('SIGKILL'));
      let log = '';
      job.stderr.on('data', (data) => (log += data));
      await until('the job to follow the cluster', () => log.includes('following'), 60_000);
      await site.client.put(key, 'v');
      job.kill();
      await once(job, 'exit');
    };
    await record('app/original');
    const original = await site.copyData();
    await site.rescue(await site.copyData());
    await record('app/rescued');
    await site.loseData(original);
    await site.start();
    await record('app/undone');
    expect(await show(site)).toMatchObject({ code: 0, stdout: expect.stringContaining('app/undone') });
  });

  it('`get --at` and `rollback` name --from for a time before a rescue', async () => {
    const site = await startWithKeys();
    const second = Math.ceil(Date.now() / 1000) * 1000;
    await until('a later second', () => Date.now() > second + 1000);
    await site.rescue(await site.copyData());
    const time = new Date(second).toISOString();
    for (const words of [
      ['get', 'app/1', `--at=${time}`],
      ['rollback', 'app/', `--to=${time}`],
      ['rollback', 'app/', '--to=3'],
    ])
      expect((await runCli([`--endpoints=${site.member.url}`, ...words])).stderr).toContain('--from');
  });

  it('a wipe is still noticed after a rescue', async () => {
    const site = await startWithKeys();
    await site.rescue(await site.copyData());
    await site.backUp();
    await site.loseData();
    await site.start();
    for (let i = 0; i < 10; i++) await site.client.put('heartbeat', '');
    await site.backUp();
    expect(await show(site)).toMatchObject({ code: 1, stderr: expect.stringContaining('started empty') });
  });

  it('`history --from` has the changes from before a rescue', async () => {
    const site = await startWithKeys();
    await site.client.delete('app/1');
    await site.backUp();
    await site.client.put('app/1', 'between');
    await site.rescue(await site.copyData());
    await site.client.put('app/1', 'later');
    await site.backUp();
    const { stdout, stderr } = await tsetcd('history', 'app/1', `--from=${site.backups}`);
    expect(stdout).toMatch(/put.* v\n.*delete.*\n.*between\n.*later\n$/i);
    expect(stderr).not.toContain('--backup');
  });

  it('a member that was killed before its first commit is rescued with its writes', async () => {
    const site = await startWithKeys(['--backend-batch-interval=1h']);
    await site.rescue(await site.copyData());
    expect((await site.client.get('app/4')).header.revision).toBe(1e9 + 6);
    expect(await site.client.list('app/')).toHaveLength(5);
  });
});
