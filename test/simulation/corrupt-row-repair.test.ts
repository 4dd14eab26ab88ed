/** Tests that a member repairs a corrupt stored value from its peers, and that all members end with the same data. */
import { expect, it } from 'vitest';
import { KV, type MethodDef, Watch } from '../../src/api/gen/methods.ts';
import type { WatchResponse } from '../../src/api/gen/etcdserverpb.ts';
import { errors } from '../../src/api/status.ts';
import type { Cluster } from './cluster.ts';
import type { Machine } from './machine.ts';
import { applied, join, serves, type Wait, withCluster } from './scenario.ts';
import type { World } from './world.ts';

const value = 'a value that the disk will change';
const key = Buffer.from('bad');

type Answer = { readonly reply: unknown } | { readonly error: Error };

/** Shuts a member down gracefully, corrupts a stored value, and restarts it. */
async function damage(world: World, machine: Machine, wait: Wait): Promise<void> {
  const { process } = machine;
  let stopped = false;
  world.at(world.now, process, () => void process?.server?.stop().then(() => (stopped = true)));
  await wait('the stop', () => stopped);
  machine.die('process');
  const { disk } = machine;
  const dir = 'data/member/snap/db.store';
  let hits = 0;
  for (const name of disk.list(dir)) {
    const at = Buffer.from(disk.durableBytes(`${dir}/${name}`) ?? []).indexOf(value);
    if (at < 0) continue;
    disk.flipBit(`${dir}/${name}`, at, 3);
    hits++;
  }
  expect(hits).toBe(1);
  machine.start();
}

/** Grows a cluster from one member to two, then corrupts a value on the first member's disk. */
async function setUp(world: World, cluster: Cluster, wait: Wait) {
  cluster.bootstrap(1);
  const [first] = cluster.machines as [Machine];
  await wait('the first member', () => serves(first));
  const ask = async (machine: Machine, method: MethodDef, request: object): Promise<Answer> => {
    let answer: Answer | undefined;
    world.at(world.now, machine.process, () => {
      machine.process?.channel?.unary(method, request as never).then(
        (reply) => (answer = { reply }),
        (error: unknown) => (answer = { error: error as Error }),
      );
    });
    await wait('an answer', () => answer !== undefined);
    return answer as Answer;
  };
  await ask(first, KV.put, { key, value: Buffer.from(value) });
  const second = await join(world, cluster, wait);
  await wait('the second member', () => serves(second) && applied(second) >= applied(first));
  await damage(world, first, wait);
  await wait('both members', () => serves(first) && serves(second) && cluster.leader() !== undefined);
  const equalHashes = async (): Promise<void> => {
    await wait('both at one revision', () => applied(first) === applied(second));
    const hashes: (number | undefined)[] = [];
    for (const m of [first, second])
      m.process?.server?.member.kv.hashByRev(0, (_error, result) => hashes.push(result?.hash));
    await wait('two hashes', () => hashes.length === 2);
    expect(hashes[0]).toBeDefined();
    expect(hashes[0]).toBe(hashes[1]);
  };
  return { first, second, ask, equalHashes };
}

it(
  'a read of a corrupt record fails until it is repaired from a peer',
  withCluster(async (world, cluster, wait) => {
    const { first, ask, equalHashes } = await setUp(world, cluster, wait);
    expect(await ask(first, KV.range, { key, serializable: true })).toMatchObject({
      error: { message: errors.awaitedRow.message },
    });
    await world.runTo(world.now + 1000, () => false);
    expect(await ask(first, KV.range, { key, serializable: true })).toMatchObject({
      reply: { kvs: [{ value: Buffer.from(value) }] },
    });
    await equalHashes();
  }),
);

it(
  'a watch, a compaction and a member join succeed despite a corrupt record on one member',
  withCluster(async (world, cluster, wait) => {
    const { first, second, ask, equalHashes } = await setUp(world, cluster, wait);
    const events: string[] = [];
    world.at(world.now, first.process, () => {
      const watch = first.process?.channel?.stream(Watch.watch, {});
      if (watch === undefined) throw new Error('the member serves');
      watch.onMessage = (r) =>
        void events.push(...(r as WatchResponse).events.map((e) => Buffer.from(e.kv?.value ?? []).toString()));
      watch.send({ createRequest: { key, startRevision: 1 } } as never);
    });
    await wait('the event', () => events.length > 0);
    expect(events).toEqual([value]);
    for (let i = 0; i < 30; i++) await ask(first, KV.put, { key: Buffer.from('k'), value: Buffer.from(`${i}`) });
    const { reply } = (await ask(first, KV.put, { key })) as { reply: { header: { revision: number } } };
    await ask(first, KV.compact, { revision: reply.header.revision, physical: true });
    const third = await join(world, cluster, wait);
    await wait('the third member', () => serves(third) && applied(third) >= applied(second));
    await equalHashes();
  }),
);

it(
  'a txn that compares a corrupt record waits for its repair and keeps members consistent',
  withCluster(async (world, cluster, wait) => {
    const { first, second, ask, equalHashes } = await setUp(world, cluster, wait);
    const compare = [{ key, target: 3, result: 0, value: Buffer.from(value) }];
    const put = { requestPut: { key: Buffer.from('other'), value: Buffer.from('x') } };
    expect(await ask(second, KV.txn, { compare, success: [put] })).toMatchObject({ reply: { succeeded: true } });
    expect(await ask(first, KV.range, { key: Buffer.from('other') })).toMatchObject({ reply: { count: 1 } });
    await equalHashes();
  }),
);
