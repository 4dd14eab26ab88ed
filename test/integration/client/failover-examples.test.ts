// Runs the manual's three failover examples while the cluster's leader is partitioned.
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest';
import { balancedFetch } from '../../../examples/balancing-client.ts';
import { runReports } from '../../../examples/failover-job.ts';
import { openLimits } from '../../../examples/live-config.ts';
import { registerService } from '../../../src/client/index.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { repoRoot } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

let cluster: TestCluster;
beforeEach(async () => void (cluster = await startCluster({ members: 3 })));
afterEach(() => cluster.close());

it('live configuration follows the new leader, and survives an invalid value', async () => {
  const { client } = cluster;
  await client.putJson('limits/uploads', { max: 5 });
  const logged: string[] = [];
  const limit = await openLimits(client, (line) => logged.push(line));
  expect([limit('uploads'), limit('other')]).toEqual([5, 100]);
  await cluster.isolate(cluster.leader);
  await client.putJson('limits/uploads', { max: 7 });
  await client.putJson('limits/uploads', { max: -1 });
  await until(() => logged.length === 1);
  expect(limit('uploads')).toBe(7);
});

it('the failover job moves to another process during a partition, and back afterwards', async () => {
  const sent: Record<string, number> = {};
  const run = (name: string, client = cluster.client): Promise<void> =>
    runReports(client, async (token) => void (sent[name] = token));
  const { leader } = cluster;
  const running = [run('first', cluster.connect({ member: leader }))];
  await until(() => sent['first']);
  const second = cluster.connect();
  running.push(run('second', second));
  await until(async () => (await cluster.client.list('reports/')).length === 2);
  await cluster.isolate(leader);
  expect(sent['second']).toBeUndefined();
  await cluster.advanceTime(12_000);
  expect(await until(() => sent['second'])).toBeGreaterThan(sent['first']!);
  await cluster.heal();
  second.close();
  await cluster.advanceTime(12_000);
  await until(() => sent['first']! > sent['second']!);
  await cluster.close();
  await Promise.all(running);
});

it('the balancing client drops an instance that is partitioned with the leader', async () => {
  const serve = async (name: string, client = cluster.client): Promise<void> => {
    const server = createServer((_, response) => response.setHeader('connection', 'close').end(name));
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    onTestFinished(() => void server.close());
    await registerService(client, 'web', `127.0.0.1:${(server.address() as AddressInfo).port}`);
  };
  const { leader } = cluster;
  await serve('a', cluster.connect({ member: leader }));
  await serve('b');
  const get = await balancedFetch(cluster.client, 'web');
  const twoAnswers = async (): Promise<string> =>
    [await (await get('/')).text(), await (await get('/')).text()].sort().join();
  expect(await twoAnswers()).toBe('a,b');
  await cluster.isolate(leader);
  await cluster.advanceTime(12_000);
  await until(async () => (await twoAnswers()) === 'b,b');
});

it.each([
  ...['live-config.ts', 'failover-job.ts', 'balancing-client.ts', 'opentelemetry.ts'].map((file) => [
    'guides/client.md',
    file,
  ]),
  ...['vitest.test.mjs', 'jest.test.cjs', 'node.test.mjs'].map((file) => ['guides/test-cluster.md', `testing/${file}`]),
])('%s includes the example %s verbatim, in at most 15 lines', (page, file) => {
  const example = readFileSync(join(repoRoot, 'examples', file), 'utf8');
  expect(readFileSync(join(repoRoot, 'docs', page), 'utf8')).toContain(example);
  expect(example.trimEnd().split('\n').length).toBeLessThanOrEqual(15);
});
