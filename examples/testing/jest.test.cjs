const { startCluster } = require('tsetcd/testing');

let cluster;
beforeEach(async () => (cluster = await startCluster({ members: 3 })));
afterEach(() => cluster.close());

test('a key expires with its TTL', async () => {
  await cluster.client.put('code', '1234', { ttl: 3600 });
  await cluster.advanceTime(3_601_000);
  expect(await cluster.client.getText('code')).toBeUndefined();
});
