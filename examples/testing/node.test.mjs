import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Session } from 'tsetcd';
import { startCluster } from 'tsetcd/testing';

await test('a process that is cut off loses its session', async (t) => {
  const cluster = await startCluster({ members: 3 });
  t.after(() => cluster.close());
  const session = await Session.create(cluster.connect({ member: 'm1' }), { ttlSeconds: 10 });
  await cluster.isolate('m1');
  await cluster.advanceTime(11_000);
  assert.equal(session.lost.aborted, true);
});
