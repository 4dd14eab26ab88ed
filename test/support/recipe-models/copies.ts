/**
 * What each recipe promises after its keys were copied to another cluster, and its processes restarted there. The keys
 * of the table are those of `recipeModels`.
 */
import { expect } from 'vitest';
import type { Client, Session } from '../../../src/client/index.ts';
import { until } from '../wait.mjs';
import type { Lib } from './run.ts';

/** The time that a recipe's processes spend on one cluster. It ends with a crash, so nothing is released. */
export interface Stay {
  readonly lib: Lib;
  /** The client over the layer under test. */
  readonly client: Client;
  readonly session: Session;
  /** Fires at the crash, or if the stay takes too long. */
  readonly signal: AbortSignal;
  /** Whether the recipe must now deliver everything that is outstanding. */
  readonly isLast: boolean;
  /** Whether the keys came from an import, after which the manual has the user reset the positions of topics. */
  readonly isImported: boolean;
  /** Returns a seeded number below `limit`. */
  pick(limit: number): number;
}

/** Returns a function that is called for each stay. */
type CopyModel = (name: string) => (stay: Stay) => Promise<void>;

const lockIsFree =
  (lock: (stay: Stay, name: string) => Promise<unknown>): CopyModel =>
  (name) =>
  async (stay) =>
    void (await lock(stay, name));

/** Starts a job that never ends, and waits until it runs. */
const jobRuns =
  (start: (stay: Stay, name: string, job: () => Promise<void>) => Promise<unknown>): CopyModel =>
  (name) =>
  (stay) =>
    new Promise((resolve, reject) => {
      const job = (): Promise<void> => (resolve(), new Promise(() => undefined));
      start(stay, name, job).then(() => reject(new Error('the job has not run')), reject);
    });

const noItemIsLost =
  (kind: 'Queue' | 'PriorityQueue'): CopyModel =>
  (name) => {
    const open = new Set<string>();
    let count = 0;
    return async ({ lib, client, session, signal, isLast, pick }) => {
      const queue = new lib[kind](client, name);
      for (let i = 1 + pick(5); i > 0; i--) {
        const text = String(count++);
        await (kind === 'Queue' ? queue.enqueue(text) : queue.enqueue(text, pick(2)));
        open.add(text);
      }
      const taken = new Set<string>();
      for (let i = isLast ? open.size : pick(open.size + 1); i > 0; i--) {
        const item = await queue.take(session, { signal });
        expect(open.has(item.text) && !taken.has(item.text), `item ${item.text} is due`).toBe(true);
        const ending = isLast ? 'done' : ['done', 'putBack', 'crash'][pick(3)];
        if (ending === 'crash') taken.add(item.text);
        else await item[ending]();
        if (ending === 'done') open.delete(item.text);
      }
      if (isLast) expect(await client.list(`${name}/`)).toEqual([]);
    };
  };

/** Messages may be repeated, but only once for each cluster. The subscriber `lagging` stops after a few messages. */
const noMessageIsSkipped: CopyModel = (name) => {
  /** The number of messages ever processed, the last one on this cluster, and the create revision of the position. */
  const subscribers = ['eager', 'lagging'].map((id) => ({ id, processed: 0, last: undefined, createRevision: 0 }));
  let published = 0;

  async function read({ lib, client, signal }: Stay, own, upTo: number, countMax: number): Promise<void> {
    const stop = new AbortController();
    const options = { from: 'oldest', signal: AbortSignal.any([signal, stop.signal]) } as const;
    let count = 0;
    for await (const { text } of new lib.Topic(client, name).subscribe(own.id, options)) {
      expect(Number(text), `the next message of ${own.id}`).toBeLessThanOrEqual(own.processed);
      if (own.last !== undefined) expect(Number(text), `the next message of ${own.id} on a cluster`).toBe(own.last + 1);
      own.last = Number(text);
      own.processed = Math.max(own.processed, own.last + 1);
      if (own.last + 1 >= upTo || ++count >= countMax) stop.abort();
    }
    expect(stop.signal.aborted, `${own.id} has received its messages`).toBe(true);
  }

  return async (stay) => {
    const { lib, client, isLast, isImported, pick } = stay;
    const topic = new lib.Topic(client, name);
    const publish = async (count: number): Promise<void> => {
      for (let i = 0; i < count; i++) await topic.publish(String(published++));
    };
    for (const own of subscribers) {
      own.last = undefined;
      const key = `${name}/positions/${own.id}`;
      // The reset is needed only if the import has given the position its former create revision.
      if (isImported && (await client.getOne(key))?.createRevision === own.createRevision) await client.put(key, '0');
    }
    if (pick(2) === 0) await topic.trim();
    for (let round = 0; round < 3; round++) {
      await publish(1 + pick(4));
      const upTo = published;
      if (!isLast) await publish(pick(3) * 3);
      for (const own of subscribers)
        await read(stay, own, upTo, own.id === 'eager' || (isLast && round === 2) ? Infinity : 1 + pick(3));
      if (pick(2) === 0) await topic.trim();
    }
    for (const own of subscribers)
      own.createRevision = (await client.getOne(`${name}/positions/${own.id}`)).createRevision;
    if (!isLast) return;
    await topic.trim();
    expect(await client.list(`${name}/messages/`)).toEqual([]);
  };
};

export const copyModels: Readonly<Record<string, CopyModel>> = {
  'Mutex, Session': lockIsFree(({ lib, session, signal }, name) => new lib.Mutex(session, name).lock({ signal })),
  Semaphore: lockIsFree(({ lib, session, signal }, name) =>
    Promise.all([0, 1].map(() => new lib.Semaphore(session, name, 2).lock({ signal }))),
  ),
  RWMutex: lockIsFree(({ lib, session, signal, pick }, name) =>
    new lib.RWMutex(session, name)[pick(2) === 0 ? 'lock' : 'readLock']({ signal }),
  ),
  'Election, observe': lockIsFree(async ({ lib, session, signal }, name) => {
    const election = new lib.Election(session, name);
    await election.campaign(String(session.lease), { signal });
    for await (const { value } of election.observe({ signal })) return expect(`${value}`).toBe(`${session.lease}`);
  }),
  withLock: jobRuns(({ lib, client, signal }, name, job) => lib.withLock(client, name, job, { signal })),
  runAsLeader: jobRuns(({ lib, client, signal }, name, job) => lib.runAsLeader(client, name, job, { signal })),
  runPeriodically: jobRuns(({ lib, client, signal }, name, job) =>
    lib.runPeriodically(client, name, { everyMs: 1, signal }, job),
  ),
  Barrier(name) {
    let isHeld = false;
    return async ({ lib, client, session, signal, pick }) => {
      const barrier = new lib.Barrier(client, name);
      // Only a hold without a session survives.
      expect((await client.getOne(name)) !== undefined).toBe(isHeld);
      if (isHeld) await barrier.release();
      await barrier.wait({ signal });
      isHeld = pick(2) === 0;
      await barrier.hold(isHeld ? {} : { session });
    };
  },
  DoubleBarrier:
    (name) =>
    async ({ lib, client, session, signal, pick }) => {
      const barriers = [session, await lib.Session.create(client)].map((own) => new lib.DoubleBarrier(own, name, 2));
      let hasStarted = false;
      const first = barriers[0].enter({ signal }).then(() => (hasStarted = true));
      await until('the first entry', async () => (await client.list(`${name}/waiters/`)).length === 1);
      await client.list(`${name}/waiters/`);
      expect(hasStarted, 'a process has started alone').toBe(false);
      await Promise.all([first, barriers[1].enter({ signal })]);
      if (pick(2) === 0) await Promise.all(barriers.map((barrier) => barrier.leave({ signal })));
    },
  'Queue, TakenItem': noItemIsLost('Queue'),
  PriorityQueue: noItemIsLost('PriorityQueue'),
  'Topic, Message': noMessageIsSkipped,
  stm(name) {
    let total = 0;
    return async ({ lib, client, pick }) => {
      for (let i = 0; i < 4; i++) {
        const isRefused = pick(3) === 0;
        const add = lib.stm(client, async (view) => {
          const bytes = (await view.getBytes(name)) ?? Buffer.of(0);
          expect(bytes[0]++, 'the counter').toBe(total);
          if (isRefused) throw new RangeError('refused');
          view.put(name, bytes);
        });
        if (isRefused) await expect(add).rejects.toThrow('refused');
        else await add.then(() => total++);
      }
    };
  },
  'registerService, listService, discoverService, watchService':
    (name) =>
    async ({ lib, client, session }) => {
      const address = `host:${session.lease}`;
      await lib.registerService(client, name, address);
      expect(await lib.listService(client, name)).toEqual([{ address, metadata: null }]);
    },
};
