// Tests the raise of the revision at `make-mirror --promote`: beside long-running programs, with members that miss it,
// and with members that run etcd. TSETCD_SEED selects the first sequence of fail-overs.
// @module-tag long
import { rmSync, renameSync } from 'node:fs';
import { describe, expect, it, onTestFinished } from 'vitest';
import { rpc } from '../../../src/client/index.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import { command, freePorts, referenceProgram, run, startSingleMember } from '../../support/member.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { Workspace } from '../../support/sidecar/workspace.ts';
import { until } from '../../support/wait.mjs';

const firstSeed = Number(process.env['TSETCD_SEED'] ?? 1);
const seeds = Array.from({ length: process.env['TSETCD_FULL'] === '1' ? 20 : 1 }, (_, i) => firstSeed + i);
const quick = ['--unsafe-no-fsync', '--strict-reconfig-check=false'];

const tsetcd = (line, options = {}) => run(command[0], [...command.slice(1), ...line.split(' ')], options);
async function ok(line, options) {
  const result = await tsetcd(line, options);
  expect(result, `${line}: ${result.stderr}`).toMatchObject({ code: 0 });
  return result.stdout.trim();
}
const listEndpoints = (members) => members.map(({ endpoint }) => endpoint).join();
const takeToken = async (flags) => Number(await ok(`lock app/job ${flags} -- printenv ETCD_LOCK_REV`));

async function startCluster(kinds, commands) {
  const cluster = await ProcessCluster.start({ kinds, commands, args: quick });
  onTestFinished(cluster.remove);
  return cluster;
}

/** Copies `app/` once, from a source that is then at a higher revision than the standby. */
async function mirrorOnce(source, destination) {
  for (let i = 0; i < 3; i++) await ok(`put app/a ${i} --endpoints=${source}`);
  const mirror = new Workspace(source).tsetcd(`make-mirror --sync --force --prefix=app/ ${destination}`);
  await mirror.waitForOutput('in sync');
  await mirror.stop();
}

it('a lock, a watch, a backup and an onward mirror run through a promotion, with TLS and users', async () => {
  const work = new Workspace('');
  const inWork = { cwd: work.dir };
  await ok('cert init --dir=pki', inWork);
  await ok('cert issue standby --for=server --host=127.0.0.1 --dir=pki', inWork);
  const [plain, secure] = await freePorts(2);
  const url = `https://127.0.0.1:${secure}`;
  const [source, onward] = await Promise.all(['a', 'c'].map((name) => startSingleMember({ name, args: quick })));
  const tls = [`--cert-file=${work.path('pki/standby.crt')}`, `--key-file=${work.path('pki/standby.key')}`];
  const listen = `--listen-client-urls=http://127.0.0.1:${plain},${url}`;
  const standby = await startSingleMember({ clientPort: plain, args: [...quick, ...tls, listen, '--bcrypt-cost=4'] });
  await mirrorOnce(source.endpoint, standby.endpoint);
  for (const line of [
    'user add root:pw',
    'user add mirror:pw',
    'user add app:pw',
    'role add mirror',
    'role grant-permission mirror readwrite app/ --prefix',
    'role grant-permission mirror readwrite tsetcd-mirror/ --prefix',
    'user grant-role mirror mirror',
    'auth enable',
  ])
    await ok(`${line} --endpoints=${standby.endpoint}`);
  const root = `--endpoints=${url} --cacert=${work.path('pki/ca.crt')} --user=root:pw`;
  delete work.env['ETCDCTL_ENDPOINTS'];
  const jobs = [
    work.tsetcd(`lock held ${root}`),
    work.tsetcd(`watch app/ --prefix --rev=1 --columns=value ${root}`),
    work.tsetcd(`backup run --continuous --to=backups ${root}`),
    work.tsetcd(`make-mirror --sync --prefix=app/ ${onward.endpoint} ${root}`),
  ];
  const [lock, watch, backup, mirror] = jobs;
  await lock.waitForOutput('held/');
  await backup.waitForOutput('following every change');
  await mirror.waitForOutput('in sync');
  const before = JSON.parse(await ok(`put app/a before -w json ${root}`)).header.revision;
  const show = (revision) => tsetcd(`backup show app/a* --from=backups --revision=${revision}`, inWork);
  await until('a change segment', async () => (await show(before)).stdout === 'app/a\nbefore\n');
  const token = await takeToken(`--endpoints=${source.endpoint}`);

  const promote = `make-mirror --promote ${url} --dest-cacert=${work.path('pki/ca.crt')}`;
  expect((await tsetcd(`${promote} --force --dest-user=app:pw`)).code).toBe(1);
  expect(await tsetcd(`${promote} --dest-user=mirror:pw`)).toMatchObject({
    code: 0,
    stderr: expect.not.stringContaining('token'),
  });
  const raised = await takeToken(root);
  expect(raised).toBeGreaterThan(token + 2 ** 32);
  await ok(`${promote} --dest-user=mirror:pw`);
  expect(await takeToken(root)).toBeLessThan(raised + 10);
  const after = JSON.parse(await ok(`put app/a after -w json ${root}`)).header.revision;

  await watch.waitForOutput('PUT\tbefore\nPUT\t');
  await watch.waitForOutput('after');
  await ok(`wait app/a --value=after --for=30s --endpoints=${onward.endpoint}`);
  expect(await ok(`watch app/a --rev=${before} --count=2 --columns=value ${root}`)).toBe('PUT\tbefore\nPUT\tafter');
  expect(await ok(`history app/a ${root}`)).toMatch(/before\n.*after$/);
  expect(await ok(`get app/a --rev=${before} --raw ${root}`)).toBe('before');
  await until('the backup', async () => (await show(after)).stdout === 'app/a\nafter\n');
  expect(await show(before)).toMatchObject({ code: 0, stdout: 'app/a\nbefore\n' });
  // A change from before the promotion keeps its time, which only the segments have.
  const changes = (await ok('history app/a --from=backups -w json', inWork))
    .split('\n')
    .map((line) => JSON.parse(line));
  expect(changes.find(({ kv }) => kv.mod_revision === before)).toHaveProperty('time');
  for (const revision of [before, after])
    await ok(`backup restore --from=backups --revision=${revision} --data-dir=at-${revision}`, inWork);
  expect(jobs.map(({ child }) => child.exitCode)).toEqual([null, null, null, null]);
}, 180_000);

it.for(seeds)('tokens increase and members agree through fail-overs (seed %i)', { timeout: 400_000 }, async (seed) => {
  const random = new SeededRandom(seed);
  const standby = await startCluster(['tsetcd', 'tsetcd', 'tsetcd']);
  const single = await startCluster(['tsetcd']);
  const other = single.member(0).endpoint;
  const accidents = ['down', 'paused', 'killed'];
  let token = 0;
  async function checkStep(endpoints) {
    const next = await takeToken(`--endpoints=${endpoints}`);
    expect(next).toBeGreaterThan(token);
    token = next;
    await standby.converged();
  }
  while (accidents.length > 0) {
    const [accident] = accidents.splice(random.u32() % accidents.length, 1);
    const all = listEndpoints(standby.members);
    await mirrorOnce(other, all);
    await checkStep(other);
    const victim = standby.member(random.u32() % 3);
    console.log(accident, victim.options.name);
    if (accident === 'down') await victim.stop('SIGKILL');
    if (accident === 'paused') process.kill(victim.pid, 'SIGSTOP');
    const others = listEndpoints(standby.members.filter((member) => member !== victim));
    if (accident !== 'killed') await ok(`endpoint health --wait=30s --endpoints=${others}`);
    const promotion = ok(`make-mirror --promote ${accident === 'killed' ? `${others} --command-timeout=30s` : all}`);
    if (accident === 'killed') {
      const raises = () => victim.log.split('revisionRaised').length;
      const known = raises();
      await until('the raise', () => raises() > known);
      await victim.stop('SIGKILL');
    }
    await promotion;
    if (accident === 'paused') process.kill(victim.pid, 'SIGCONT');
    else await victim.start();
    await checkStep(all);
    await ok(`make-mirror --demote ${other}`);
    await mirrorOnce(all, other);
    await ok(`make-mirror --promote ${other}`);
    await ok(`make-mirror --demote ${all}`);
    await checkStep(other);
  }
  const client = standby.client(standby.member(0));
  for (const kind of referenceProgram('etcd') === undefined ? ['tsetcd'] : ['etcd', 'tsetcd']) {
    const joiner = await standby.addMember(`joined-${kind}`, kind, (peerUrl) =>
      client.call(rpc.Cluster.memberAdd, { peerURLs: [peerUrl] }),
    );
    // A new member refuses to start if the peer that it asks does not list it yet.
    await standby.converged();
    await joiner.start();
    await standby.converged();
  }
  await client.compact(await standby.converged(), { physical: true });
  await standby.converged();
});

describe.each(['etcd', 'etcd-3.6'])('a member that runs %s', { timeout: 180_000 }, (name) => {
  const etcd = referenceProgram(name);
  it.skipIf(etcd === undefined)('prevents the raise while it runs, and stops if it has missed it', async () => {
    const source = await startSingleMember({ args: quick });
    const standby = await startCluster(['tsetcd', 'tsetcd', 'etcd'], { 2: [etcd] });
    const [first, second, late] = standby.members;
    await mirrorOnce(source.endpoint, first.endpoint);
    const revision = await standby.converged();
    for (const { endpoint } of [first, late]) {
      const line = `tsetcd make-mirror --promote ${endpoint} --keep-revision`;
      expect(await ok(`make-mirror --promote ${endpoint} --dry-run`)).toContain(line);
      const refusal = await tsetcd(`make-mirror --promote ${endpoint}`);
      expect(refusal).toMatchObject({ code: 1, stderr: expect.stringContaining(line) });
    }
    expect(await standby.converged()).toBe(revision + 1);
    expect((await tsetcd(`make-mirror --promote ${late.endpoint} --keep-revision`)).stderr).toContain('can go back');
    await ok(`make-mirror --demote ${late.endpoint}`);

    await late.stop('SIGKILL');
    await ok(`endpoint health --wait=30s --endpoints=${listEndpoints([first, second])}`);
    await ok(`make-mirror --promote ${listEndpoints([first, second])}`);
    for (const _ of ['first start', 'second start']) {
      late.spawn();
      await until('etcd to stop or serve', async () => late.child.exitCode !== null || (await late.isHealthy()));
      if (late.child.exitCode === null) await standby.converged();
      else expect(late.log).toContain('failed to unmarshal member');
      await late.stop('SIGKILL');
    }
    const { dataDir } = late.options;
    await ok(`util migrate-from-etcd --data-dir=${dataDir} --to=${dataDir}.new`);
    rmSync(dataDir, { recursive: true });
    renameSync(`${dataDir}.new`, dataDir);
    Object.assign(late.options, { kind: 'tsetcd', command: undefined });
    await late.start();
    expect(await standby.converged()).toBeGreaterThan(2 ** 32);
    // The member ran etcd while the others published their directories.
    const listIds = async () =>
      (await (await fetch(`http://127.0.0.1:${late.options.peerPort}/members`)).text()).match(/directoryID/g);
    await until("every directory's ID", async () => (await listIds())?.length === 3);
  });
});
