// Tests locks that are abandoned during an outage. Their keys must be deleted afterwards, so that they block no other
// waiter.
import { describe, expect, it, type TestContext } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { Election, Mutex, observe, Queue, runPeriodically, RWMutex, Session } from '../../../src/client/index.ts';
import { PassThroughLayer } from '../../../src/client/layers/layer.ts';
import { isWriteRequest } from '../../../src/client/failover/retry.ts';
import { errors, RpcError, type Status } from '../../../src/api/status.ts';
import { startMember } from '../../../src/server/embed.ts';
import { until } from '../../support/wait.mjs';

/** Fails unary calls while `away` is set. Keepalives and watches continue, as when only the leader is down. */
class Line extends PassThroughLayer {
  away = false;
  status: Status = errors.noLeader;
  /** If `hangs` is set, the next write is held back, and `late` becomes a function that sends it. */
  late: (() => Promise<unknown>) | undefined;
  hangs = false;
  /** Whether all calls hang. */
  silent = false;
  override call: PassThroughLayer['call'] = (method, request, options) => {
    if (this.away) return Promise.reject(new RpcError(this.status));
    if (!this.silent && !(this.hangs && isWriteRequest(method, request)))
      return this.below.call(method, request, options);
    this.hangs = false;
    this.late = () => this.below.call(method, request);
    return new Promise((_, reject) => {
      const stop = (status: Status) => () => reject(new RpcError(status));
      options?.signal?.addEventListener('abort', stop(errors.contextCanceled));
      if (options?.timeoutMs !== undefined) setTimeout(stop(errors.contextDeadlineExceeded), options.timeoutMs);
    });
  };
}

/** Starts a member with two sessions. The calls of `session` pass through `line`, and those of `other` never fail. */
async function setUp({ onTestFinished }: TestContext) {
  const member = await startMember();
  onTestFinished(() => member.close());
  const line = new Line(member.client.connection);
  const session = await Session.create(new Client(line));
  const other = await Session.create(member.client);
  const keys = async (): Promise<number> => (await member.client.get('m/', { prefix: true, countOnly: true })).count;
  const keysAre = (count: number): Promise<boolean> => until(`${count} keys`, async () => (await keys()) === count);
  return { line, session, other, keys, keysAre };
}

interface Place {
  enter(options?: { signal?: AbortSignal }): Promise<void>;
  leave(options?: { timeoutMs?: number }): Promise<void>;
}
const kinds: [string, (session: Session) => Place][] = [
  [
    'Mutex',
    (s) => {
      const mutex = new Mutex(s, 'm');
      return { enter: (o) => mutex.lock(o), leave: (o) => mutex.unlock(o) };
    },
  ],
  [
    'Election',
    (s) => {
      const election = new Election(s, 'm');
      return { enter: (o) => election.campaign('me', o), leave: (o) => election.resign(o) };
    },
  ],
  [
    'RWMutex',
    (s) => {
      const mutex = new RWMutex(s, 'm');
      return { enter: (o) => mutex.lock(o), leave: (o) => mutex.unlock(o) };
    },
  ],
];

describe.concurrent.each(kinds)('%s', (_kind, placeOf) => {
  it('deletes its key after an outage during which the wait was aborted', async (context) => {
    const { line, session, other, keys, keysAre } = await setUp(context);
    const holder = placeOf(other);
    await holder.enter();
    const abort = new AbortController();
    const place = placeOf(session);
    const waiting = expect(place.enter({ signal: abort.signal })).rejects.toThrow('enough');
    await keysAre(2);
    line.away = true;
    abort.abort(new Error('enough'));
    await waiting;
    line.away = false;
    await keysAre(1);
    // The lock object whose wait was aborted can queue again immediately.
    const again = place.enter();
    await keysAre(2);
    await holder.leave();
    await again;
    await place.leave();
    expect(await keys()).toBe(0);
  });

  it('passes to the next waiter after an outage during which the release failed', async (context) => {
    const { line, session, other, keys, keysAre } = await setUp(context);
    const place = placeOf(session);
    await place.enter();
    line.away = true;
    await expect(place.leave()).rejects.toThrow('no leader');
    const next = placeOf(other).enter();
    await keysAre(2);
    line.away = false;
    await next;
    expect(await keys()).toBe(1);
  });

  it('deletes its key when the acquiring write is applied after the caller timed out', async (context) => {
    const { line, session, other, keysAre } = await setUp(context);
    const place = placeOf(session);
    line.hangs = true;
    await expect(place.enter({ signal: AbortSignal.timeout(20) })).rejects.toThrow('timeout');
    await line.late?.();
    await keysAre(0);
    const next = placeOf(other);
    await next.enter();
    await next.leave();
  });

  it('keeps a reacquired key when an earlier, timed-out release is applied late', async (context) => {
    const { line, session, keys, keysAre } = await setUp(context);
    const place = placeOf(session);
    await place.enter();
    line.hangs = true;
    const { late } = line;
    const gone = place.leave({ timeoutMs: 20 }).catch(() => undefined);
    await until('the write to hang', () => Promise.resolve(line.late !== late));
    await gone;
    await keysAre(0);
    const again = placeOf(session);
    await again.enter();
    await line.late?.();
    expect(await keys()).toBe(1);
  });

  it('rejects a repeated release until its key is gone', async (context) => {
    const { line, session, keys } = await setUp(context);
    const place = placeOf(session);
    await place.enter();
    line.away = true;
    for (let i = 0; i < 2; i++) await expect(place.leave()).rejects.toThrow('no leader');
    line.away = false;
    await place.leave();
    expect(await keys()).toBe(0);
  });

  it('repeats a release that a frozen member does not answer', async (context) => {
    const { line, session, keys } = await setUp(context);
    const place = placeOf(session);
    await place.enter();
    line.hangs = true;
    await place.leave();
    expect(await keys()).toBe(0);
  });

  it('retries the release during a brief outage', async (context) => {
    const { line, session, keys } = await setUp(context);
    const place = placeOf(session);
    await place.enter();
    line.away = true;
    setTimeout(() => (line.away = false), 10);
    await place.leave();
    expect(await keys()).toBe(0);
    await place.enter();
    await place.leave();
  });
});

describe.concurrent('a write that a frozen member does not answer', () => {
  it('is repeated by Session.create and close', async (context) => {
    const { line, session } = await setUp(context);
    const { client } = session;
    line.hangs = true;
    const created = await Session.create(client, { timeoutMs: 3000 });
    line.hangs = true;
    await created.close({ timeoutMs: 3000 });
    expect(await client.leases()).not.toContain(created.lease);
  });

  it('is repeated by lock(), and its late copy leaves no key', async (context) => {
    const { line, session, keysAre } = await setUp(context);
    const { client } = session;
    const mutex = new Mutex(await Session.create(client), 'm');
    line.hangs = true;
    await mutex.lock();
    await mutex.unlock();
    await line.late();
    await keysAre(0);
  });

  it.for(['take', 'done', 'putBack'])('is repeated by %s, and its late copy has no effect', async (step, context) => {
    const { line, session } = await setUp(context);
    const { client } = session;
    const [queue, worker] = [new Queue(client, 'q'), await Session.create(client)];
    await queue.enqueue('job');
    line.hangs = step === 'take';
    const item = await queue.take(worker);
    line.hangs = step !== 'take';
    await (step === 'putBack' ? item.putBack() : item.done());
    await line.late();
    expect((await client.list('')).map(({ value }) => String(value))).toEqual(step === 'putBack' ? ['job'] : []);
  });
});

it.concurrent('runPeriodically continues after an outage in which its calls time out', async (context) => {
  const { line } = await setUp(context);
  line.status = errors.contextDeadlineExceeded;
  const stop = new AbortController();
  let runs = 0;
  await runPeriodically(new Client(line), 'task', { everyMs: 10, signal: stop.signal }, () => {
    if (++runs === 2) stop.abort();
    line.away = runs === 1;
    setTimeout(() => (line.away = false), 100);
  });
  expect(runs).toBe(2);
});

it.concurrent("an election observer's iterator can be closed while no member responds", async (context) => {
  const { line } = await setUp(context);
  line.silent = true;
  const loop = observe(new Client(line), Buffer.from('m/'));
  const next = loop.next();
  expect(await loop.return()).toEqual({ done: true, value: undefined });
  expect(await next).toEqual({ done: true, value: undefined });
});
