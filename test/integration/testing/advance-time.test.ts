// Tests sessions and periodic tasks while a test cluster skips time with `advanceTime`.
import { afterEach, beforeEach, expect, it } from 'vitest';
import { rpc, runPeriodically, Session } from '../../../src/client/index.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { sleep, until } from '../../support/wait.mjs';

let cluster: TestCluster;
beforeEach(async () => void (cluster = await startCluster({ flags: { 'bcrypt-cost': 4 } })));
afterEach(() => cluster.close());

it('advanceTime waits for the login that a session needs', async () => {
  await cluster.client.call(rpc.Auth.userAdd, { name: 'root', password: 'pw' });
  await cluster.client.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
  await cluster.client.call(rpc.Auth.authEnable, {});
  const client = cluster.connect({ username: 'root', password: () => sleep(100).then(() => 'pw') });
  const session = await Session.create(client, { ttlSeconds: 10 });
  for (let round = 0; round < 3; round++) {
    await cluster.dropConnections();
    await cluster.advanceTime(15_000);
  }
  expect(session.lost.aborted).toBe(false);
});

it('advanceTime runs a periodic task on its schedule', async () => {
  const dueMs: number[] = [];
  void runPeriodically(cluster.client, 'task', { everyMs: 60_000 }, ({ due }) => void dueMs.push(due.getTime()));
  await until('the first run', () => dueMs.length > 0);
  await cluster.advanceTime(181_000);
  expect(dueMs.map((ms) => ms - dueMs[0]!)).toEqual([0, 60_000, 120_000, 180_000]);
});
