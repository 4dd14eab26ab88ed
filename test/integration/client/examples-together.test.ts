// Runs all programs of examples/ at the same time on one cluster. Each runs twice, with separate clients.
// @module-tag builtin-transport
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { promisify } from 'node:util';
import * as grpc from '@grpc/grpc-js';
import { expect, it, onTestFinished, vi } from 'vitest';
import { type Client, connect, registerService } from '../../../src/client/index.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import { repoRoot } from '../../support/member.ts';
import { sleep, until } from '../../support/wait.mjs';

interface Copy {
  readonly client: Client;
  readonly id: number;
  /** Aborted once all running examples have produced their expected results. */
  readonly signal: AbortSignal;
  /** Registers background work that runs until `signal` is aborted. */
  readonly keep: (work: Promise<unknown>) => void;
  /** A log that the two running instances of one example share. */
  readonly log: unknown[];
}

/** One function per example. It runs the example, and resolves once it has observed the expected result. */
const uses: Record<string, (example, copy: Copy) => Promise<unknown>> = {
  async 'balancing-client'({ balancedFetch }, { client, id, signal }) {
    const server = createServer((_, response) => response.end(String(id))).listen({
      port: 0,
      host: '127.0.0.1',
      signal,
    });
    await once(server, 'listening');
    await registerService(client, 'web', `127.0.0.1:${server.address().port}`);
    const [fetchWeb, seen] = [await balancedFetch(client, 'web'), new Set()];
    await until('both instances', async () => seen.add(await (await fetchWeb('/')).text()).size === 2);
  },
  async 'durable-subscriber'({ announce, follow, tidy }, { client, id, signal, keep }) {
    const got: string[] = [];
    keep(follow(client, `reader-${id}`, async (text) => got.push(text), signal));
    await until('both subscribers', async () => (await client.list('news/positions/')).length === 2);
    await announce(client, `from ${id}`);
    await expect.poll(() => got.toSorted()).toEqual(['from 0', 'from 1']);
    await tidy(client);
  },
  async 'failover-job'({ runReports }, { client, keep, log }) {
    keep(runReports(client, async (token) => log.push(token)));
    await until('two reports', () => log.length >= 2);
    expect(new Set(log).size).toBe(1);
  },
  async 'fenced-lock'({ withLock, FencedRegister }, { client, log }) {
    log[0] ??= new FencedRegister();
    for (let i = 0; i < 3; i++) await withLock(client, 'register', async (fence) => log[0].write(fence, String(i)));
  },
  async 'grpc-service'({ serve, findByName, callerOf }, { client, id, signal }) {
    const server = new grpc.Server();
    signal.addEventListener('abort', () => server.forceShutdown());
    // The resolver must be registered before either copy creates a caller, so this precedes the first `await`.
    if (id === 0) findByName(client);
    await serve(client, 'echo', server);
    const caller = callerOf('echo');
    await promisify(caller.waitForReady.bind(caller))(Date.now() + 30_000).finally(() => caller.close());
  },
  async 'leader-election'({ takePart, leaders }, { client, id, signal, keep }) {
    keep(takePart(client, 'scheduler', `host-${id}`, () => sleep(100), signal));
    const seen = new Set();
    for await (const leader of leaders(client, 'scheduler', signal)) if (seen.add(leader).size === 2) break;
  },
  async 'live-config'({ openLimits }, { client, id }) {
    const limitOf = await openLimits(client, expect.fail);
    await client.putJson(`limits/${id}`, { max: 7 });
    await until("the other copy's limit", () => limitOf(String(1 - id)) === 7);
  },
  async 'maintenance-gate'({ maintain, pass }, { client }) {
    await maintain(client, 'gate', () => sleep(50)).catch((error) => expect(error.reason).toBe('barrierHeld'));
    await pass(client, 'gate', 30_000);
  },
  async opentelemetry({ traceCalls }, { client }) {
    let ended = 0;
    traceCalls({ startSpan: () => ({ setStatus: () => undefined, end: () => ended++ }) });
    await client.get('traced');
    expect(ended).toBeGreaterThan(0);
  },
  async 'ordered-locks'({ transfer }, { client, id }) {
    await client.put(`accounts/${id}`, '10');
    await until('the balances', async () => (await client.list('accounts/')).length === 2);
    for (let i = 0; i < 3; i++) expect(await transfer(client, String(id), String(1 - id), 2)).toBe(true);
    await until('both copies', async () =>
      (await client.list('accounts/')).every(({ value }) => String(value) === '10'),
    );
  },
  async 'periodic-task'({ reports }, { client, signal, keep, log }) {
    keep(reports(client, 100, async (due) => String(log.push(due.getTime())), signal));
    await until('three runs', () => log.length >= 3);
    expect(new Set(log).size).toBe(log.length);
  },
  async 'read-write-lock'({ withTable }, { client, log }) {
    await withTable(client, 'read', async () => expect(log).toEqual([]));
    await withTable(client, 'write', async () => {
      expect(log.push('writing')).toBe(1);
      await sleep(20);
      log.pop();
    });
  },
  async 'service-registry'({ register, openDirectory }, { client, id, signal }) {
    await register(client, 'api', { id: String(id), address: `host-${id}:80` });
    const addressOf = await openDirectory(client, 'api', signal);
    await until('the other instance', () => addressOf(String(1 - id)) === `host-${1 - id}:80`);
  },
  async 'start-together'({ together }, { client, log }) {
    for (const round of [1, 2, 3]) {
      await together(client, 'load', 2, async () => log.push(round));
      expect(log.filter((entry) => entry === round)).toHaveLength(2);
    }
  },
  async 'work-queue'({ order, work }, { client, id, signal, keep, log }) {
    keep(work(client, ({ name }) => sleep(50).then(() => log.push(name)), signal));
    for (let i = 0; i < 4; i++) await order(client, { name: `${id}-${i}` }).then(() => sleep(10));
    await until('all jobs', () => log.length >= 8);
    expect(new Set(log).size).toBe(log.length);
  },
};

it('two copies of every example work together on one cluster', async () => {
  const names = readdirSync(join(repoRoot, 'examples')).flatMap((file) => /^(.*)\.ts$/.exec(file)?.[1] ?? []);
  expect(Object.keys(uses)).toEqual(names.toSorted());
  const examples = await Promise.all(names.map((name) => import(join(repoRoot, `examples/${name}.ts`))));
  const cluster = await ProcessCluster.start({ kinds: ['tsetcd'], args: ['--unsafe-no-fsync'] });
  const warn = vi.spyOn(process, 'emitWarning');
  const stop = new AbortController();
  const clients: Client[] = [];
  const failures: unknown[] = [];
  const keep = (work: Promise<unknown>): void =>
    void work.catch((error) => stop.signal.aborted || failures.push(error));
  onTestFinished(async () => {
    warn.mockRestore();
    stop.abort();
    for (const client of clients) client.close();
    await cluster.remove();
  });
  await Promise.all(
    names.flatMap((name, i) => {
      const log: unknown[] = [];
      return [0, 1].map((id) => {
        const client = connect(cluster.member(0).endpoint);
        clients.push(client);
        return uses[name](examples[i], { client, id, signal: stop.signal, keep, log });
      });
    }),
  );
  expect(failures).toEqual([]);
  expect(warn.mock.calls.filter(([, options]) => options?.code?.startsWith('TSETCD'))).toEqual([]);
  // No example may leave a key without a lease under the election's prefix, since it would block the next leader.
  expect((await clients[0].list('reports/')).filter(({ lease }) => lease === 0n)).toEqual([]);
});
