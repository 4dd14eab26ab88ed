// Tests that a graceful rolling restart of three members leaves no write with an unknown outcome, with our library and
// with etcd's Go client. `node test/bench/rolling-restart.mjs` does this with 1,000 clients, and also on etcd.
import { spawn } from 'node:child_process';
import { afterEach, expect, it, vi } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { EtcdError } from '../../../src/client/errors.ts';
import { connectGrpcJs } from '../../../src/wire/client/grpc-js-channel.ts';
import { connectHttp2 } from '../../../src/wire/client/http2-channel.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import { referenceProgram } from '../../support/member.ts';
import { sleep, until } from '../../support/wait.mjs';

vi.setConfig({ testTimeout: 240_000 });

const clients = 20;
const pauseMs = 50;

let cluster: ProcessCluster;
afterEach(() => cluster.remove());

/** Restarts each member in turn, waiting for successful writes between the steps. */
async function restartAll(written: () => Promise<void>): Promise<void> {
  for (const member of cluster.members) {
    await written();
    await member.stop();
    await written();
    await member.start();
  }
  await written();
}

it.each([
  ['grpc-js', connectGrpcJs],
  ['http2', connectHttp2],
])('a rolling restart leaves no write with an unknown outcome for the client over %s', async (_kind, connect) => {
  cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'] });
  const endpoints = cluster.members.map((m) => m.endpoint);
  const doubtful: string[] = [];
  let done = 0;
  let over = false;
  const write = async (name: number): Promise<void> => {
    const client = new Client({ endpoints, connect });
    while (!over) {
      try {
        await client.put(`k/${name}`, String(done));
        done++;
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
        if (!error.unsent) doubtful.push(error.message);
      }
      await sleep(pauseMs);
    }
    client.close();
  };
  const writers = Array.from({ length: clients }, (_, name) => write(name));
  await restartAll(async () => {
    const before = done;
    await until('further writes', () => done > before + 5 * clients, 60_000);
  });
  over = true;
  await Promise.all(writers);
  expect(doubtful).toEqual([]);
});

const load = referenceProgram('load');
it.skipIf(load === undefined)("a rolling restart causes no errors for etcd's Go client", async () => {
  cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'] });
  const endpoints = cluster.members.map((m) => m.endpoint).join(',');
  const child = spawn(
    load as string,
    ['-endpoints', endpoints, 'writers', '-clients', String(clients), '-pause', `${pauseMs}ms`],
    {
      stdio: ['pipe', 'pipe', 'ignore'],
    },
  );
  let out = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text));
  const ended = new Promise((resolve) => child.once('close', resolve));
  await until('the clients to write', () => out.startsWith('ready'), 60_000);
  const client = new Client({ endpoints: endpoints.split(','), connect: connectGrpcJs });
  const revision = async (): Promise<number> => (await client.get('k')).header?.revision ?? 0;
  await restartAll(async () => {
    const before = await revision();
    await until('further writes', async () => (await revision()) > before + 5 * clients, 60_000);
  });
  client.close();
  child.stdin.end();
  await ended;
  const { done, errors } = JSON.parse(out.trim().split('\n').at(-1) ?? '') as {
    done: number;
    errors: Record<string, number>;
  };
  expect(errors).toEqual({});
  expect(done).toBeGreaterThan(clients);
});
