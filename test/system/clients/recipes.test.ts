// Tests that our queues, barriers, locks and service discovery interoperate with etcd's Go recipes and name resolver.
import * as grpc from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  Barrier,
  connect,
  DoubleBarrier,
  listService,
  PriorityQueue,
  Queue,
  registerGrpcResolver,
  registerService,
  RWMutex,
  Session,
  type Client,
} from '../../../src/client/index.ts';
import { startMember } from '../../../src/server/embed.ts';
import { goRecipes as program, GoRecipesProcess } from '../../support/go-recipes.ts';
import { startSingleMember } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

/** Starts tsetcd or etcd. Testing both ensures that the clients do not depend on one server's quirks. */
async function serve(kind: 'tsetcd' | 'etcd'): Promise<{ readonly endpoint: string; close(): Promise<void> }> {
  if (kind === 'etcd') {
    const etcd = await startSingleMember({ kind });
    return { endpoint: etcd.endpoint, close: () => etcd.remove() };
  }
  const member = await startMember({ listen: true });
  return { endpoint: member.endpoints[0]!.replace('http://', ''), close: () => member.close() };
}

describe.skipIf(program === undefined).each(['tsetcd', 'etcd'] as const)(
  'recipes shared with a Go client (built by scripts/reference.mjs), on %s',
  (kind) => {
    let member: Awaited<ReturnType<typeof serve>>;
    let client: Client;
    let session: Session;
    let go: GoRecipesProcess;
    beforeAll(async () => {
      member = await serve(kind);
      client = connect({ endpoints: [member.endpoint] });
      session = await Session.create(client);
      go = new GoRecipesProcess(program!, member.endpoint);
    });
    afterAll(async () => {
      await go.end();
      await session.close();
      client.close();
      await member.close();
    });
    const count = async (prefix: string): Promise<number> =>
      (await client.get(prefix, { prefix: true, countOnly: true })).count;

    it('Queue exchanges items with Go in order and blocks while empty', async () => {
      const queue = new Queue(client, 'q');
      const waiting = go.run('dequeue', 'q');
      await queue.enqueue('from-ours');
      expect(await waiting).toBe('from-ours');
      const ours = queue.dequeue();
      await go.run('enqueue', 'q', 'from-go');
      expect((await ours).text).toBe('from-go');
      for (const [i, put] of [(v: string) => queue.enqueue(v), (v: string) => go.run('enqueue', 'q', v)].entries())
        await put(`v${i}`);
      expect([await go.run('dequeue', 'q'), (await queue.dequeue()).text]).toEqual(['v0', 'v1']);
      // The Go client must not receive an item that our client has claimed with `take`.
      await queue.enqueue('taken');
      const item = await queue.take(session);
      const next = go.run('dequeue', 'q');
      await queue.enqueue('free');
      expect(await next).toBe('free');
      await item.done();
    });

    it('PriorityQueue dequeues items from both clients in priority order', async () => {
      const queue = new PriorityQueue(client, 'p');
      await Promise.all([
        ...[5, 1, 5].map((p) => queue.enqueue(`ours-${p}`, p)),
        ...['5', '1', '0'].map((p) => go.run('enqueue-by-priority', 'p', `go-${p}`, p)),
      ]);
      const order: number[] = [];
      for (let i = 0; i < 3; i++)
        order.push(
          Number((await queue.dequeue()).text.slice(-1)),
          Number((await go.run('dequeue-by-priority', 'p')).slice(-1)),
        );
      expect(order).toEqual([0, 1, 1, 5, 5, 5]);
    });

    it('a Barrier held by either client blocks the other until released', async () => {
      const barrier = new Barrier(client, 'b');
      await barrier.hold();
      await expect(go.run('hold', 'b')).rejects.toThrow('key already exists');
      const theirs = go.run('wait', 'b');
      await barrier.release();
      await theirs;
      await go.run('hold', 'b');
      const ours = barrier.wait();
      await go.run('release', 'b');
      await ours;
    });

    it.each([
      ['TypeScript enters last', true],
      ['Go enters last', false],
    ])('DoubleBarrier lets both clients enter and leave together (%s)', async (_name, oursLast) => {
      const name = `d-${String(oursLast)}`;
      const double = new DoubleBarrier(session, name, 2);
      const [enter, leave] = [
        [() => go.run('enter', name, '2'), () => double.enter()],
        [() => go.run('leave', name), () => double.leave()],
      ].map((both) => (oursLast ? both : both.reverse())) as [(() => Promise<unknown>)[], (() => Promise<unknown>)[]];
      const first = enter[0]!();
      await until('the first to wait', async () => (await count(`${name}/waiters/`)) === 1);
      await Promise.all([first, enter[1]!()]);
      await Promise.all(leave.map((l) => l()));
      expect(await count(name)).toBe(0);
    });

    it('RWMutex shares read locks with Go and keeps write locks exclusive', async () => {
      const ours = new RWMutex(session, 'l');
      await Promise.all([ours.readLock(), go.run('read-lock', 'l')]);
      await ours.unlock();
      const writing = ours.lock();
      await until('our writer to wait', async () => (await count('l/write/')) === 1);
      await go.run('unlock', 'l');
      await writing;
      let theirs = false;
      const next = go.run('lock', 'l').then(() => (theirs = true));
      await until('their writer to wait', async () => (await count('l/write/')) === 2);
      expect(theirs).toBe(false);
      await ours.unlock();
      await next;
      const reading = ours.readLock();
      await until('our reader to wait', async () => (await count('l/read/')) === 1);
      await go.run('unlock', 'l');
      await reading;
      await ours.unlock();
    });

    it('RWMutex acquires the lock after its Go holder is killed', async () => {
      const killed = new GoRecipesProcess(program!, member.endpoint, 2);
      await killed.run('lock', 'k');
      const ours = new RWMutex(session, 'k');
      const waiting = ours.lock();
      await killed.end('SIGKILL');
      await waiting;
      await ours.unlock();
    });

    it('each client resolves and calls a service that the other registered', async () => {
      // Register the member's own address, since it implements the gRPC health service.
      const address = member.endpoint;
      const registration = await registerService(client, 'ours', address, { metadata: { zone: 'a' } });
      expect(JSON.parse(await go.run('list', 'ours'))).toEqual({
        [`ours/${address}`]: { Addr: address, Metadata: { zone: 'a' } },
      });
      expect(await go.run('call', 'ours')).toBe('SERVING');
      await registration.close();
      expect(JSON.parse(await go.run('list', 'ours'))).toEqual({});

      registerGrpcResolver(grpc, client);
      const caller = new grpc.Client('etcd:///theirs', grpc.credentials.createInsecure());
      const check = (): Promise<Buffer> =>
        new Promise((resolve, reject) => {
          const same = (b: Buffer): Buffer => b;
          const options = { deadline: Date.now() + 30_000 };
          const metadata = new grpc.Metadata({ waitForReady: true });
          caller.makeUnaryRequest(
            '/grpc.health.v1.Health/Check',
            same,
            same,
            Buffer.alloc(0),
            metadata,
            options,
            (error, answer) => (error === null ? resolve(answer!) : reject(error)),
          );
        });
      // A call made before any server is registered waits for the first endpoint.
      const early = check();
      const served = await go.run('serve', 'theirs');
      expect(await listService(client, 'theirs')).toEqual([{ address: served, metadata: { by: 'go' } }]);
      expect([...(await early)]).toEqual([8, 1]);
      expect([...(await check())]).toEqual([8, 1]);
      caller.close();
    });
  },
);
