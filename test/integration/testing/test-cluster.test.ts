// Tests the test cluster that the library provides for users' own tests.
import { afterEach, expect, it, onTestFinished } from 'vitest';
import { connect, rpc, Session, withNamespace } from '../../../src/client/index.ts';
import { type ClusterOptions, startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { until } from '../../support/wait.mjs';

let cluster: TestCluster;
const start = async (options?: ClusterOptions): Promise<TestCluster> => (cluster = await startCluster(options));
afterEach(() => cluster?.close());

const readAt = (member: string, key: string): Promise<string | undefined> =>
  cluster.connect({ member }).getText(key, { serializable: true });
const follower = (): string => cluster.members.find((m) => m !== cluster.leader)!;

it.each([1, 2, 3, 5])('startCluster forms a working cluster of %d members', async (members) => {
  const { client } = await start({ members });
  await client.put('a', '1');
  expect((await client.members()).map((m) => m.name).sort()).toEqual(cluster.members);
  for (const member of cluster.members) expect(await cluster.connect({ member }).getText('a')).toBe('1');
  expect(cluster.endpoints).toEqual([]);
});

it('cluster.stop waits for a new leader, and cluster.start for the member to catch up', async () => {
  const { client, leader } = await start();
  await cluster.stop(leader);
  expect(cluster.leader).not.toBe(leader);
  for (let i = 0; i < 6; i++) await client.put('a', String(i));
  await cluster.start(leader);
  expect(await readAt(leader, 'a')).toBe('5');
});

it('a test cluster keeps its data when all members stop and restart', async () => {
  const { client } = await start();
  await client.put('a', '1');
  for (const member of cluster.members) await cluster.stop(member);
  expect(() => cluster.leader).toThrow(Error);
  for (const member of cluster.members) await cluster.start(member);
  expect(await client.getText('a')).toBe('1');
});

it('an isolated member falls behind, and loses its leader', async () => {
  const { client, leader } = await start();
  await client.put('a', 'old');
  await cluster.isolate(leader);
  for (let i = 0; i < 4; i++) await client.put('a', 'new');
  expect(await readAt(leader, 'a')).toBe('old');
  expect((await cluster.connect({ member: leader }).status()).leader).toBe(0n);
  await cluster.heal();
  expect(await readAt(leader, 'a')).toBe('new');
});

it('a test cluster sends a snapshot to a member that is far behind', async () => {
  const { client } = await start({ flags: { 'snapshot-count': 10, 'snapshot-catchup-entries': 5 } });
  const behind = follower();
  await cluster.isolate(behind);
  for (let i = 0; i < 300; i++) await client.put('a', String(i));
  await cluster.heal(behind);
  expect(await readAt(behind, 'a')).toBe('299');
});

it('cluster.elect moves leadership to the given member, or to another one by default', async () => {
  await start();
  const next = follower();
  await cluster.elect(next);
  expect(cluster.leader).toBe(next);
  await cluster.elect();
  expect(cluster.leader).not.toBe(next);
  await cluster.stop(next);
  await expect(cluster.elect(next)).rejects.toThrow(next);
});

it('cluster.compact discards history and can be called twice in a row', async () => {
  const { client } = await start();
  const { header } = await client.put('a', '1');
  await client.put('a', '2');
  await cluster.compact();
  await cluster.compact();
  await expect(client.get('a', { revision: header.revision })).rejects.toMatchObject({ reason: 'compacted' });
});

it('cluster.advanceTime expires leases unless they are kept alive', async () => {
  const { client } = await start();
  await client.put('short', '', { ttl: 60 });
  await client.put('long', '', { ttl: 3600 });
  const session = await Session.create(withNamespace(client, 'ns/'), { ttlSeconds: 10 });
  await client.put('kept', '', { lease: session.lease });
  const keys = async (): Promise<string[]> => [...(await client.listText('')).keys()];
  await cluster.advanceTime(30_000);
  expect(await keys()).toEqual(['kept', 'long', 'short']);
  await cluster.advanceTime(31_000);
  expect(await keys()).toEqual(['kept', 'long']);
  expect(session.lost.aborted).toBe(false);
  session.orphan();
  await cluster.advanceTime(365 * 86_400_000);
  expect(await keys()).toEqual([]);
});

it('a client of an isolated member loses its session', async () => {
  const { client } = await start();
  const member = follower();
  const session = await Session.create(cluster.connect({ member }), { ttlSeconds: 60 });
  await cluster.isolate(member);
  await cluster.advanceTime(61_000);
  expect(session.lost.aborted).toBe(true);
  expect(await client.leases()).toEqual([]);
});

it('a listening test cluster keeps its ports across restarts and can drop TCP connections', async () => {
  await start({ listen: true });
  const outside = connect(cluster.endpoints[0]);
  onTestFinished(() => outside.close());
  expect((await outside.members()).flatMap((m) => m.clientURLs).sort()).toEqual([...cluster.endpoints].sort());
  let opened = 0;
  for (const client of [outside, cluster.client]) client.watch('a').onCreated = () => opened++;
  await until(() => opened === 2);
  await cluster.dropConnections();
  await until(() => opened === 4);
  await cluster.stop('m1');
  await cluster.client.put('a', '1');
  await cluster.start('m1');
  expect(await outside.getText('a')).toBe('1');
  expect((await fetch(`${cluster.endpoints[0]}/health`, { headers: { connection: 'close' } })).status).toBe(200);
});

it('a test cluster compacts and expires leases with authentication enabled', async () => {
  const { client } = await start({ flags: { 'bcrypt-cost': 4 } });
  await client.call(rpc.Auth.userAdd, { name: 'root', password: 'secret' });
  await client.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
  await client.call(rpc.Auth.authEnable, {});
  const root = cluster.connect({ username: 'root', password: 'secret' });
  const { header } = await root.put('a', '1', { ttl: 60 });
  await cluster.advanceTime(61_000);
  await cluster.compact();
  expect(await root.getText('a')).toBeUndefined();
  await expect(root.get('a', { revision: header.revision })).rejects.toMatchObject({ reason: 'compacted' });
});

it('a test cluster rejects invalid arguments and stays usable', async () => {
  for (const wrong of [{ members: 0 }, { members: 1.5 }, { members: 100 }, { member: 3 }, 3])
    await expect(startCluster(wrong as ClusterOptions)).rejects.toThrow(TypeError);
  await expect(startCluster({ flags: { nonsense: 1 } })).rejects.toThrow('nonsense');
  await start();
  await expect(cluster.stop('m7')).rejects.toThrow(TypeError);
  await expect(cluster.advanceTime(NaN)).rejects.toThrow(TypeError);
  await cluster.client.put('a', '1');
  await cluster.close();
  await expect(cluster.heal()).rejects.toThrow(Error);
});
