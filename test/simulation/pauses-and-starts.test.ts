/** Tests that a member does not act on stale cluster state just after a pause or a start. */
import { expect, it } from 'vitest';
import { KV } from '../../src/api/gen/methods.ts';
import type { Machine } from './machine.ts';
import { serves, withCluster } from './scenario.ts';

it(
  'a write that reaches a former leader after its pause succeeds',
  withCluster(async (world, cluster, wait) => {
    cluster.bootstrap(3);
    await wait('all members', () => cluster.machines.every(serves) && cluster.leader() !== undefined);
    const former = cluster.leader() as Machine;
    const cut = (isCut: boolean): void => {
      for (const other of cluster.machines)
        if (other !== former) cluster.network.cut(other.number, former.number, isCut);
    };
    former.pausedUntil = world.now + 3000;
    // Keep the former leader partitioned, so that it learns of the new term only shortly after its pause.
    cut(true);
    world.after(3100, () => cut(false));
    const outcomes: string[] = [];
    for (const at of [world.now, former.pausedUntil + 50])
      world.at(at, former.process, () => {
        former.process?.channel?.unary(KV.put, { key: Buffer.from('k') }).then(
          () => outcomes.push('ok'),
          (error: unknown) => outcomes.push(String(error)),
        );
      });
    await wait('both answers', () => outcomes.length === 2);
    expect([cluster.leader() === former, outcomes]).toEqual([false, ['ok', 'ok']]);
  }),
);

it(
  'a member takes no part in raft until its initial corruption check has passed',
  withCluster(async (world, cluster, wait) => {
    cluster.knobs.flags.push('--feature-gates=InitialCorruptCheck=true');
    cluster.bootstrap(3);
    await wait('all members', () => cluster.machines.every(serves) && cluster.leader() !== undefined);
    const [restarted, hung] = cluster.machines.filter((m) => m !== cluster.leader()) as [Machine, Machine];
    restarted.die('process');
    hung.pausedUntil = world.now + 5000;
    restarted.start();
    await world.runTo(world.now + 4000);
    expect(restarted.process?.server?.member.leader).toBe(0n);
    await wait('the restarted member', () => serves(restarted));
  }),
);
