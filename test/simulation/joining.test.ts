/** Tests members that join while the cluster's membership changes. */
import { expect, it } from 'vitest';
import { Cluster as ClusterRpc, KV } from '../../src/api/gen/methods.ts';
import type { Cluster } from './cluster.ts';
import type { Machine } from './machine.ts';
import { applied, join, limitMs, serves, withCluster } from './scenario.ts';
import type { World } from './world.ts';

function cutOff(cluster: Cluster, machine: Machine, cut: boolean): void {
  for (const other of cluster.machines) {
    if (other === machine) continue;
    cluster.network.cut(machine.number, other.number, cut);
    cluster.network.cut(other.number, machine.number, cut);
  }
}

async function remove(world: World, cluster: Cluster, gone: Machine): Promise<void> {
  const via = cluster.leader();
  const id = gone.memberId;
  if (id === undefined) throw new Error('it has an id');
  world.at(world.now, via?.process, () => void via?.process?.channel?.unary(ClusterRpc.memberRemove, { ID: id }));
  await world.runTo(world.now + limitMs, () => cluster.oracle.removed.has(id));
}

it(
  'a joining member that is removed while partitioned exits once the partition heals',
  withCluster(async (world, cluster, wait) => {
    cluster.bootstrap(3);
    await wait('a cluster', () => cluster.leader() !== undefined && cluster.machines.every(serves));
    const machine = await join(world, cluster, wait);
    expect(applied(machine)).toBe(0);
    cutOff(cluster, machine, true);
    await remove(world, cluster, machine);
    expect(machine.up).toBe(true);
    cutOff(cluster, machine, false);
    await wait('its end', () => machine.retired);
  }),
);

it(
  'a member that joins by snapshot drops peers that were removed in the meantime',
  withCluster(async (world, cluster, wait) => {
    cluster.bootstrap(3);
    await wait('a cluster', () => cluster.leader() !== undefined && cluster.machines.every(serves));
    const machine = await join(world, cluster, wait);
    cutOff(cluster, machine, true);
    const gone = cluster.machines.find((m) => m !== cluster.leader() && m !== machine);
    if (gone?.memberId === undefined) throw new Error('there are followers');
    expect(machine.process?.peers.peers.has(gone.memberId)).toBe(true);
    await remove(world, cluster, gone);
    cluster.removed(gone);
    const leader = cluster.leader();
    let puts = 0;
    const more = (): void => {
      const put = { key: Buffer.from('k'), value: Buffer.from(`${puts}`) };
      leader?.process?.channel?.unary(KV.put, put).then(
        () => {
          if (++puts < 40) world.at(world.now, leader.process, more);
        },
        () => undefined,
      );
    };
    world.at(world.now, leader?.process, more);
    await wait('the puts', () => puts === 40);
    const snapshots = cluster.counts.snapshotsTaken;
    cutOff(cluster, machine, false);
    await wait('what it missed', () => serves(machine) && applied(machine) >= applied(leader));
    expect(cluster.counts.snapshotsTaken).toBeGreaterThan(snapshots);
    const others = [...(machine.process?.peers.peers ?? [])].map((id) => cluster.machineOf(id)?.name).sort();
    expect(others).toEqual(
      cluster.live
        .filter((m) => m !== machine)
        .map((m) => m.name)
        .sort(),
    );
  }),
);
