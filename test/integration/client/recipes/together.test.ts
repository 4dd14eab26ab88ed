// Tests recipes and layers that share a client, a session or a buffer.
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { build } from 'esbuild';
import { describe, expect, it, vi } from 'vitest';
import * as lib from '../../../../src/client/index.ts';
import { Watcher } from '../../../../src/client/watcher.ts';
import { memberForEach } from '../../../support/member-hooks.ts';
import { scratch } from '../../../support/scratch.ts';
import { nextTurn, until } from '../../../support/wait.mjs';

const { dir } = scratch();
let client: lib.Client;
memberForEach((member) => (client = member.client));

const times = <T>(length: number, make: (i: number) => T): T[] => Array.from({ length }, (_, i) => make(i));

describe('changing a returned buffer', () => {
  it('does not change the cache of withLeasing', async () => {
    const cached = lib.withLeasing(client, 'owners/');
    await cached.put('a', 'secret');
    for (let i = 0; i < 3; i++) {
      const { key, value } = await cached.getOne('a');
      expect(`${key}=${value}`).toBe('a=secret');
      for (const bytes of [key, value]) bytes.fill(0);
    }
    expect(cached.connection.ownedKeys).toBe(1);
  });

  it('does not change later reads or the writes of stm', async () => {
    await client.put('a', 'old');
    await lib.stm(client, async (view) => {
      (await view.getBytes('a')).fill(0);
      view.put('b', await view.get('a'));
      (await view.getBytes('b')).fill(0);
    });
    expect(await client.getText('b')).toBe('old');
  });

  it('does not change an item that is put back', async () => {
    const queue = new lib.Queue(client, 'jobs');
    await queue.enqueue('job');
    const item = await queue.take(await lib.Session.create(client));
    item.value.fill(0);
    await item.putBack();
    expect((await queue.dequeue()).text).toBe('job');
  });

  it('does not change the next page', async () => {
    for (const key of ['a1', 'a2', 'a3']) await client.put(key, key);
    const values: string[] = [];
    for await (const { kvs } of client.pages('a', { pageSize: 1 }))
      for (const { key, value } of kvs) {
        values.push(String(value));
        key.fill(0x7a);
      }
    expect(values).toEqual(['a1', 'a2', 'a3']);
  });

  it('does not change the key of a lock or an election, or what observe follows', async () => {
    const session = await lib.Session.create(client);
    const [mutex, election] = [new lib.Mutex(session, 'lock'), new lib.Election(session, 'vote')];
    await mutex.lock();
    await election.campaign('first');
    const leaders = election.observe();
    for (const key of [mutex.key, election.key, ((await leaders.next()).value as lib.KeyValue).key]) key.fill(0x7a);
    await election.proclaim('second');
    expect(String(((await leaders.next()).value as lib.KeyValue).value)).toBe('second');
    await Promise.all([leaders.return(), mutex.unlock(), election.resign()]);
    expect(await client.list('')).toEqual([]);
  });
});

describe('a new watch', () => {
  /** Starts a watch, and completes `read` before the watch is confirmed. Returns the first event's key. */
  async function watchAround(watching: lib.Client, read: () => Promise<unknown>): Promise<string> {
    const open = watching.connection.stream.bind(watching.connection);
    let confirm: () => void;
    const held = new Promise<void>((resolve) => (confirm = resolve));
    vi.spyOn(watching.connection, 'stream').mockImplementation((...args) => held.then(() => open(...args)));
    const watcher = watching.watch('commands/', { prefix: true });
    await read();
    confirm();
    await watcher.ready;
    await client.put('commands/new', '');
    for await (const { events } of watcher) return String(events[0].kv.key);
  }

  /** The client does not see the responses of calls on its connection. */
  const putAsOtherClient = (key: string) => client.connection.call(lib.rpc.KV.put, { key: Buffer.from(key) });

  it('does not replay the past after a cached read', async () => {
    const cached = lib.withLeasing(client, 'owners/');
    await cached.get('settings');
    await client.put('commands/old', '');
    expect(await watchAround(cached, () => cached.get('settings'))).toBe('commands/new');
  });

  it("does not replay the past after a serializable read from a proxy's cache", async () => {
    const outdated = await client.get('settings');
    await client.put('commands/old', '');
    const proxied = lib.withNamespace(client, '', { closeParent: false });
    vi.spyOn(proxied.connection, 'call').mockResolvedValueOnce(outdated);
    expect(await watchAround(proxied, () => proxied.get('settings', { serializable: true }))).toBe('commands/new');
  });

  it.each([
    ['range', (c: lib.Client) => c.get('settings', { serializable: true })],
    [
      'transaction',
      (c: lib.Client) =>
        c
          .txn()
          .then(lib.op.get('settings', { serializable: true }))
          .commit(),
    ],
  ])('of an idle client does not replay the past after an outdated %s of other keys', async (_, read) => {
    const outdated = await read(client);
    await putAsOtherClient('commands/old');
    vi.spyOn(client.connection, 'call').mockResolvedValueOnce(outdated);
    expect(await watchAround(client, () => read(client))).toBe('commands/new');
  });

  it('misses no change after a serializable read of a watched key', async () => {
    const read = () =>
      client.get('commands/a', { serializable: true }).then(() => putAsOtherClient('commands/between'));
    expect(await watchAround(client, read)).toBe('commands/between');
  });

  it('continues after the compaction if the revision of a serializable read is compacted', async () => {
    const outdated = await client.get('settings');
    await putAsOtherClient('commands/older');
    const { header } = await putAsOtherClient('commands/old');
    await client.connection.call(lib.rpc.KV.compact, { revision: header.revision, physical: true });
    vi.spyOn(client.connection, 'call').mockResolvedValueOnce(outdated);
    const skipCompacted = vi.spyOn(Watcher.prototype, 'skipCompacted');
    const read = () =>
      client.get('commands/a', { serializable: true }).then(() => putAsOtherClient('commands/between'));
    expect(await watchAround(client, read)).toBe('commands/between');
    // Behind etcd's proxy, a request for the compacted revision would end other clients' watches.
    expect(skipCompacted).not.toHaveBeenCalled();
    skipCompacted.mockRestore();
  });

  it('misses no change after an uncached read', async () => {
    const cached = lib.withLeasing(client, 'owners/');
    const read = () => cached.get('commands/', { prefix: true }).then(() => client.put('commands/between', ''));
    expect(await watchAround(cached, read)).toBe('commands/between');
  });
});

describe("withLock's signal", () => {
  it.each(['returns', 'throws'])('fires before the release when the work %s, and lock.lost does not', async (end) => {
    const onLost = vi.fn();
    let keysAtAbort: Promise<unknown[]>;
    const run = lib.withLock(client, 'job', (lock, signal) => {
      lock.lost.addEventListener('abort', onLost);
      signal.addEventListener('abort', () => void (keysAtAbort = client.list('job/')));
      if (end === 'throws') throw new RangeError('invalid input');
    });
    await (end === 'throws' ? expect(run).rejects.toThrow('invalid input') : run);
    expect(await keysAtAbort).toHaveLength(1);
    expect(onLost).not.toHaveBeenCalled();
  });

  it('fires when the lock is lost', async () => {
    const run = lib.withLock(client, 'job', async (lock, signal) => {
      await client.delete(lock.key);
      await until('the signal', () => signal.aborted);
      throw signal.reason;
    });
    await expect(run).rejects.toBeInstanceOf(lib.LeaseExpiredError);
  });
});

it.each([
  ['a string', '20'],
  ['a duration object', { valueOf: () => 20 }],
])('runPeriodically repeats its task with an interval that is %s', async (_, everyMs) => {
  const [dues, stop] = [[] as number[], new AbortController()];
  await lib.runPeriodically(client, 'task', { everyMs: everyMs as never, signal: stop.signal }, ({ due }) => {
    if (dues.push(due.getTime()) === 2) stop.abort();
  });
  expect(dues[1] - dues[0]).toBeGreaterThanOrEqual(20);
});

it("closing a namespace ends the sessions and watches of its wrappers, but not its parent's", async () => {
  const tenant = lib.withNamespace(client, 'tenant/', { closeParent: false });
  const nested = lib.withNamespace(tenant, 'team/');
  const [inner, outer] = [await lib.Session.create(nested), await lib.Session.create(client)];
  const [ending, staying] = [nested.watch('a'), client.watch('a')];
  await Promise.all([ending.ready, staying.ready]);
  tenant.close();
  await until('the loss of the session', () => inner.lost.aborted, 10_000);
  await expect(ending[Symbol.asyncIterator]().next()).rejects.toMatchObject({ code: lib.Code.Canceled });
  await client.put('a', '');
  expect((await staying[Symbol.asyncIterator]().next()).value.events).toHaveLength(1);
  expect(outer.lost.aborted).toBe(false);
});

it('locks from two copies of the library compete for one session', async () => {
  const [entryPoint, outfile] = [
    join(import.meta.dirname, '../../../../src/client/index.ts'),
    join(dir, 'library.cjs'),
  ];
  await build({ entryPoints: [entryPoint], bundle: true, platform: 'node', outfile, logLevel: 'error' });
  const other: typeof lib = createRequire(import.meta.url)(outfile);
  const session = await lib.Session.create(client);
  await new lib.Mutex(session, 'report').lock();
  expect(await new other.Mutex(session, 'report').tryLock()).toBe(false);
});

describe("one client's concurrent queue calls", () => {
  it('enqueue with a few requests each, and an abort ends only its own call', async () => {
    const call = vi.spyOn(client.connection, 'call');
    const abort = new AbortController();
    const results = times(60, (i) =>
      new lib.PriorityQueue(client, 'jobs').enqueue(String(i), 5, i === 30 ? { signal: abort.signal } : {}),
    );
    abort.abort();
    await expect(results.splice(30, 1)[0]).rejects.toMatchObject({ reason: 'contextCanceled' });
    await Promise.all(results);
    // A pause of the machine dissolves the line, which costs two more requests for each waiting call.
    expect(call.mock.calls.length).toBeLessThan(10 * 60);
    expect(await client.list('jobs/')).toHaveLength(59);
  });

  it.each(['take', 'dequeue'])('%s with a few requests for each item', async (method) => {
    const [queue, session] = [new lib.Queue(client, 'jobs'), await lib.Session.create(client)];
    const call = vi.spyOn(client.connection, 'call');
    const items = times(32, () => (method === 'take' ? queue.take(session) : queue.dequeue()));
    for (let i = 0; i < 32; i++) await queue.enqueue(String(i));
    expect(new Set((await Promise.all(items)).map(({ text }) => text)).size).toBe(32);
    expect(call.mock.calls.length).toBeLessThan(12 * 32);
  });

  it('do not wait for a call that gets no response', async () => {
    const queue = new lib.PriorityQueue(client, 'jobs');
    vi.spyOn(client.connection, 'call').mockReturnValueOnce(new Promise(() => undefined));
    void queue.enqueue('stuck', 1);
    await queue.enqueue('next', 1);
    expect((await queue.dequeue()).text).toBe('next');
  });

  it('no longer wait for a stalled call once it has held up others', async () => {
    const queue = new lib.PriorityQueue(client, 'jobs');
    const call = vi.spyOn(client.connection, 'call').mockReturnValueOnce(new Promise(() => undefined));
    void queue.enqueue('stuck', 1);
    await queue.enqueue('next', 1);
    call.mockClear();
    const later = queue.enqueue('later', 1);
    await nextTurn();
    expect(call).toHaveBeenCalled();
    await later;
  });

  it('report an error of their own while an earlier consumer waits', async () => {
    const queue = new lib.Queue(client, 'jobs');
    const call = vi.spyOn(client.connection, 'call');
    const first = queue.dequeue();
    await until('the first read', () => call.mock.settledResults.some(({ type }) => type === 'fulfilled'));
    const error = new RangeError('refused');
    call.mockRejectedValueOnce(error);
    const second = queue.dequeue().catch((problem: unknown) => problem);
    expect(await second).toBe(error);
    await queue.enqueue('job');
    expect((await first).text).toBe('job');
  });

  it('pass an item on when the first consumer is aborted', async () => {
    const [queue, abort] = [new lib.Queue(client, 'jobs'), new AbortController()];
    const [first, second] = [queue.dequeue({ signal: abort.signal }), queue.dequeue()];
    abort.abort();
    await expect(first).rejects.toBe(abort.signal.reason);
    await queue.enqueue('job');
    expect((await second).text).toBe('job');
  });
});

it('an RWMutex locks again after its key was deleted', async () => {
  const lock = new lib.RWMutex(await lib.Session.create(client), 'table');
  await lock.lock();
  await client.delete('table/', { prefix: true });
  await until('the loss', () => lock.lost.aborted);
  await lock.lock();
  expect(await client.list('table/')).toHaveLength(1);
});

it('disposing of an RWMutex, a registration and a discovered service leaves no keys', async () => {
  const lock = new lib.RWMutex(await lib.Session.create(client), 'table');
  await lock.lock();
  const registration = await lib.registerService(client, 'web', 'host:80');
  (await lib.discoverService(client, 'web'))[Symbol.dispose]();
  await Promise.all([lock[Symbol.asyncDispose](), registration[Symbol.asyncDispose]()]);
  expect(await client.list('')).toEqual([]);
});
