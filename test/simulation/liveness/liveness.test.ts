// Tests availability during lasting faults. For long runs of the first two tests: `npm run sim -- --liveness` or
// `--all-slow`.
import { expect, it, onTestFinished } from 'vitest';
import { KV } from '../../../src/api/gen/methods.ts';
import { bytes, Caller } from '../clients.ts';
import { Cluster } from '../cluster.ts';
import type { Machine } from '../machine.ts';
import { serves } from '../scenario.ts';
import { World } from '../world.ts';
import { healthyKnobs, runLiveness } from './run.ts';

const seeds = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1);

it.each(seeds(26))('a healthy majority serves within 5 s of a permanent fault (seed %i)', async (seed) => {
  expect(await runLiveness('minority', seed)).toBeUndefined();
});

it.each(seeds(9))('a cluster keeps its leader and leases when everything is slow (seed %i)', async (seed) => {
  expect(await runLiveness('all-slow', seed)).toBeUndefined();
});

async function startCluster() {
  const world = new World(1);
  const cluster = new Cluster(world, healthyKnobs(3), undefined);
  cluster.begin();
  onTestFinished(() => cluster.end());
  cluster.bootstrap(3);
  await world.runTo(60_000, () => cluster.machines.every(serves));
  const leader = cluster.leader() as Machine;
  const caller = new Caller(cluster, 0);
  let puts = 0;
  const put = (size = 0): void =>
    caller.call(leader, KV.put, { key: bytes('k00'), value: bytes(String(puts++).padEnd(size)) }, () => {});
  const run = async (ms: number): Promise<void> => {
    await world.runTo(world.now + ms);
    expect(world.failure).toBeUndefined();
  };
  await run(1000);
  const [follower, other] = cluster.machines.filter((m) => m !== leader) as [Machine, Machine];
  return { cluster, leader, follower, other, put, run };
}
const serverOf = (machine: Machine) => machine.process!.server!;

it.each([1100, 2500])('a cluster elects a new leader when every sync takes %i ms', async (latencyMinMs) => {
  const { cluster, leader, run } = await startCluster();
  for (const { disk } of cluster.machines) disk.faults.latencyMinMs = latencyMinMs;
  leader.die('process');
  await run(2500 + 2 * latencyMinMs);
  expect(cluster.leader()).toBeDefined();
});

it("a cluster moves leadership within 1.5 s when only the leader's disk hangs", async () => {
  const { cluster, leader, follower, other, put, run } = await startCluster();
  leader.disk.faults.latencyMinMs = 1e9;
  put();
  await run(1500);
  expect([follower.name, other.name]).toContain(cluster.leader()?.name);
});

it('a cluster keeps a slow leader when the fast members are not a majority', async () => {
  const { leader, follower, put, run } = await startCluster();
  const { term } = serverOf(leader).raft;
  for (const { disk } of [leader, follower]) disk.faults.latencyMinMs = 2000;
  for (let i = 0; i < 20; i++, await run(500)) put();
  expect(serverOf(leader).raft.term).toBe(term);
});

it('a moderately slow leader stops appending probe entries once it is idle', async () => {
  const { leader, put, run } = await startCluster();
  leader.disk.faults.latencyMinMs = 800;
  put();
  await run(3000);
  const { lastIndex } = serverOf(leader).raft;
  await run(5000);
  expect(serverOf(leader).raft.lastIndex).toBe(lastIndex);
});

it.each(['follower', 'other'] as const)(
  'a stopping leader does not transfer leadership to a member with a hung disk (%s)',
  async (hung) => {
    const { cluster, leader, put, run, ...followers } = await startCluster();
    followers[hung].disk.faults.latencyMinMs = 1e9;
    put();
    await run(200);
    cluster.world.at(0, leader.process, () => serverOf(leader).member.handOver(() => {}));
    await run(200);
    expect(cluster.leader()?.name).toBe(followers[hung === 'other' ? 'follower' : 'other'].name);
  },
);

it('a follower catches up on two 1 MB entries within 10 s at 2 Mbit/s', async () => {
  const { cluster, leader, follower, put, run } = await startCluster();
  follower.die('process');
  for (let i = 0; i < 2; i++) put(1_000_000);
  await run(1000);
  cluster.network.throttle(leader.number, follower.number, { bytesPerMs: 250, extraDelayMs: 40 });
  follower.start();
  await run(10_000);
  expect(serverOf(follower).member.kv.currentRev).toBe(3);
});
