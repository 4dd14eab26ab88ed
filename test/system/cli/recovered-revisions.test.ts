// Tests that revisions continue after `backup restore` and `cluster rescue`: a lock's token never goes back, and a
// watcher with etcd's Go client misses no write silently.
import { spawn } from 'node:child_process';
import { renameSync } from 'node:fs';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ProcessCluster } from '../../support/cluster.ts';
import { launcher, MemberProcess, program, referenceProgram, run, scratch } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

const etcdctl = referenceProgram('etcdctl');

async function tsetcd(...words: string[]): Promise<{ stdout: string; stderr: string }> {
  const result = await run(launcher, [program, ...words]);
  expect(result, result.stderr).toMatchObject({ code: 0 });
  return result;
}

const takeLockToken = async ({ url }: MemberProcess): Promise<number> =>
  Number((await tsetcd(`--endpoints=${url}`, 'lock', 'job', '--', 'printenv', 'ETCD_LOCK_REV')).stdout);

/** Starts `etcdctl watch key`, and returns a function that reads its output. */
function watchWithGo({ members }: ProcessCluster): () => string {
  const child = spawn(etcdctl ?? '', [`--endpoints=${members.map((m) => m.url).join()}`, 'watch', 'key', '--rev=1']);
  onTestFinished(() => void child.kill());
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (output += data));
  return () => output;
}

const peerUrl = ({ options }: MemberProcess): string => `http://127.0.0.1:${options.peerPort}`;
const moveAside = ({ options: { dataDir } }: MemberProcess): void => renameSync(dataDir, `${dataDir}.before`);

/** docs/runbooks/restore-to-a-time.md */
async function restore({ members }: ProcessCluster, backups: string): Promise<void> {
  members.forEach(moveAside);
  const [first] = members as [MemberProcess];
  const { name, dataDir, initialCluster } = first.options;
  const { stderr } = await tsetcd(
    ...['backup', 'restore', `--from=${backups}`, `--name=${name}`, `--data-dir=${dataDir}`],
    ...[`--initial-cluster=${initialCluster}`, `--initial-advertise-peer-urls=${peerUrl(first)}`],
  );
  for (const command of stderr.match(/(?<=^ +tsetcd ).*/gm) ?? []) await tsetcd(...command.split(' '));
  await Promise.all(members.map((m) => m.start()));
}

/** docs/runbooks/quorum-loss.md */
async function rescue({ members }: ProcessCluster, _backups: string, watched: () => string): Promise<void> {
  const [survivor, ...lost] = members as [MemberProcess, ...MemberProcess[]];
  // A repeated command raises the revision only once.
  for (let i = 0; i < 2; i++)
    await tsetcd('cluster', 'rescue', survivor.options.dataDir, '--end-other-members', '--yes');
  await survivor.start();
  // The second member's addition leaves no leader until it starts, which would cancel the watch for another reason.
  await until('the watcher to learn of the compaction', () => watched().includes('compacted'), 60_000);
  for (const [i, old] of lost.entries()) {
    moveAside(old);
    const add = [`--endpoints=${survivor.url}`, 'member', 'add', `${old.options.name}`, `--peer-urls=${peerUrl(old)}`];
    await until('the member to be added', async () => (await run(launcher, [program, ...add])).code === 0, 30_000, 250);
    const initialCluster = members
      .slice(0, i + 2)
      .map((m) => `${m.options.name}=${peerUrl(m)}`)
      .join();
    // The second one runs etcd, which skips the entry that raises the revision.
    const kind = i === 0 ? 'tsetcd' : 'etcd';
    members[i + 1] = new MemberProcess({
      ...old.options,
      kind,
      initialCluster,
      args: ['--initial-cluster-state=existing'],
    });
    await members[i + 1]?.start();
  }
}

describe.runIf(etcdctl !== undefined)('revisions continue', { timeout: 180_000 }, () => {
  it.each([
    ['backup restore', restore],
    ['cluster rescue', rescue],
  ])('after `%s` has discarded writes', async (_, recover) => {
    const cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'] });
    onTestFinished(cluster.remove);
    const [a, b, c] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
    const backups = scratch().dir;
    await cluster.moveLeader(b);
    await cluster.client(a).put('key', 'kept');
    // etcdctl exits if its watch reaches a member that knows no leader.
    await Promise.all([b, c].map((member) => cluster.client(member).get('key')));
    const watched = watchWithGo(cluster);
    await until('the watcher to see the first write', () => watched().includes('kept'), 30_000);
    await tsetcd(`--endpoints=${a.url}`, 'backup', 'run', `--to=${backups}`);
    await a.stop();
    for (let i = 0; i < 10; i++) await cluster.client(b).put('key', `lost${i}`);
    const token = await takeLockToken(b);
    await until('the watcher to see the last write', () => watched().includes('lost9'), 30_000);
    await Promise.all([b.stop('SIGKILL'), c.stop('SIGKILL')]);

    await recover(cluster, backups, watched);

    const client = cluster.client(cluster.member(1));
    expect(await client.getText('key')).toBe('kept');
    expect(await takeLockToken(a)).toBeGreaterThan(token);
    await client.put('key', 'later');
    await until('the write, or a cancelled watch', () => /later|compacted/.test(watched()), 60_000);
    expect(Math.floor((await cluster.converged()) / 1e9)).toBe(1);
  });
});
