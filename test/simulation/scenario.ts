/** Sets up small simulated clusters for scripted tests, with a reliable network and disks, and no scheduled faults. */
import { expect } from 'vitest';
import { Cluster as ClusterRpc } from '../../src/api/gen/methods.ts';
import { Cluster } from './cluster.ts';
import { generatePlan } from './knobs.ts';
import type { Machine } from './machine.ts';
import { World } from './world.ts';

export const limitMs = 60_000;

/** Runs the simulation until `done` returns true. */
export type Wait = (what: string, done: () => boolean) => Promise<void>;

export function withCluster(check: (world: World, cluster: Cluster, wait: Wait) => Promise<void>) {
  return async (): Promise<void> => {
    const world = new World(1);
    const { knobs } = generatePlan(1);
    const flags = knobs.flags.filter((f) => !/snapshot-c|strict-reconfig|election-timeout|heartbeat-interval/.test(f));
    flags.push('--snapshot-count=10', '--snapshot-catchup-entries=5', '--strict-reconfig-check=false');
    flags.push('--heartbeat-interval=50', '--election-timeout=500');
    const network = { ...knobs.network, loss: 0, duplicate: 0 };
    const cluster = new Cluster(world, { ...knobs, flags, network, disk: {} }, undefined);
    // Retry a failed join, since the contacted member may not have applied the addition yet.
    cluster.onFailedJoin = (machine) => void world.after(500, () => machine.start());
    cluster.begin();
    try {
      await check(world, cluster, async (what, done) => {
        await world.runTo(world.now + limitMs, done);
        expect(world.failure).toBeUndefined();
        expect(done(), what).toBe(true);
      });
    } finally {
      cluster.end();
    }
  };
}

export const serves = (m: Machine): boolean => m.process?.channel !== undefined;
export const applied = (m: Machine | undefined): number => m?.process?.server?.member.appliedIndex ?? 0;

/** Adds a new machine with MemberAdd, starts it, and waits until it has learned the cluster's membership. */
export async function join(world: World, cluster: Cluster, wait: Wait): Promise<Machine> {
  const machine = cluster.addMachine();
  machine.joining = true;
  let added = false;
  const via = cluster.leader();
  world.at(world.now, via?.process, () => {
    void via?.process?.channel?.unary(ClusterRpc.memberAdd, { peerURLs: [machine.url] }).then(() => (added = true));
  });
  await wait('the addition', () => added);
  machine.initialCluster = cluster.machines.map((m) => `${m.name}=${m.url}`).join(',');
  machine.start();
  await wait('the cluster to be known', () => machine.up);
  return machine;
}
