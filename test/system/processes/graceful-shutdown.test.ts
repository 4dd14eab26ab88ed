// Tests SIGTERM under load: the member completes the requests that it has accepted, and clients retry the others.
import { afterEach, expect, it, vi } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { EtcdError } from '../../../src/client/errors.ts';
import { connectGrpcJs } from '../../../src/wire/client/grpc-js-channel.ts';
import { connectHttp2 } from '../../../src/wire/client/http2-channel.ts';
import { freePorts, MemberProcess, startSingleMember, scratch } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

vi.setConfig({ testTimeout: 120_000 });

const temp = scratch();
let member: Awaited<ReturnType<typeof startSingleMember>>;
afterEach(() => member.remove());

it.each([
  ['grpc-js', connectGrpcJs],
  ['http2', connectHttp2],
])('graceful shutdown under load leaves no write with an unknown outcome (%s)', async (_kind, connect) => {
  member = await startSingleMember();
  const client = new Client({ endpoints: [member.endpoint], connect });
  const doubtful: string[] = [];
  let done = 0;
  let stopped = false;
  const writer = async (name: number): Promise<void> => {
    while (!stopped) {
      try {
        await client.put(`k/${name}`, String(done));
        done++;
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
        if (!error.unsent) doubtful.push(error.message);
      }
    }
  };
  const writers = Array.from({ length: 50 }, (_, i) => writer(i));
  await until('traffic', () => done > 500);
  await member.stop();
  const before = done;
  await member.start();
  await until('traffic again', () => done > before + 500);
  stopped = true;
  await Promise.all(writers);
  expect(doubtful).toEqual([]);
  client.close();
});

it('graceful shutdown completes for a member that never had a quorum', async () => {
  const [clientPort = 0, peerPort = 0, otherPort = 0] = await freePorts(3);
  const initialCluster = `default=http://127.0.0.1:${peerPort},other=http://127.0.0.1:${otherPort}`;
  const waiting = new MemberProcess({ dataDir: `${temp.dir}/data`, clientPort, peerPort, initialCluster });
  member = Object.assign(waiting, { remove: async () => void (await waiting.stop('SIGKILL')) });
  member.spawn();
  await until('raft to start', () => member.log.includes('serving peer traffic'), 60_000);
  expect((await member.stop()).signal).toBe('SIGTERM');
  expect(member.log).toContain('closed etcd server');
});

it('graceful shutdown finishes sending a large response, and does not wait for watches', async () => {
  // Open calls get two election timeouts to finish, so waiting for the watch would take longer than `until` waits.
  member = await startSingleMember({ args: ['--election-timeout=50000'] });
  const client = new Client({ endpoints: [member.endpoint], connect: connectGrpcJs });
  const value = new Uint8Array(1_000_000);
  for (let i = 0; i < 40; i++) await client.put(`long/${i}`, value);
  const watch = client.watch('k');
  await client.get('k');
  const answer = client.get('long/', { prefix: true });
  // Requests are handled in order, so once this read returns, the large response is being sent.
  await client.get('k');
  const end = member.stop();
  expect((await answer).kvs.length).toBe(40);
  await until('the exit', () => !member.alive);
  await end;
  watch.cancel();
  client.close();
});
