// Tests clusters in which some members restart with empty or restored data, while another member still has its old
// data.
import { rmSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { expect, it } from 'vitest';
import { ProcessCluster } from '../../support/cluster.ts';
import { httpGet, type MemberProcess, launcher, program, run } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';
import { exitsWith, parseFailure, jsonErrors } from '../../support/error-reason.ts';

let cluster: ProcessCluster | undefined;

async function keysOf(member: MemberProcess): Promise<string[]> {
  const found = await cluster?.client(member).get('', { prefix: true });
  return (found?.kvs ?? []).map((kv) => kv.key.toString());
}

it('a member with old data refuses to join a re-bootstrapped cluster, and can be rescued', async () => {
  cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'] });
  const [a, b, last] = [cluster.member(0), cluster.member(1), cluster.member(2)];
  await cluster.client(last).put('old', 'value');
  // Raise the term, so that raft would consider the old log more up to date than the new cluster's.
  for (const m of [a, b]) await cluster.moveLeader(m);
  for (const m of cluster.members) await m.stop('SIGKILL');
  for (const m of [a, b]) rmSync(m.options.dataDir, { recursive: true });
  for (const m of [a, b]) m.spawn();
  for (const m of [a, b]) await m.ready();
  await cluster.client(a).put('new', 'value');

  last.spawn();
  expect(await last.exit).toEqual({ code: 20, signal: null });
  expect(last.log).toContain('"reason":"clusterBootstrappedAgain"');
  expect(last.log).toContain(`tsetcd cluster rescue ${last.options.dataDir}`);
  const rescue = () =>
    run(launcher, [
      program,
      'cluster',
      'rescue',
      last.options.dataDir,
      '--yes',
      `--endpoints=${a.endpoint}`,
      jsonErrors,
    ]);
  expect(parseFailure(await rescue())).toEqual(exitsWith(1, 'clusterBootstrappedAgain', last.options.dataDir));

  // Restart all members together. With no leader, raft alone would let the old member's log win the election.
  for (const m of [a, b]) await m.stop();
  for (const m of [last, a, b]) m.spawn();
  expect(await last.exit).toEqual({ code: 20, signal: null });
  expect(await keysOf(a)).toEqual(['new']);

  for (const m of [a, b]) await m.stop();
  expect((await rescue()).code).toBe(0);
  await last.start();
  expect(await keysOf(last)).toEqual(['old']);
}, 300_000);

it('restored members refuse the log of a running old member, whatever --initial-cluster-state is', async () => {
  cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'] });
  const [a, b, last] = [cluster.member(0), cluster.member(1), cluster.member(2)];
  const tool = (...args: string[]) => run(launcher, [program, ...args]);
  const snapshot = `${a.options.dataDir}.snapshot`;
  expect((await tool('snapshot', 'save', snapshot, `--endpoints=${a.endpoint}`)).code).toBe(0);
  await cluster.client(a).put('old', 'value');
  for (const m of [a, b]) await m.stop('SIGKILL');
  for (const { options } of [a, b]) {
    const { name = '', dataDir, initialCluster = '', peerPort } = options;
    rmSync(dataDir, { recursive: true });
    const own = [
      `--name=${name}`,
      `--data-dir=${dataDir}`,
      `--initial-advertise-peer-urls=http://127.0.0.1:${peerPort}`,
    ];
    expect((await tool('snapshot', 'restore', snapshot, ...own, `--initial-cluster=${initialCluster}`)).code).toBe(0);
  }
  for (const m of [a, b]) m.spawn({ ETCD_INITIAL_CLUSTER_STATE: 'existing' });
  for (const m of [a, b]) expect(await m.exit).toEqual({ code: 20, signal: null });
  const { kvs } = await cluster.client(last).get('', { prefix: true, serializable: true });
  expect(kvs.map((kv) => kv.key.toString())).toEqual(['old']);
}, 300_000);

it('the vote of an etcd member that lost its data is ignored, so acknowledged writes survive', async () => {
  cluster = await ProcessCluster.start({ kinds: ['etcd', 'tsetcd', 'tsetcd'] });
  const [emptied, behind, late] = [cluster.member(0), cluster.member(1), cluster.member(2)];
  await cluster.moveLeader(late);
  // Write several times, because a member persists an entry's commit index only with later writes.
  for (const key of ['old', 'later', 'last']) await cluster.client(behind).put(key, 'value');
  await behind.stop('SIGKILL');
  await cluster.client(late).put('new', 'value');
  for (const m of [emptied, late]) await m.stop('SIGKILL');
  rmSync(emptied.options.dataDir, { recursive: true });
  for (const m of [emptied, behind]) m.spawn();
  await until('the vote to be ignored', () => behind.log.includes('"rule":"emptied-voter"'));
  late.spawn();
  for (const m of cluster.members) await m.ready();
  for (const m of cluster.members) expect(await keysOf(m)).toContain('new');
}, 300_000);

it('--force-new-cluster is not blocked by an empty peer that keeps restarting', async () => {
  cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'] });
  const [survivor, emptied, gone] = [cluster.member(0), cluster.member(1), cluster.member(2)];
  // Write several keys. --force-new-cluster keeps only entries that the WAL marks as committed, and a put's commit
  // index is saved only with later writes.
  for (const key of ['old', 'later', 'last']) await cluster.client(survivor).put(key, 'value');
  for (const m of cluster.members) await m.stop('SIGKILL');
  rmSync(emptied.options.dataDir, { recursive: true });
  // A peer that never responds keeps the empty member in start-up, waiting for the member list.
  const held = new Set<Socket>();
  const mute = createServer((socket) => void held.add(socket.on('error', () => undefined))).listen(
    gone.options.peerPort,
    '127.0.0.1',
  );
  try {
    emptied.spawn({ ETCD_INITIAL_CLUSTER_STATE: 'existing' });
    const url = `http://127.0.0.1:${emptied.options.peerPort}/members`;
    await until('the member to start', async () => (await httpGet(url).catch(() => undefined))?.status === 503);
    survivor.spawn({ ETCD_FORCE_NEW_CLUSTER: 'true' });
    await survivor.ready();
    expect(await keysOf(survivor)).toContain('old');
  } finally {
    mute.close();
    for (const socket of held) socket.destroy();
  }
}, 300_000);
