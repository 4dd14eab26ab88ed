// Tests prefix quotas, fair scheduling of reads, and the report of the busiest clients, on a real member.
import { execFile } from 'node:child_process';
import { expect, it, onTestFinished } from 'vitest';
import { Auth, KV } from '../../../../src/api/gen/methods.ts';
import { Usage } from '../../../../src/api/gen/tsetcdpb.ts';
import { Code } from '../../../../src/api/status.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { type Client, connect } from '../../../../src/client/index.ts';
import { parsePrefixQuotas } from '../../../../src/server/config/prefix-quotas.ts';
import { ProcessCluster } from '../../../support/cluster.ts';
import { repoRoot } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';

async function start(...args: string[]) {
  const cluster = await ProcessCluster.start({ kinds: ['tsetcd'], args });
  const member = cluster.members[0]!;
  const open = (options = {}): Client => {
    const client = connect({ endpoints: [member.endpoint], ...options });
    onTestFinished(() => client.close());
    return client;
  };
  const run = (...words: string[]) =>
    new Promise<string>((resolve) =>
      execFile(`${repoRoot}/bin/tsetcd`, [`--endpoints=${member.endpoint}`, ...words], (_error, out) => resolve(out)),
    );
  return { member, open, run, client: open() };
}
const value = 'v'.repeat(100_000);
const putOp = (key: string, text = 'v') => ({ requestPut: { key: utf8Bytes(key), value: utf8Bytes(text) } });
async function fill(client: Client, hundreds: number): Promise<void> {
  for (let n = 0; n < hundreds; n++)
    await client.call(KV.txn, { success: Array.from({ length: 100 }, (_, i) => putOp(`a/${i}/${n}`)) });
}
const compact = async (client: Client) =>
  client.call(KV.compact, { revision: (await client.status()).header!.revision, physical: true });

it('a prefix quota rejects writes once history exceeds it, until a compaction', async () => {
  const { client, run } = await start('--quota-prefix-bytes=a/=1000000', '--quota-prefix-bytes=b/=1000000');
  const burst = await Promise.allSettled(Array.from({ length: 30 }, () => client.put('a/key', value)));
  expect(burst.filter((put) => put.status === 'fulfilled')).toHaveLength(9);
  const nested = { success: [{ requestTxn: { success: [putOp('a/other', value)] } }] };
  const refusal = { code: Code.ResourceExhausted, message: expect.stringContaining('"a/"') };
  await expect(client.call(KV.txn, nested)).rejects.toMatchObject(refusal);
  await client.put('b/key', value);
  expect(await client.alarms()).toEqual([]);
  expect(await run('doctor', '-w', 'json')).toContain('"prefix-quota-near"');
  await client.call(KV.deleteRange, { key: utf8Bytes('a/key') });
  await compact(client);
  await client.call(KV.txn, nested);
});

it('a prefix quota counts the value that ignore_value stores again, and no tombstones', async () => {
  const { client } = await start('--quota-prefix-bytes=a/=1000000');
  await client.put('a/key', value);
  const touch = () => client.call(KV.put, { key: utf8Bytes('a/key'), ignoreValue: true });
  const burst = await Promise.allSettled(Array.from({ length: 30 }, touch));
  expect(burst.filter((put) => put.status === 'fulfilled')).toHaveLength(8);
  await client.delete('a/key');
  await compact(client);
  expect((await client.call(Usage.report, {})).quotas).toMatchObject([{ usedBytes: 0 }]);
});

it('the usage report counts the history that a watch replays', async () => {
  const { client } = await start();
  await fill(client, 3);
  await client.put('quiet', 'v');
  for await (const _event of client.watch('quiet', { startRevision: 1 })) break;
  expect((await client.call(Usage.report, {})).clients[0]?.keysScanned).toBe(301);
});

it('a sort target without an order is applied before the limit', async () => {
  const { client, run } = await start();
  for (const key of 'edcba') await client.put(key, key);
  const { kvs } = await client.call(KV.range, {
    key: utf8Bytes('a'),
    rangeEnd: utf8Bytes('z'),
    sortTarget: 2,
    limit: 1,
  });
  expect(kvs).toMatchObject([{ createRevision: 2 }]);
  expect(await run('get', 'a', 'z', '--sort-by=CREATE', '--limit=1', '--stream')).toBe('e\ne\n');
});

it('prefix quota usage is exact after a restart with concurrent writes and compaction', async () => {
  const { member, client } = await start('--quota-prefix-bytes=a/=100000000');
  await fill(client, 300);
  await member.stop('SIGKILL');
  await member.start();
  await fill(client, 20);
  await compact(client);
  const report = () => client.call(Usage.report, { largestPrefixes: true });
  const { usedBytes } = (await report()).largestPrefixes[0]!;
  expect(usedBytes).toBeGreaterThan(1e6);
  await until('the exact count', async () => (await report()).quotas[0]?.usedBytes === usedBytes);
});

it('doctor names the largest prefix of a full store', async () => {
  const { client, run } = await start('--quota-backend-bytes=1000000');
  await client.put('/registry/pods/a', 'v');
  for (let i = 0; i < 12; i++) await client.put('/registry/events/a', value).catch(() => {});
  expect(await run('doctor')).toMatch(/history: \/registry\/ \(\d+ kB\), \/registry\/events\/ /);
});

it('a short list does not wait for the sorted reads of another connection', async () => {
  const { client, open } = await start();
  const light = open();
  await fill(light, 80);
  const newest = { key: utf8Bytes('a/'), rangeEnd: utf8Bytes('a0'), limit: 1, sortOrder: 2, sortTarget: 3 };
  let done = 0;
  const reads = Array.from({ length: 100 }, () => client.call(KV.range, newest).then(() => done++));
  await Promise.race(reads);
  await light.list('b/');
  expect(done).toBeLessThan(60);
  await Promise.all(reads);
});

it('top and doctor name the busiest client to root, and to nobody else', async () => {
  const { client, open, run } = await start('--bcrypt-cost=4');
  await fill(client, 10);
  for (const name of ['root', 'team']) {
    await client.call(Auth.userAdd, { name, password: 'p' });
    await client.call(Auth.roleAdd, { name });
    await client.call(Auth.userGrantRole, { user: name, role: name });
  }
  await run('role', 'grant-permission', 'team', 'read', 'a/', '--prefix');
  await client.call(Auth.authEnable, {});
  const team = open({ username: 'team', password: 'p' });
  await team.view('a/');
  for (let i = 0; i < 30; i++) await team.list('a/');
  const [topText, doctorJson] = await Promise.all([
    run('--user=root:p', 'top', '--once'),
    run('--user=root:p', 'doctor', '-w', 'json'),
  ]);
  expect(topText).toMatch(/^127\.0\.0\.1 +team .*grpc-node-js/m);
  expect(JSON.parse(doctorJson).clients[0]).toMatchObject({ address: '127.0.0.1', user: 'team', watchers: 1 });
  await expect(team.call(Usage.report, {})).rejects.toMatchObject({ code: Code.PermissionDenied });
});

it.each(['a/', '=5', 'a/=0', 'a/=1GB', 'a/=1, b/=2', 'a/=1,a/=2'])(
  'parsePrefixQuotas rejects --quota-prefix-bytes=%s',
  (text) => {
    expect(() => parsePrefixQuotas(text.split(','))).toThrow('--quota-prefix-bytes');
  },
);
