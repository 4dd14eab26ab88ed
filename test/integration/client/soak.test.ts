// Tests the library for leaked streams, sockets, timers and memory. Every exported function is called repeatedly and
// aborted at random, over connections that break. TSETCD_FULL=1 runs longer; TSETCD_SEED repeats a run.
// @module-tag builtin-transport
// @module-tag long
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { afterAll, beforeAll, expect, it } from 'vitest';
import * as library from '../../../src/client/index.ts';
import * as embedded from '../../../src/server/embed.ts';
import { Relay } from '../../support/net/relay.ts';
import { random as seeded } from '../../support/random.ts';
import { sleep, until } from '../../support/wait.mjs';

const {
  Barrier,
  compare,
  connect,
  DoubleBarrier,
  Election,
  Mutex,
  op,
  PriorityQueue,
  Queue,
  RWMutex,
  Session,
  Syncer,
  Topic,
} = library;
const rounds = process.env['TSETCD_FULL'] === '1' ? 1000 : 8;
/** The number of concurrent operations. */
const atOnce = 16;

interface Use {
  readonly client: library.Client;
  readonly session: library.Session;
  /** Aborts the operation. */
  readonly signal: AbortSignal;
  /** A name that is unique to this operation. */
  readonly name: string;
}
/** Waits for an iterator's first item, then leaves the loop. */
const first = async (pieces: AsyncIterable<unknown>): Promise<void> => {
  for await (const _ of pieces) return;
};
const gone = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve());
  });
const held = async (
  lock: { readonly lost: AbortSignal; unlock(): Promise<void> },
  taken: Promise<unknown>,
): Promise<void> => {
  await taken;
  void lock.lost;
  await lock.unlock();
};

/** A sample call of each library export. Each key lists the exports that its function exercises. */
const uses: Readonly<Record<string, (use: Use) => unknown>> = {
  connect: async ({ client, signal }) => {
    const own = connect({ endpoints: client.endpoints });
    own.get('a').catch(() => undefined);
    own.watch('a');
    await gone(signal);
    own.close();
  },
  'Client.get Client.list Client.listText': ({ client, signal }) =>
    Promise.all([client.get('a', { signal }), client.list('l', { signal }), client.listText('l', { signal })]),
  'Client.getOne Client.getBytes Client.getText': ({ client, signal }) =>
    Promise.all([client.getOne('a', { signal }), client.getBytes('a', { signal }), client.getText('a', { signal })]),
  'Client.putJson Client.getJson': async ({ client, signal, name }) => (
    await client.putJson(name, 1, { signal }),
    client.getJson(name, { signal })
  ),
  'Client.put Client.delete': async ({ client, signal, name }) => (
    await client.put(name, '1', { signal, ttl: 5 }),
    client.delete(name, { signal })
  ),
  'Client.txn Txn.if Txn.then Txn.else Txn.commit': ({ client, signal, name }) =>
    client
      .txn()
      .if(compare.version(name, '=', 0))
      .then(op.put(name, '1'))
      .else(op.delete(name))
      .commit({ signal }),
  'Client.compact': ({ client, signal }) => client.compact(1, { signal }),
  'Client.watch Watcher.ready': async ({ client, signal }) => (await client.watch('a', { signal }).ready, undefined),
  'Client.watchRange Client.requestWatchProgress': ({ client, signal, name }) => {
    client.requestWatchProgress();
    return first(client.watchRange({ key: Buffer.from(name), rangeEnd: Buffer.alloc(0) }, { signal }));
  },
  'Client.grantLease Client.keepLease Client.keepLeaseOnce Client.revokeLease Client.leaseTimeToLive': async ({
    client,
    signal,
  }) => {
    const { ID } = await client.grantLease(5, undefined, { signal });
    const kept = client.keepLease(ID, 5);
    await client.keepLeaseOnce(ID, { signal }).catch(() => undefined);
    await client.leaseTimeToLive(ID, { signal }).catch(() => undefined);
    kept.stop();
    await client.revokeLease(ID);
  },
  'Client.leases Client.members Client.status Client.alarms': ({ client, signal }) =>
    Promise.all([
      client.leases({ signal }),
      client.members({ signal }),
      client.status({ signal }),
      client.alarms({ signal }),
    ]),
  'Client.sync Client.close': async ({ client, signal }) => {
    const own = connect({ endpoints: client.endpoints });
    await own.sync({ signal }).finally(() => own.close());
  },
  'Session.close': async ({ client, signal }) => (await Session.create(client, { signal, ttlSeconds: 5 })).close(),
  'Session.orphan': async ({ client, signal }) => (await Session.create(client, { signal, ttlSeconds: 1 })).orphan(),
  'Mutex.lock Mutex.unlock Mutex.isOwner': ({ session, signal }) => {
    const mutex = new Mutex(session, 'm');
    mutex.isOwner();
    return held(mutex, mutex.lock({ signal }));
  },
  'Mutex.tryLock': async ({ session, signal }) => {
    const mutex = new Mutex(session, 'm');
    if (await mutex.tryLock({ signal })) await mutex.unlock();
  },
  'Semaphore.lock Semaphore.tryLock Semaphore.unlock Semaphore.isOwner': async ({ session, signal }) => {
    const permit = new library.Semaphore(session, 'permits', 2);
    permit.isOwner();
    await permit.tryLock({ signal });
    return held(permit, permit.lock({ signal }));
  },
  'Client.updateJson Client.pages': async ({ client, signal, name }) => {
    await client.updateJson(`json/${name}`, () => 1, { signal });
    return first(client.pages('json/', { signal }));
  },
  withLock: ({ client, signal }) => library.withLock(client, 'm', (lock) => void lock.lost, { signal }),
  'RWMutex.lock RWMutex.unlock RWMutex.isOwner': ({ session, signal }) => {
    const mutex = new RWMutex(session, 'rw');
    mutex.isOwner();
    return held(mutex, mutex.lock({ signal }));
  },
  'RWMutex.readLock': ({ session, signal }) => {
    const mutex = new RWMutex(session, 'rw');
    return held(mutex, mutex.readLock({ signal }));
  },
  'Election.campaign Election.proclaim Election.resign Election.leader': async ({ session, signal }) => {
    const election = new Election(session, 'e');
    await election.campaign('me', { signal });
    void election.lost;
    await election.proclaim('still me', { signal }).catch(() => undefined);
    await election.leader({ signal }).catch(() => undefined);
    await election.resign();
  },
  'Election.observe observe': ({ client, session, signal }) =>
    Promise.all([
      first(new Election(session, 'e').observe({ signal })),
      first(library.observe(client, Buffer.from('nobody/'), { signal })),
    ]),
  'Barrier.hold Barrier.wait Barrier.release': async ({ client, signal, name }) => {
    const barrier = new Barrier(client, name);
    await barrier.hold({ signal });
    await barrier.wait({ signal }).finally(() => barrier.release());
  },
  'DoubleBarrier.enter DoubleBarrier.leave': async ({ session, signal, name }) => {
    const barrier = new DoubleBarrier(session, name, 2);
    await barrier.enter({ signal });
    await barrier.leave({ signal });
  },
  'Queue.enqueue Queue.dequeue': async ({ client, signal, name }) => {
    const queue = new Queue(client, name);
    await queue.enqueue('1', { signal });
    await queue.dequeue({ signal });
    await queue.dequeue({ signal });
  },
  'PriorityQueue.enqueue PriorityQueue.dequeue PriorityQueue.take Queue.take TakenItem.done TakenItem.putBack': async ({
    client,
    session,
    signal,
    name,
  }) => {
    const queue = new PriorityQueue(client, name);
    await queue.enqueue('1', 1, { signal });
    await (await queue.take(session, { signal })).putBack();
    await (await queue.take(session, { signal })).done();
  },
  'Topic.publish Topic.subscribe Topic.unsubscribe Topic.trim Message.json TakenItem.json': async ({
    client,
    signal,
    name,
  }) => {
    const topic = new Topic(client, name);
    const messages = topic.subscribe('me', { signal });
    const next = messages.next();
    await topic.publish('1', { signal }).catch(() => undefined);
    await next.then(({ value }) => value?.json());
    await messages.return();
    await topic.trim({ signal });
    await topic.unsubscribe('me');
  },
  'Syncer.base Syncer.updates': async ({ client, signal }) => {
    const syncer = new Syncer(client, { prefix: 'a' });
    for await (const _ of syncer.base());
    const updates = syncer.updates();
    await gone(signal);
    updates.cancel();
  },
  stm: ({ client, signal, name }) => library.stm(client, async (view) => view.put(name, '1'), { signal }),
  'registerService listService watchService': async ({ client, signal, name }) => {
    const registration = await library.registerService(client, name, '127.0.0.1:1', { signal });
    await first(library.watchService(client, name, { signal })).catch(() => undefined);
    await library.listService(client, name, { signal }).catch(() => undefined);
    await registration.close();
  },
  runPeriodically: ({ client, signal, name }) =>
    library.runPeriodically(client, name, { everyMs: 1, signal }, () => undefined),
  runAsLeader: ({ client, signal, name }) => library.runAsLeader(client, name, () => undefined, { signal }),
  discoverService: async ({ client, signal, name }) =>
    (await library.discoverService(client, name, { signal })).close(),
  'Client.view': async ({ client, signal, name }) => {
    const view = await client.view(name, { signal });
    await view.waitFor(view.revision + 1e6).finally(() => view.close());
  },
  'Client.update Client.listJson': async ({ client, signal, name }) => (
    await client.update(name, () => '1', { signal }),
    client.listJson(name, { signal })
  ),
  'withNamespace withOrdering': ({ client, signal }) =>
    first(library.withOrdering(library.withNamespace(client, 'n/')).watch('a', { signal })),
  withLeasing: async ({ client, signal, name }) => {
    const leasing = library.withLeasing(client, 'leasing/');
    await leasing.get(name, { signal }).finally(() => leasing.connection.release());
  },
  clusterHealth: ({ client }) => library.clusterHealth({ endpoints: client.endpoints }),
  startMember: async ({ signal }) => {
    const own = await embedded.startMember({ listen: true });
    own.client.watch('a', { signal });
    await own.close();
  },
};
/**
 * These exports open no resources. `registerGrpcResolver` uses the caller's grpc-js, and is tested with the recipes.
 */
const idle = new Set(['prefixEnd', 'utf8Text', 'registerGrpcResolver']);

/** Lists the exported functions, and the methods of exported classes other than errors. */
function exported(): string[] {
  const names: string[] = [];
  for (const [name, value] of Object.entries({ ...library, ...embedded } as Record<string, unknown>)) {
    if (typeof value !== 'function' || value.prototype instanceof Error) continue;
    if (!/^class\b/.test(Function.prototype.toString.call(value))) names.push(name);
    else
      for (
        let proto = value.prototype as object;
        proto !== Object.prototype;
        proto = Object.getPrototypeOf(proto) as object
      )
        for (const [method, { value: f }] of Object.entries(Object.getOwnPropertyDescriptors(proto)))
          if (typeof f === 'function' && method !== 'constructor') names.push(`${name}.${method}`);
  }
  return [...new Set(names)];
}

let member: embedded.EmbeddedMember;
/** In front of the member. The test breaks its connections at random. */
let relay: Relay;
beforeAll(async () => {
  member = await embedded.startMember({ listen: true });
  relay = await Relay.start(member.endpoints[0]);
});
afterAll(async () => {
  relay.close();
  await member.close();
});

function openCalls(): number {
  let open = 0;
  for (const [, what, count] of member.metrics().matchAll(/^grpc_server_(started|handled)_total\{.*\} (\d+)$/gm))
    open += Number(count) * (what === 'started' ? 1 : -1);
  return open;
}
/** Counts the sockets and timers that keep the process alive. This includes the test runner's own, which vary. */
const resources = (): Record<string, number> => {
  const counts = { TCPSocketWrap: 0, Timeout: 0 };
  for (const kind of process.getActiveResourcesInfo()) if (kind in counts) counts[kind as keyof typeof counts]++;
  return counts;
};
setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;
const heapBytes = async (): Promise<number> => {
  for (let i = 0; i < 3; i++) {
    await sleep(20);
    collect();
  }
  return process.memoryUsage().heapUsed;
};

it('the soak test covers every exported function and method', () => {
  const used = new Set([...Object.keys(uses).flatMap((names) => names.split(' ')), ...idle]);
  expect(exported().filter((name) => !used.has(name))).toEqual([]);
});

it(
  `cancelling each API at a random moment ${rounds} times leaks no sockets, timers or memory`,
  async () => {
    const random = seeded(Number(process.env['TSETCD_SEED'] ?? Date.now() % 1e6));
    const through = relay.endpoint;
    const before = resources();
    let heapBefore = 0;
    let count = 0;
    const one = async (client: library.Client, session: library.Session, use: (use: Use) => unknown): Promise<void> => {
      const left = new AbortController();
      const later = random() < 0.5 ? 0 : Math.floor(random() * 40);
      if (random() < 0.3) queueMicrotask(() => left.abort());
      else setTimeout(() => left.abort(), later);
      // The operation may succeed or fail, but it must not hang.
      await Promise.resolve(use({ client, session, signal: left.signal, name: `u${count++}` })).catch(() => undefined);
    };
    for (let round = 0; round < rounds; round++) {
      const client = connect({ endpoints: [through], connectTimeoutMs: 200 });
      const session = await Session.create(client, { ttlSeconds: 5 });
      const queue = Object.values(uses).filter((use) => use !== uses['startMember'] || round % 8 === 0);
      const breaks = setInterval(() => {
        if (random() < 0.2) relay.closeConnections();
      }, 50);
      const worker = async (): Promise<void> => {
        for (let use = queue.shift(); use !== undefined; use = queue.shift()) await one(client, session, use);
      };
      await Promise.all(Array.from({ length: atOnce }, worker));
      clearInterval(breaks);
      await session.close().catch(() => undefined);
      client.close();
      if (round === Math.floor(rounds / 4)) heapBefore = await heapBytes();
    }
    await until(`the calls to be over`, () => openCalls() === 0).catch(() => undefined);
    expect(openCalls()).toBe(0);
    const left = (): string[] =>
      Object.entries(resources()).flatMap(([kind, n]) => (n > (before[kind] ?? 0) ? [`${n} ${kind}`] : []));
    await until('sockets and timers to be gone', () => left().length === 0, 5000).catch(() => undefined);
    expect(left()).toEqual([]);
    expect(relay.socketCount).toBe(0);
    // Allow some heap growth per iteration, since the in-process member stores the written keys.
    expect((await heapBytes()) - heapBefore).toBeLessThan(8_000_000 + rounds * 50_000);
  },
  60_000 + rounds * 5_000,
);
