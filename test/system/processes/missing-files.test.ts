// Tests what a member serves and reports once its files have been missing for ten seconds.
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import {
  httpGet,
  launcher,
  type MemberProcess,
  program,
  run,
  scratch,
  startSingleMember,
} from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

vi.setConfig({ testTimeout: 180_000 });

const cli = (member: MemberProcess, ...args: string[]) =>
  run(launcher, [program, `--endpoints=${member.url}`, ...args]);
const untilUnhealthy = (member: MemberProcess) =>
  until('the health check to fail', async () => !(await member.isHealthy()), 40_000, 250);

/** Renames the directory first, since a file that the member creates meanwhile would make the deletion fail. */
function deleteDataDir({ options: { dataDir } }) {
  renameSync(dataDir, `${dataDir}.deleted`);
  rmSync(`${dataDir}.deleted`, { recursive: true });
}

async function probe({ url }: MemberProcess): Promise<Record<string, number>> {
  const paths = ['/health', '/readyz', '/livez', '/health?serializable=true'];
  return Object.fromEntries(
    await Promise.all(paths.map(async (path) => [path, (await httpGet(url + path, 30_000)).status])),
  );
}
const aliveButNotReady = { '/health': 503, '/readyz': 503, '/livez': 200, '/health?serializable=true': 200 };

it.concurrent('an only voter without its files refuses writes, and serves all that can save its data', async () => {
  const member = await startSingleMember({ args: ['--snapshot-count=3', '--bcrypt-cost=4'] });
  const root = '--user=root:secret';
  for (const words of ['user add root:secret', 'user grant-role root root', 'auth enable'])
    expect(await cli(member, ...words.split(' '))).toMatchObject({ code: 0 });
  const login = () => connect({ endpoints: [member.endpoint], username: 'root', password: 'secret' });
  const early = login();
  const kept = await early.grantLease(300);
  const expiring = await early.grantLease(8);
  early.keepLease(expiring.ID, 8);
  await early.put('leased', 'x', { lease: expiring.ID });

  deleteDataDir(member);
  // These make a raft snapshot due.
  for (let i = 0; i < 5; i++) await early.put('key', 'last');
  await untilUnhealthy(member);

  expect(await probe(member)).toEqual(aliveButNotReady);
  const client = login();
  await expect(client.put('key', 'refused')).rejects.toThrow(/removed or replaced; save a snapshot/);
  await expect(client.grantLease(5)).rejects.toThrow(/removed or replaced/);
  expect(await client.getText('key')).toBe('last');
  expect(await client.keepLeaseOnce(kept.ID)).toMatchObject({ TTL: 300 });
  expect(await client.getText('leased')).toBe('x');
  early.close();
  const { dir } = scratch();
  expect(await cli(member, root, 'user', 'list')).toMatchObject({ code: 0, stdout: 'root\n' });
  expect(await cli(member, root, 'export')).toMatchObject({ code: 0, stdout: expect.stringContaining('last') });
  expect(await cli(member, root, 'snapshot', 'save', join(dir, 'saved.db'))).toMatchObject({ code: 0 });
  expect(await cli(member, root, 'backup', 'run', '--to', join(dir, 'backups'))).toMatchObject({ code: 0 });
  const doctor = await cli(member, root, 'doctor');
  expect(doctor.stdout).toContain('save a snapshot from it before any restart');
  expect(doctor.stdout).not.toContain('cluster replace');
  expect(doctor.code).not.toBe(0);
  await until('the lease to expire', async () => (await client.getText('leased')) === undefined, 30_000, 250);
  client.close();
  expect(member.log).toMatch(/"event":"dataFilesMissing".*save a snapshot from it before any restart/);
  expect(await member.stop()).toMatchObject({ signal: 'SIGTERM' });
  expect(member.log).toContain('closed etcd server');
});

it.concurrent('a leader without its files hands over, exits, and starts again with them', async () => {
  const cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'] });
  const victim = await cluster.leader();
  const [second] = cluster.members.filter((m) => m !== victim) as [MemberProcess];
  const { dataDir } = victim.options;

  renameSync(dataDir, `${dataDir}.moved`);
  expect(await victim.exit).toMatchObject({ code: 20 });
  expect(victim.log).toContain('"event":"dataFilesMissingExit"');
  await cluster.client(second).put('key', 'elsewhere');

  await victim.stop();
  renameSync(`${dataDir}.moved`, dataDir);
  await victim.start();
  expect(await cluster.client(victim).getText('key')).toBe('elsewhere');
  await cluster.remove();
});

it.concurrent('a member without its files counts towards no quorum, and resumes with them if it is needed', async () => {
  const cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd'] });
  const other = await cluster.leader();
  const [victim] = cluster.members.filter((m) => m !== other) as [MemberProcess];
  const { dataDir } = victim.options;
  await cluster.client(victim).put('key', 'before');

  renameSync(dataDir, `${dataDir}.moved`);
  await untilUnhealthy(victim);
  await until('the leader to step down', async () => (await cluster.client(other).status()).leader === 0n, 30_000, 250);

  expect(await probe(victim)).toEqual(aliveButNotReady);
  expect(await cli(victim, '--command-timeout=1s', 'put', 'key', 'refused')).toMatchObject({ code: 1 });
  expect(await cluster.client(victim).getText('key', { serializable: true })).toBe('before');
  expect(await cli(victim, 'snapshot', 'save', join(scratch().dir, 'saved.db'))).toMatchObject({ code: 0 });
  expect((await cli(other, 'doctor', '-w', 'json')).stdout).toContain('"files-missing"');

  renameSync(`${dataDir}.moved`, dataDir);
  await victim.ready();
  await cluster.converged();
  await cluster.remove();
});

it.concurrent('the shutdown exports a store whose whole directory was deleted', async () => {
  const member = await startSingleMember();
  const snapDir = join(member.options.dataDir, 'member/snap');
  await cli(member, 'put', 'key', 'last');
  deleteDataDir({ options: { dataDir: snapDir } });
  await member.stop();
  const status = await run(launcher, [program, 'util', 'snapshot', 'status', join(snapDir, 'db'), '-w', 'json']);
  expect(JSON.parse(status.stdout)).toMatchObject({ revision: 2 });
});

it.concurrent('members that have all lost their files accept a login, so that their data can be saved', async () => {
  const cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd'] });
  const [member] = cluster.members as [MemberProcess];
  for (const words of ['put key last', 'user add root:secret', 'user grant-role root root', 'auth enable'])
    expect(await cli(member, ...words.split(' '))).toMatchObject({ code: 0 });

  for (const m of cluster.members) deleteDataDir(m);
  const hasLeader = async () =>
    (await httpGet(`${member.url}/metrics`, 30_000)).body.includes('\netcd_server_has_leader 1');
  await until('the loss of the leader', async () => !(await hasLeader()), 60_000, 250);
  await until('the missing files', () => member.log.includes('dataFilesMissing'), 30_000, 250);

  const root = '--user=root:secret';
  expect(await cli(member, root, 'snapshot', 'save', join(scratch().dir, 'saved.db'))).toMatchObject({ code: 0 });
  expect(await cli(member, root, 'get', 'key', '--consistency=s')).toMatchObject({ code: 0, stdout: 'key\nlast\n' });
  expect(await cli(member, root, '--command-timeout=1s', 'put', 'key', 'refused')).toMatchObject({ code: 1 });
  expect((await cli(member, '--user=root:wrong', 'get', 'key', '--consistency=s')).stderr).toContain('invalid user ID');
  await cluster.remove();
});

it.concurrent('a second member and a tool with a relative path find a running member', async () => {
  const member = await startSingleMember();
  const { dataDir } = member.options;
  const status = [program, 'util', 'snapshot', 'status', 'db', '--timeout=200ms'];
  expect(await run(launcher, status, { cwd: join(dataDir, 'member/snap') })).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('failed to lock'),
  });
  rmSync(join(dataDir, 'member/lock'));
  await expect(startSingleMember({ dataDir })).rejects.toThrow(/data directory .* is in use by another process/);
  await member.remove();
});
