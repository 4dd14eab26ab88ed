// Tests rule F-11: a leader whose disk stalls transfers leadership before an election timeout. The cluster keeps
// serving, and the old leader catches up later.
import { execFile } from 'node:child_process';
import { beforeAll, expect, it } from 'vitest';
import { Health, HealthCheckResponse_ServingStatus as Serving } from '../../../src/api/gen/grpc-health.ts';
import { Maintenance } from '../../../src/api/gen/methods.ts';
import { Code } from '../../../src/api/status.ts';
import { connect } from '../../../src/client/index.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import { freePorts, repoRoot } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

let cluster: ProcessCluster;
let control: readonly number[];
beforeAll(async () => {
  control = await freePorts(3);
  cluster = await ProcessCluster.start({
    kinds: ['tsetcd', 'tsetcd', 'tsetcd'],
    envOf: (i) => ({ GOFAIL_HTTP: `127.0.0.1:${control[i]}` }),
  });
});

it('a leader whose disk stalls transfers leadership', async () => {
  const leader = await cluster.leader();
  const others = cluster.members.filter((m) => m !== leader);
  const point = `http://127.0.0.1:${control[cluster.members.indexOf(leader)]}/walBeforeSync`;
  const set = async (method: string, body?: string): Promise<number> =>
    (await fetch(point, { method, ...(body === undefined ? {} : { body }) })).status;
  const client = connect({ endpoints: others.map((m) => m.endpoint), requestTimeoutMs: 5000 });
  await client.put('before', 'x');
  expect(await set('PUT', 'sleep(600000)')).toBe(204);
  // The leader's WAL write for this put hangs at the failpoint.
  await client.put('stalled', 'x').catch(() => undefined);
  await until('the hand-over', () => leader.log.includes('handing leadership over'));
  const next = await until('another leader', async () => {
    for (const m of others) {
      const s = await cluster.client(m).status();
      if (s.leader !== 0n && s.leader === s.header?.memberId) return m;
    }
    return undefined;
  });
  for (let i = 0; i < 20; i++) await client.put(`meanwhile/${i}`, `${i}`);
  expect((await client.get('meanwhile/', { prefix: true })).count).toBe(20);
  expect(next.log).not.toContain('handing leadership over');
  // A failpoint's sleep cannot be interrupted, so restart the process to end the stall.
  await leader.stop('SIGKILL');
  await leader.start();
  await cluster.converged();
  expect((await cluster.client(leader).get('meanwhile/', { prefix: true })).count).toBe(20);
  client.close();
}, 120_000);

it('every interface reports the stalled disk of a follower, until the disk recovers', async () => {
  const leader = await cluster.leader();
  const follower = cluster.members.find((m) => m !== leader)!;
  const client = cluster.client(follower);
  const page = (path: string) => fetch(`http://${follower.endpoint}/${path}`);
  const command = (...args: string[]) =>
    new Promise<string>((resolve) =>
      execFile(`${repoRoot}/bin/tsetcd`, [`--endpoints=${leader.endpoint}`, ...args], (_error, out) => resolve(out)),
    );
  const isUnavailable = (call: Promise<unknown>) =>
    call.then(
      () => false,
      (error) => error.code === Code.Unavailable,
    );
  const isRefused = async (path: string) =>
    (await fetch(`http://${follower.endpoint}/v3/${path}`, { method: 'POST', body: '{"key":"aw=="}' })).status === 503;
  const reporters: Record<string, () => Promise<boolean>> = {
    health: async () => (await page('health')).status === 503,
    readyz: async () => (await page('readyz')).status === 503,
    metrics: async () => (await (await page('metrics')).text()).includes('\ntsetcd_disk_stalled 1'),
    grpcHealth: async () => (await client.call(Health.check, {})).status === Serving.NOT_SERVING,
    put: () => isRefused('kv/put'),
    read: () => isRefused('kv/range'),
    defragment: () => isUnavailable(client.call(Maintenance.defragment, {})),
    doctor: async () => (await command('doctor', '-w', 'json')).includes('"disk-stalled"'),
    top: async () => (await command('top', '--once')).includes('is stalled'),
  };
  const reporting = async () =>
    (await Promise.all(Object.entries(reporters).map(async ([name, ask]) => ((await ask()) ? [name] : [])))).flat();

  const failpoint = `http://127.0.0.1:${control[cluster.members.indexOf(follower)]}/walBeforeSync`;
  await fetch(failpoint, { method: 'PUT', body: '1*sleep(25000)' });
  await cluster.client(leader).put('k', 'v');
  await until('the stall', reporters['metrics']!);
  expect((await page('livez')).status).toBe(200);
  expect(await reporting()).toEqual(Object.keys(reporters));
  await until('the recovery', async () => (await page('readyz')).ok, 60_000);
  expect(await reporting()).toEqual([]);
}, 120_000);
