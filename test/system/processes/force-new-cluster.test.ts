// Tests --force-new-cluster on one member while the other members keep running or return later.
import { mkdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { rpc } from '../../../src/client/index.ts';
import { type ServerKind, ProcessCluster } from '../../support/cluster.ts';
import { command, type MemberProcess, referenceProgram, run } from '../../support/member.ts';
import { sleep, until } from '../../support/wait.mjs';
import { exitsWith, parseFailure, jsonErrors } from '../../support/error-reason.ts';

let cluster: ProcessCluster;
afterEach(() => cluster.remove());

const ended = 'data-dir used by this member must be removed';
/**
 * A member logs this event instead of the `ended` message if another member's --force-new-cluster removed it. Its data
 * directory must then be kept, since it may hold the only copy of some writes.
 */
const endedByForce = '"event":"removedByForcedCluster"';

/** Starts three members on a network that can be partitioned, writes a key, and makes the first member the leader. */
async function apart(last: ServerKind = 'tsetcd'): Promise<readonly [MemberProcess, MemberProcess, MemberProcess]> {
  cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', last], network: true });
  const [a, b, c] = [cluster.member(0), cluster.member(1), cluster.member(2)];
  await cluster.client(a).put('old', 'value');
  await cluster.moveLeader(a);
  return [a, b, c];
}

const cutOff = (): void => ['m0', 'm1'].forEach((name) => cluster.net?.sever('m2', name));

/** Restarts a member with --force-new-cluster while it cannot reach its peers. */
async function force(member: MemberProcess): Promise<void> {
  await member.stop('SIGKILL');
  for (const name of ['m0', 'm1']) await cluster.net?.closePort(name);
  member.spawn({ ETCD_FORCE_NEW_CLUSTER: 'true' });
  await member.ready();
  for (const name of ['m0', 'm1']) await cluster.net?.reopen(name);
}

const serves = (m: MemberProcess): Promise<boolean> =>
  cluster
    .client(m)
    .get('old')
    .then(
      ({ kvs }) => kvs.length === 1,
      () => false,
    );

/** Waits until these members have a leader again, and have recorded that in their `gone-on-without` files. */
async function goOn(members: readonly MemberProcess[]): Promise<void> {
  await until('the others to go on', () => serves(members[0] as MemberProcess));
  const noted = members.map((m) => join(m.options.dataDir, 'member/gone-on-without'));
  await until('the notes', () => noted.every((file) => /^[0-9a-f]+ \d+$/m.test(readFileSync(file, 'utf8'))));
}

async function restart(members: readonly MemberProcess[], signal?: 'SIGKILL'): Promise<void> {
  await Promise.all(members.map((m) => m.stop(signal)));
  for (const m of members) m.spawn();
  for (const m of members) await m.ready();
}

/**
 * Waits until each of these members has been told that it was removed, by the member started with --force-new-cluster.
 */
async function toldWrong(members: readonly MemberProcess[]): Promise<void> {
  const told = '"event":"removalNoticeIgnored"';
  await until(
    'the members to be told',
    () => members.every((m) => [told, ended, endedByForce].some((text) => m.log.includes(text))),
    60_000,
  );
  for (const m of members) for (const text of [ended, endedByForce]) expect(m.log).not.toContain(text);
  expect(await Promise.all(members.map(serves))).toEqual(members.map(() => true));
}

for (const kind of ['tsetcd', 'etcd'] as const)
  it.skipIf(kind === 'etcd' && referenceProgram('etcd') === undefined)(
    `a majority survives another member's --force-new-cluster if it restarts without writes (forced: ${kind})`,
    async () => {
      const [a, b, c] = await apart(kind);
      cutOff();
      await force(c);
      await goOn([a, b]);
      await restart([a, b]);
      cluster.net?.heal();
      await toldWrong([a, b]);
    },
    300_000,
  );

it("a majority survives another member's --force-new-cluster right after bootstrap", async () => {
  const [a, b, c] = await apart();
  cutOff();
  await force(c);
  await until('the others to go on', () => serves(a));
  cluster.net?.heal();
  await toldWrong([a, b]);
  // Both clusters keep running, so `doctor` must report the split to the operator.
  const [file = '', ...words] = command;
  const diagnose = async () => {
    const { code, stdout } = await run(file, [...words, 'doctor', '-w', 'json', `--endpoints=${a.endpoint}`]);
    return [code, JSON.parse(stdout)];
  };
  const id = (await cluster.id(c)).toString(16);
  // On a busy machine, a probe may time out, or meet an election.
  await expect.poll(diagnose).toMatchObject([
    2,
    {
      spare: 0,
      findings: expect.arrayContaining([expect.objectContaining({ id: 'two-clusters', member: id })]) as unknown,
    },
  ]);
}, 300_000);

it("a majority survives another member's --force-new-cluster right after its own restart", async () => {
  const [a, b, c] = await apart();
  cutOff();
  await Promise.all([a, b, c].map((m) => m.stop('SIGKILL')));
  for (const m of [a, b]) m.spawn();
  for (const m of [a, b]) await m.ready();
  for (const name of ['m0', 'm1']) cluster.net?.refuse(name);
  // Wait up to one second for each of three things: the members recording their leader, the rounding of the forced
  // start's timestamp, and the margin with which `wasForcedWhileLed` compares the two times.
  await sleep(3000);
  c.spawn({ ETCD_FORCE_NEW_CLUSTER: 'true' });
  await c.ready();
  for (const name of ['m0', 'm1']) await cluster.net?.reopen(name);
  cluster.net?.heal();
  await toldWrong([a, b]);
}, 300_000);

it("a majority survives another member's --force-new-cluster if it has later writes but no marker file", async () => {
  const [a, b, c] = await apart();
  for (const m of [a, b]) {
    const note = join(m.options.dataDir, 'member/gone-on-without');
    rmSync(note, { force: true });
    mkdirSync(note);
  }
  cutOff();
  await force(c);
  const forced = Date.now();
  // The write must follow the forced start by more than the tolerated clock skew.
  await until(
    'a write that is certainly later',
    async () => {
      await cluster
        .client(a)
        .put('new', 'value')
        .catch(() => undefined);
      return Date.now() - forced > 12_000;
    },
    30_000,
    200,
  );
  await Promise.all([a, b].map((m) => m.stop()));
  for (const m of [a, b]) rmSync(join(m.options.dataDir, 'member/gone-on-without'), { recursive: true });
  cluster.net?.heal();
  for (const m of [a, b]) m.spawn();
  for (const m of [a, b]) await m.ready();
  await toldWrong([a, b]);
}, 300_000);

it('old members that return after --force-new-cluster exit instead of re-forming the cluster', async () => {
  const [a, b, c] = await apart();
  await Promise.all([a, b, c].map((m) => m.stop('SIGKILL')));
  await force(c);
  for (const m of [a, b]) m.spawn();
  for (const m of [a, b]) expect(await m.exit).toEqual({ code: 0, signal: null });
  for (const m of [a, b]) expect([m.log.includes(ended), m.log.includes(endedByForce)]).toEqual([false, true]);
}, 300_000);

it('members that were told of their removal stay out after a restart, unless the rescue is undone', async () => {
  const [a, b, c] = await apart();
  await Promise.all([a, b, c].map((m) => m.stop('SIGKILL')));
  const [file = '', ...words] = command;
  const { dataDir } = c.options;
  await run(file, [...words, 'cluster', 'rescue', dataDir, '--yes', '--end-other-members']);
  c.spawn();
  await c.ready();
  cluster.net?.heal();
  for (const m of [a, b]) m.spawn();
  await Promise.all([a.exit, b.exit]);
  await c.stop();
  // Move one member's removal marker to the path that earlier builds used, which must still be honoured.
  renameSync(`${b.options.dataDir}/member/wal/removed`, `${b.options.dataDir}/member/removed`);
  for (const m of [a, b]) m.spawn();
  for (const m of [a, b]) expect(await m.exit).toEqual({ code: 0, signal: null });
  expect(a.log).toContain('"event":"removedEarlier"');

  rmSync(dataDir, { recursive: true });
  renameSync(`${dataDir}.before-rescue`, dataDir);
  c.spawn();
  await until('the former member to answer its peers', async () => {
    return (await fetch(`http://127.0.0.1:${c.options.peerPort}/members`).catch(() => undefined))?.ok === true;
  });
  for (const m of [a, b]) m.spawn();
  for (const m of [a, b, c]) await m.ready();
}, 300_000);

it('a removed member starts once its wal and snap directories are replaced by restored ones', async () => {
  const [a, b, c] = await apart();
  await Promise.all([a, b, c].map((m) => m.stop('SIGKILL')));
  const [file = '', ...words] = command;
  await run(file, [...words, 'cluster', 'rescue', c.options.dataDir, '--yes', '--end-other-members']);
  c.spawn();
  await c.ready();
  cluster.net?.heal();
  a.spawn();
  await a.exit;
  const { dataDir, name, peerPort } = a.options;
  const endpoint = `http://127.0.0.1:${c.options.clientPort}`;
  await run(file, [...words, 'snapshot', 'save', `${dataDir}.db`, '--endpoints', endpoint]);
  await c.stop();

  const url = `http://127.0.0.1:${peerPort}`;
  const flags = [`--name=${name}`, `--initial-cluster=${name}=${url}`, `--initial-advertise-peer-urls=${url}`];
  await run(file, [...words, 'snapshot', 'restore', `${dataDir}.db`, `--data-dir=${dataDir}.restored`, ...flags]);
  for (const dir of ['wal', 'snap']) {
    rmSync(`${dataDir}/member/${dir}`, { recursive: true });
    renameSync(`${dataDir}.restored/member/${dir}`, `${dataDir}/member/${dir}`);
  }
  a.spawn();
  await a.ready();
}, 300_000);

it('an unused rescued member refuses to start once its peers are back, but rejoins from its copy', async () => {
  const [a, b, c] = await apart();
  // The second rescue finds the peers by the client URLs in this store. A kill could come before they are saved.
  await until('the member to catch up', () => serves(c));
  await c.stop();
  await Promise.all([a, b].map((m) => m.stop('SIGKILL')));
  const [file = '', ...words] = command;
  const { dataDir } = c.options;
  const rescued = await run(file, [...words, 'cluster', 'rescue', dataDir, '--yes', '--end-other-members']);
  expect(rescued).toMatchObject({ code: 0, stderr: '' });
  // After this start, only the WAL still lists the former peers. Frequent snapshots must not erase that information.
  c.spawn({ ETCD_SNAPSHOT_COUNT: '1' });
  await c.ready();
  await c.stop();
  for (const m of [a, b]) m.spawn();
  for (const m of [a, b]) await m.ready();
  await cluster.client(a).put('new', 'value');
  c.spawn();
  expect(await c.exit).toMatchObject({ code: 1 });
  const again = await run(file, [...words, 'cluster', 'rescue', dataDir, '--yes', '--end-other-members', jsonErrors]);
  // Both errors mean that the other members have a leader. Which error is reported depends on whose raft log is longer
  // by now.
  expect(parseFailure(again)).toBeOneOf([
    exitsWith(1, 'survivorLeftCluster'),
    exitsWith(1, 'clusterBootstrappedAgain'),
  ]);
  expect(c.log).toContain(` ${dataDir}.before-rescue,`);
  // The refusal must persist, even if a supervisor restarts the member while its peers are unreachable.
  for (const name of ['m0', 'm1']) await cluster.net?.closePort(name);
  c.spawn();
  expect(await c.exit).toMatchObject({ code: 1 });
  for (const name of ['m0', 'm1']) await cluster.net?.reopen(name);
  rmSync(dataDir, { recursive: true });
  renameSync(`${dataDir}.before-rescue`, dataDir);
  c.spawn();
  await c.ready();
  expect(await Promise.all([a, b, c].map((m) => cluster.client(m).getText('new')))).toEqual([
    'value',
    'value',
    'value',
  ]);
}, 300_000);

it('a rescued directory is refused after its member rejoined the old cluster, even if that is down', async () => {
  const [a, b, c] = await apart();
  await Promise.all([a, b, c].map((m) => m.stop('SIGKILL')));
  const [file = '', ...words] = command;
  const { dataDir } = c.options;
  const copy = `${dataDir}.before-rescue`;
  expect(await run(file, [...words, 'cluster', 'rescue', dataDir, '--yes', '--end-other-members'])).toMatchObject({
    code: 0,
  });
  renameSync(dataDir, `${dataDir}.rescued`);
  renameSync(copy, dataDir);
  for (const m of [a, b, c]) m.spawn();
  for (const m of [a, b, c]) await m.ready();
  await cluster.client(c).put('new', 'value');
  await Promise.all([a, b, c].map((m) => m.stop('SIGKILL')));
  renameSync(dataDir, copy);
  renameSync(`${dataDir}.rescued`, dataDir);
  c.spawn();
  expect(await c.exit).toMatchObject({ code: 1 });
  expect(c.log).toContain(`--data-dir ${copy}.`);
  expect(c.log).toContain('"reason":"rescueOutdated"');
}, 300_000);

it('a member that was removed while down exits with status 0 when restarted', async () => {
  const [a, b, c] = await apart();
  const id = await cluster.id(b);
  await b.stop();
  await cluster.client(a).call(rpc.Cluster.memberRemove, { ID: id });
  b.spawn();
  expect(await b.exit).toEqual({ code: 0, signal: null });
  expect([b.log.includes(ended), await serves(c)]).toEqual([true, true]);
  // The log adds a caveat, because the peers cannot rule out that the removal came from --force-new-cluster on a member
  // that has since been replaced.
  expect(b.log).toMatch(/"unless":"the cluster was rescued/);
}, 300_000);
