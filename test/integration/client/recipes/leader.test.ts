// Tests runAsLeader: losing and regaining leadership, and rerunning the job.
import { once } from 'node:events';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { errors, RpcError, runAsLeader, runPeriodically } from '../../../../src/client/index.ts';
import { startCluster, type TestCluster } from '../../../../src/testing/index.ts';
import { until } from '../../../support/wait.mjs';

let cluster: TestCluster;
beforeEach(async () => void (cluster = await startCluster()));
afterEach(() => cluster.close());

it('runAsLeader campaigns again with a higher fencing token when its key is deleted', async () => {
  const tokens: number[] = [];
  const stop = new AbortController();
  const job = (signal: AbortSignal, token: number): Promise<unknown> => (tokens.push(token), once(signal, 'abort'));
  const running = runAsLeader(cluster.client, 'job', job, { signal: stop.signal, value: 'me' });
  await until(() => tokens.length === 1);
  expect([...(await cluster.client.listText('job/')).values()]).toEqual(['me']);
  await cluster.client.delete('job/', { prefix: true });
  await until(() => tokens.length === 2);
  expect(tokens[1]).toBeGreaterThan(tokens[0]!);
  stop.abort();
  await running;
  expect(await cluster.client.list('job/')).toEqual([]);
});

it('runAsLeader leads again after the cluster was down for longer than its TTL', async () => {
  const signals: AbortSignal[] = [];
  const running = runAsLeader(cluster.client, 'job', (signal) => (signals.push(signal), once(signal, 'abort')));
  await until(() => signals.length === 1);
  for (const member of cluster.members) await cluster.stop(member);
  await cluster.advanceTime(11_000);
  expect(signals[0]?.aborted).toBe(true);
  for (const member of cluster.members) await cluster.start(member);
  // The new raft leader resets the old session's TTL, so wait for that to expire.
  await cluster.advanceTime(12_000);
  await until(() => signals.length === 2);
  cluster.client.close();
  await running;
});

it('runAsLeader resigns when the job returns or throws, and reruns it after an outage', async () => {
  let runs = 0;
  await runAsLeader(cluster.client, 'job', () => {
    if (++runs === 1) throw new RpcError(errors.noLeader);
  });
  expect(runs).toBe(2);
  await expect(runAsLeader(cluster.client, 'job', () => Promise.reject(new RangeError()))).rejects.toThrow(RangeError);
  expect(await cluster.client.list('job/')).toEqual([]);
});

it("runAsLeader aborts a finished job's signal, and backs off before rerunning a failed job", async () => {
  const runs: { signal: AbortSignal; at: number }[] = [];
  await runAsLeader(cluster.client, 'job', (signal) => {
    if (runs.push({ signal, at: performance.now() }) === 1) throw new RpcError(errors.noLeader);
  });
  expect(runs.map(({ signal }) => signal.aborted)).toEqual([true, true]);
  expect(runs[1]!.at - runs[0]!.at).toBeGreaterThan(400);
});

it('runPeriodically aborts the signal of a task that failed', async () => {
  const failing = runPeriodically(cluster.client, 'task', { everyMs: 1 }, ({ signal }) =>
    Promise.reject(new Error('', { cause: signal })),
  );
  await expect(failing).rejects.toMatchObject({ cause: { aborted: true } });
});

it('runAsLeader throws a TypeError for a missing job or a TTL of 0', async () => {
  await expect(runAsLeader(cluster.client, 'job', undefined as never)).rejects.toThrow(TypeError);
  await expect(runAsLeader(cluster.client, 'job', () => 0, { ttlSeconds: 0 })).rejects.toThrow(TypeError);
});
