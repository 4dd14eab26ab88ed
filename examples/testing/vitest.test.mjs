import { startCluster } from 'tsetcd/testing';
import { expect, onTestFinished, test } from 'vitest';

test('a write survives the loss of the leader', async () => {
  const cluster = await startCluster({ members: 3 });
  onTestFinished(() => cluster.close());
  await cluster.client.put('a', '1');
  await cluster.stop(cluster.leader);
  expect(await cluster.client.getText('a')).toBe('1');
});
