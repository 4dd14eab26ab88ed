// Tests the messages that the watch proxy exchanges with its clients and with the members.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { Event } from '../../../../src/api/gen/mvccpb.ts';
import { Watch } from '../../../../src/api/gen/methods.ts';
import { Code, errors, formatGrpcStatus } from '../../../../src/api/status.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { processMetricReaders } from '../../../../src/host/process-metrics.ts';
import { ProxyMetrics } from '../../../../src/server/proxy/metrics.ts';
import { RangeCache } from '../../../../src/server/proxy/range-cache.ts';
import { ProxyUpstream } from '../../../../src/server/proxy/upstream.ts';
import { EncodedEventBatch } from '../../../../src/server/proxy/event-batch.ts';
import { WatchProxy } from '../../../../src/server/proxy/watch-proxy.ts';
import { GrpcHandlerTable } from '../../../../src/wire/call.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { sleep } from '../../../support/wait.mjs';
import { ClientCall, FakeMembers, type MemberStream, flushTasks } from './fake-members.ts';

let clock: FakeClock;
let members: FakeMembers;
let table: GrpcHandlerTable;
let cache: RangeCache;
let metrics: ProxyMetrics;
const clients: ClientCall[] = [];
beforeEach(() => {
  clock = new FakeClock({ startMs: 1000 });
  members = new FakeMembers();
  table = new GrpcHandlerTable();
  metrics = new ProxyMetrics({ ...processMetricReaders, startSeconds: () => 0 });
  cache = new RangeCache(metrics.cacheKeys, clock);
  new WatchProxy({ upstream: new ProxyUpstream(members, clock, false), metrics, cache, log: silentLog }).register(
    table,
  );
});
afterEach(async () => {
  for (const c of clients.splice(0)) await c.cancel();
  // Disconnected clients must leave no timer, stream or watcher behind.
  for (let i = 0; i < 6 && clock.step(); i++) await flushTasks();
  expect([clock.idle, members.streams.every((s) => s.cancelled || s.ended), metrics.watchersCoalescing.value]).toEqual([
    true,
    true,
    0,
  ]);
});

const key = Buffer.from('k');
const header = (revision: number): object => ({ header: { clusterId: 1n, memberId: 2n, revision, raftTerm: 3 } });
function client(metadata = {}): ClientCall {
  const call = new ClientCall(table, Watch.watch, metadata);
  clients.push(call);
  return call;
}
/** Creates a client's watch while the member is at `revision`, and returns the client's response. */
async function create(call: ClientCall, request: object = {}, revision = 10): Promise<unknown> {
  await call.send({ createRequest: { key, ...request } });
  await members.calls.pop()?.respond(header(revision));
  return call.take()[0];
}
const stream = (): MemberStream => members.streams.at(-1) as MemberStream;
/** Summarises the requests that the member has received since the last call. */
const asked = (): unknown[] =>
  stream()
    .sent.splice(0)
    .map((m) => {
      const c = m['createRequest'] as { startRevision: number } | undefined;
      if (c !== undefined) return `from ${c.startRevision}`;
      return m['cancelRequest'] === undefined
        ? 'progress'
        : `cancel ${(m['cancelRequest'] as { watchId: number }).watchId}`;
    });
const confirm = (watchId: number, revision = 10): void =>
  stream().respond({ created: true, watchId, ...header(revision) });
const put = (modRevision: number, value = ''): object => ({
  type: 0,
  kv: { key, value: Buffer.from(value), modRevision },
});
const del = (modRevision: number): object => ({ type: 1, kv: { key, modRevision } });
const events = (watchId: number, ...list: readonly object[]): void => {
  const last = list.at(-1) as { kv: { modRevision: number } };
  stream().respond({ watchId, events: list, ...header(last.kv.modRevision) });
};
const mark = (watchId: number, revision: number): void => stream().respond({ watchId, ...header(revision) });
/** Returns the client's new watch responses, formatted as `id: type@revision`. */
const seen = (call: ClientCall): string[] =>
  call.take().map((m) => {
    const list = m['events'] as { type: number; kv: { modRevision: number } }[];
    const tail = m['fragment'] === true ? ' …' : '';
    return `${String(m['watchId'])}: ${list.map((e) => `${e.type === 1 ? 'del' : 'put'}@${e.kv.modRevision}`).join(' ')}${tail}`;
  });

describe('watch proxy create request', () => {
  it('starts after the revision in the created response when no revision is given', async () => {
    const a = client({ token: 'ann' });
    await a.send({ createRequest: { key } });
    expect(members.calls[0]).toMatchObject({
      method: 'Range',
      request: { key, serializable: true, countOnly: true, limit: 1 },
      options: { metadata: { token: 'ann' } },
    });
    expect(a.take()).toEqual([]);
    await members.calls.pop()?.respond(header(10));
    expect(a.take()).toMatchObject([{ created: true, canceled: false, watchId: 0, ...header(10) }]);
    // The upstream watch starts one revision early, so that the member can send progress notifications for it.
    expect([asked(), stream().options.metadata]).toEqual([['from 10'], { token: 'ann' }]);
    confirm(0);
    events(0, put(10));
    events(0, put(11));
    expect(seen(a)).toEqual(['0: put@11']);
  });

  it("starts at revision 1 when the member's response has no header", async () => {
    const a = client();
    await a.send({ createRequest: { key } });
    await members.calls.pop()?.respond({});
    expect([a.take(), asked()]).toMatchObject([[{ created: true, header: { revision: 0 } }], ['from 1']]);
  });

  it("returns the store's current revision when a start revision is given", async () => {
    expect(await create(client(), { startRevision: 4 })).toMatchObject({ created: true, ...header(10) });
    expect(asked()).toEqual(['from 3']);
  });

  it('sends an empty key upstream as a zero byte', async () => {
    await client().send({ createRequest: { key: new Uint8Array(0), rangeEnd: Uint8Array.of(0) } });
    expect(members.calls[0]?.request).toMatchObject({ key: Buffer.of(0), rangeEnd: Buffer.of(0) });
    await members.calls.pop()?.respond(header(10));
    expect(stream().sent[0]).toMatchObject({
      createRequest: { key: Buffer.of(0), rangeEnd: Buffer.of(0), prevKv: false },
    });
  });

  it("uses the client's watch ID, or assigns the next free one", async () => {
    const a = client();
    const ids = [];
    for (const watchId of [0, 1, 0, 0, -5]) ids.push(((await create(a, { watchId })) as { watchId: number }).watchId);
    expect(ids).toEqual([0, 1, 2, 3, -5]);
    const twice = {
      created: true,
      canceled: true,
      watchId: -1,
      cancelReason: 'mvcc: duplicate watch ID provided on the WatchStream',
    };
    expect(await create(a, { watchId: -5 })).toMatchObject({ ...twice, ...header(10) });
    await a.send({ cancelRequest: { watchId: -5 } }, { cancelRequest: { watchId: 99 } });
    expect(a.take()).toMatchObject([{ canceled: true, created: false, watchId: -5, ...header(10) }]);
    expect(await create(a, { watchId: -5 })).toMatchObject({ created: true, canceled: false, watchId: -5 });
  });

  it.each([
    [{ startRevision: -1 }, errors.compacted.message],
    [{ rangeEnd: Buffer.from('k') }, 'mvcc: watcher range is empty'],
    [{ rangeEnd: Buffer.from('a') }, 'mvcc: watcher range is empty'],
  ])('rejects %j without an upstream call', async (request, cancelReason) => {
    const a = client();
    await a.send({ createRequest: { key, ...request } });
    expect(a.take()).toMatchObject([{ created: true, canceled: true, watchId: -1, cancelReason }]);
    expect([members.calls, a.status]).toEqual([[], undefined]);
  });

  it.each([{ rangeEnd: Buffer.from('l') }, { rangeEnd: Uint8Array.of(0) }, {}])(
    'accepts the non-empty range %j',
    async (request) => {
      expect(await create(client(), request)).toMatchObject({ created: true, canceled: false });
    },
  );

  it('cancels the watch on permission denied, and ends the stream on "no leader"', async () => {
    const a = client({ hasleader: 'true' });
    await a.send({ createRequest: { key } });
    await members.calls.pop()?.reject(errors.permissionDenied);
    expect(a.take()).toMatchObject([{ created: true, canceled: true, cancelReason: errors.permissionDenied.message }]);
    await a.send({ createRequest: { key } });
    await members.calls.pop()?.reject(errors.noLeader);
    expect([a.status, a.take()]).toEqual([errors.noLeader, []]);
  });

  it('retries while members are unavailable, unless the proxy is closing', async () => {
    const a = client();
    const away = { code: Code.Unavailable, message: 'away' };
    await a.send({ createRequest: { key } });
    await members.calls.pop()?.reject(away);
    while (members.calls.length === 0) await sleep(20);
    expect(a.take()).toEqual([]);
    members.closed = true;
    await members.calls.pop()?.reject(away);
    expect(a.take()).toMatchObject([{ canceled: true, cancelReason: 'away' }]);
  });

  it('retries at most 128 permission checks at once, and completes all after the outage', async () => {
    const waiting = Array.from({ length: 150 }, () => client());
    await Promise.all(waiting.map((call, i) => call.send({ createRequest: { key: Buffer.from(`k${i}`) } })));
    expect(members.calls).toHaveLength(waiting.length);
    vi.useFakeTimers({ toFake: ['setTimeout'] });
    try {
      await Promise.all(
        members.calls.splice(0).map((call) => call.reject({ code: Code.Unavailable, message: 'down' })),
      );
      await vi.runAllTimersAsync();
    } finally {
      vi.useRealTimers();
    }
    expect(members.calls).toHaveLength(128);
    while (members.calls.length > 0) await members.calls.shift()?.respond(header(10));
    for (const call of waiting) expect(call.take()).toMatchObject([{ created: true, canceled: false }]);
  });

  it('shares a permission check only with identical checks not yet sent', async () => {
    const [a, b, c] = [client(), client(), client()];
    for (const call of [a, b, c]) await call.send({ createRequest: { key } });
    // The permission check for `a` was sent before `b` and `c` arrived and may be outdated, so `b` and `c` share a
    // second check.
    expect(members.calls).toHaveLength(1);
    await members.calls.pop()?.respond(header(10));
    expect([a, b, c].map((call) => call.take().length)).toEqual([1, 0, 0]);
    expect(members.calls).toHaveLength(1);
    await members.calls.pop()?.respond(header(12));
    expect([b, c].map((call) => call.take().length)).toEqual([1, 1]);
    expect(members.calls).toEqual([]);
    await client().send({ createRequest: { key } });
    await client().send({ createRequest: { key: Buffer.from('other') } });
    await client({ token: 'ann' }).send({ createRequest: { key } });
    expect(members.calls).toHaveLength(3);
    for (const call of members.calls.splice(0)) await call.respond(header(12));
  });

  it('keeps a shared permission check until its last client has left', async () => {
    const [a, b, c] = [client(), client(), client()];
    for (const call of [a, b, c]) await call.send({ createRequest: { key } });
    await members.calls.pop()?.respond(header(10));
    const shared = members.calls.pop()!;
    await b.cancel();
    expect(shared.options.waitSignal?.aborted).toBe(false);
    await c.cancel();
    expect(shared.options.waitSignal?.aborted).toBe(true);
    expect(shared.options.signal).toBeUndefined();
    const late = client();
    await late.send({ createRequest: { key } });
    await shared.reject(errors.contextCanceled);
    expect(members.calls[0]?.options.waitSignal?.aborted).toBe(false);
    await members.calls.pop()?.respond(header(12));
    expect(late.take()).toMatchObject([{ created: true, canceled: false }]);
  });

  it('sends no permission check for a client that left while it was queued', async () => {
    const [staying, leaving] = [client(), client()];
    for (const call of [staying, leaving]) await call.send({ createRequest: { key } });
    await leaving.cancel();
    await members.calls.pop()?.respond(header(10));
    expect(staying.take()).toMatchObject([{ created: true, canceled: false }]);
    expect(members.calls).toEqual([]);
  });

  it('is answered before later requests on the same stream', async () => {
    const a = client();
    await a.send(
      { createRequest: { key, watchId: 7 } },
      { cancelRequest: { watchId: 7 } },
      { createRequest: { key, startRevision: -1 } },
    );
    expect(a.take()).toEqual([]);
    await members.calls.pop()?.respond(header(10));
    expect(a.take().map((m) => [m['watchId'], m['created'], m['canceled']])).toEqual([
      [7, true, false],
      [7, false, true],
      [-1, true, true],
    ]);
  });

  it('pauses the client while 1024 requests are queued', async () => {
    const a = client();
    const many = Array.from({ length: 1023 }, () => ({ cancelRequest: { watchId: 1 } }));
    await a.send({ createRequest: { key } }, ...many.slice(1));
    expect(a.paused).toBe(false);
    await a.send(...many.slice(0, 1));
    expect(a.paused).toBe(true);
    await members.calls.pop()?.respond(header(10));
    expect(a.paused).toBe(false);
  });
});

describe('watch proxy events', () => {
  it('reach each watcher exactly once, from its start revision', async () => {
    const [a, b] = [client(), client()];
    await create(a, { startRevision: 5 });
    await create(a, { startRevision: 7, watchId: 3 });
    await create(b, { startRevision: 9 });
    expect(asked()).toEqual(['from 4']);
    confirm(0);
    events(0, put(5), put(6), put(7), del(8));
    expect([seen(a), seen(b)]).toEqual([['0: put@5 put@6 put@7 del@8', '3: put@7 del@8'], []]);
    events(0, put(9));
    expect([seen(a), seen(b)]).toEqual([['0: put@9', '3: put@9'], ['0: put@9']]);
    expect(metrics.watchersCoalescing.value).toBe(2);
  });

  it("come in small responses after a watcher's creation, with no header ahead of them", async () => {
    const [early, late] = [client(), client()];
    await create(early, { startRevision: 11 });
    await create(late, { startRevision: 11 }, 14);
    confirm(0);
    const list = [11, 12, 13, 13, 14, 15].map((revision) => put(revision, 'x'.repeat(400_000)));
    stream().respond({ watchId: 0, events: list, ...header(99) });
    const responses = (call) =>
      call.take().map((m) => ({ header: m.header.revision, revisions: m.events.map(({ kv }) => kv.modRevision) }));
    expect(responses(early)).toEqual([
      { header: 12, revisions: [11, 12] },
      { header: 13, revisions: [13, 13] },
      { header: 15, revisions: [14, 15] },
    ]);
    expect(responses(late)).toEqual([
      { header: 14, revisions: [11, 12, 13, 13, 14] },
      { header: 15, revisions: [15] },
    ]);
  });

  it('are filtered by NOPUT and NODELETE', async () => {
    const a = client();
    // Filter 0 is NOPUT, and filter 1 is NODELETE.
    await create(a, { filters: [0], watchId: 1 });
    await create(a, { filters: [1], watchId: 2 });
    await create(a, { filters: [0, 1], watchId: 3 });
    confirm(0);
    events(0, put(11), del(12));
    events(0, put(13));
    expect(seen(a)).toEqual(['1: del@12', '2: put@11', '2: put@13']);
  });

  it('are split into fragments below 2 MiB for watchers that request it', async () => {
    const a = client();
    await create(a, { fragment: true, watchId: 1 });
    await create(a, { watchId: 2 });
    confirm(0);
    const mib = 1024 * 1024;
    const around = new EncodedEventBatch([put(11, 'x'.repeat(mib)) as Event]).whole.length - mib;
    const sized = (bytes: number): object => put(11, 'x'.repeat(bytes - around));
    events(0, sized(mib), sized(mib), sized(mib - 1), put(11));
    expect(seen(a)).toEqual(['1: put@11 …', '1: put@11 put@11 …', '1: put@11', '2: put@11 put@11 put@11 put@11']);
  });

  it('invalidate cached ranges of their keys', async () => {
    cache.add(cache.begin(key, new Uint8Array(0)), 'kept', 0, key);
    await create(client());
    confirm(0);
    expect(cache.get('kept')).toBeDefined();
    events(0, put(11));
    expect(cache.get('kept')).toBeUndefined();
  });

  it('invalidate the cache once for a large batch', async () => {
    cache.add(cache.begin(key, new Uint8Array(0)), 'watched', 0, key);
    cache.add(cache.begin(Buffer.from('x'), Buffer.from('y')), 'unrelated', 0, key);
    await create(client(), { rangeEnd: Buffer.from('l') });
    confirm(0);
    const invalidate = vi.spyOn(cache, 'invalidate');
    events(0, ...Array.from({ length: 257 }, () => del(11)));
    expect(invalidate).toHaveBeenCalledTimes(1);
    expect([cache.get('watched'), cache.get('unrelated')]).toEqual([undefined, key]);
  });

  it.each([
    [5, 105, true],
    [5, 106, false],
    [499, 500, true],
    [499, 501, false],
  ])('from revisions %i and %i of 500 share an upstream watch: %s', async (first, second, isShared) => {
    for (const startRevision of [first, second]) await create(client(), { startRevision }, 500);
    expect(metrics.watchersCoalescing.value).toBe(Number(isShared));
  });

  it('use a separate upstream stream for each auth token', async () => {
    await create(client());
    await create(client({ token: 'ann' }));
    await create(client({ token: 'ann' }));
    expect(members.streams.map((s) => [s.options.metadata, s.sent.length])).toEqual([
      [{}, 1],
      [{ token: 'ann' }, 1],
    ]);
  });
});

describe('watch proxy progress notifications', () => {
  it('reach only watchers that enabled them and whose start revision is reached', async () => {
    const a = client();
    await create(a, { watchId: 1 });
    await create(a, { watchId: 2, progressNotify: true });
    await create(a, { watchId: 3, progressNotify: true, startRevision: 13 });
    confirm(0);
    for (const revision of [10, 11, 12]) mark(0, revision);
    expect(a.take().map((m) => [m['watchId'], (m['header'] as { revision: number }).revision])).toEqual([
      [2, 10],
      [2, 11],
      [2, 12],
      [3, 12],
    ]);
  });

  it("are requested upstream every second until all of the client's watches are synced", async () => {
    const a = client();
    await a.send({ progressRequest: {} });
    expect(members.streams).toEqual([]);
    await create(a);
    await create(a, { key: Buffer.from('other') });
    expect(asked()).toEqual(['from 10', 'from 10']);
    confirm(0);
    confirm(1);
    const began = clock.mono();
    await a.send({ progressRequest: {} }, { progressRequest: {} });
    expect(asked()).toEqual(['progress', 'progress']);
    expect(clock.fire()).toBe(true);
    expect([clock.mono() - began, asked()]).toEqual([1000, ['progress']]);
    // A progress notification for one watch says nothing about the others.
    mark(0, 12);
    await flushTasks();
    expect(a.take()).toEqual([]);
    mark(-1, 12);
    await flushTasks();
    expect(a.take()).toMatchObject([{ watchId: -1, created: false, canceled: false, ...header(12) }]);
    mark(-1, 13);
    await flushTasks();
    expect(a.take()).toEqual([]);
    clock.fire();
    expect([asked(), clock.idle]).toEqual([[], true]);
  });

  it('are not blocked for other clients by a watcher at a future revision', async () => {
    const [a, b] = [client(), client()];
    await create(a, { startRevision: 1000, progressNotify: true });
    await create(b, { key: Buffer.from('other') });
    expect(asked()).toEqual(['from 10', 'from 10']);
    confirm(0);
    confirm(1);
    for (const call of [a, b]) await call.send({ progressRequest: {} });
    events(0, put(11));
    mark(0, 11);
    mark(-1, 11);
    expect([seen(a), seen(b)]).toEqual([[], ['-1: ']]);
    expect(await create(b, {}, 11)).toMatchObject(header(11));
    events(0, put(999), put(1000));
    expect(seen(a)).toEqual(['0: put@1000']);
  });

  it('wait for unconfirmed watches, but not for disconnected clients', async () => {
    const [a, b] = [client(), client()];
    await create(a);
    await create(a, { key: Buffer.from('other') });
    confirm(0);
    await a.send({ progressRequest: {} });
    await create(b);
    await b.send({ progressRequest: {} });
    await b.cancel();
    // The second watch is not confirmed yet, so this notification does not cover it.
    mark(-1, 12);
    await flushTasks();
    expect(a.take()).toEqual([]);
    confirm(1);
    mark(-1, 12);
    await flushTasks();
    expect(a.take()).toMatchObject([{ watchId: -1, ...header(12) }]);
  });

  it('are held for a slow client until it has received the earlier events', async () => {
    const a = client();
    await create(a);
    confirm(0);
    await a.send({ progressRequest: {} });
    a.reads = false;
    events(0, put(11, 'x'.repeat(5 * 1024 * 1024)));
    await create(client());
    confirm(1);
    mark(-1, 12);
    await flushTasks();
    expect(seen(a)).toEqual(['0: put@11']);
    await a.read();
    confirm(2);
    mark(-1, 12);
    await flushTasks();
    expect(a.take()).toMatchObject([{ watchId: -1, ...header(12) }]);
  });
});

describe('a proxied watcher with much history', () => {
  /** Starts a current watcher on the main stream, and one that is far behind. */
  async function start() {
    const [current, behind] = [client(), client()];
    await create(current, { key: Buffer.from('other') }, 500);
    confirm(0, 500);
    await create(behind, { startRevision: 5 }, 500);
    confirm(0, 500);
    const [main, side] = members.streams;
    main.sent.length = 0;
    return { current, behind, main, side };
  }

  it("does not delay other clients' progress, and moves to their stream without repeating an event", async () => {
    const { current, behind, main, side } = await start();
    side.respond({ watchId: 0, events: [put(5)], ...header(500) });
    expect(main.sent).toEqual([]);
    for (const call of [current, behind]) await call.send({ progressRequest: {} });
    main.respond({ watchId: -1, ...header(500) });
    expect([seen(current), seen(behind)]).toEqual([['-1: '], ['0: put@5']]);
    side.respond({ watchId: -1, ...header(500) });
    expect(main.sent.at(-1)).toMatchObject({ createRequest: { key, startRevision: 500 } });
    main.respond({ created: true, watchId: 1, ...header(501) });
    side.respond({ watchId: 0, events: [put(501)], ...header(501) });
    expect(side.cancelled).toBe(false);
    main.respond({ watchId: 1, events: [put(501), put(502)], ...header(502) });
    expect(seen(behind)).toEqual(['-1: ', '0: put@501', '0: put@502']);
    expect(side.cancelled).toBe(true);
  });

  it('survives a compaction during that move', async () => {
    const { behind, main, side } = await start();
    clock.advance(50);
    expect(side.sent.at(-1)).toEqual({ progressRequest: {} });
    side.respond({ watchId: -1, ...header(500) });
    main.respond({ created: true, watchId: 1, ...header(510) });
    main.respond({ canceled: true, watchId: 1, compactRevision: 510, ...header(510) });
    side.respond({ watchId: 0, events: [put(511)], ...header(511) });
    expect(seen(behind)).toEqual(['0: put@511']);
    expect(main.sent.at(-1)).toMatchObject({ createRequest: { startRevision: 511 } });
  });

  it('shares one of 16 side streams with others like it', async () => {
    for (let i = 0; i < 20; i++) await create(client(), { key: Buffer.from(`k${i}`), startRevision: 5 }, 500);
    expect(members.streams).toHaveLength(16);
  });
});

describe('watch proxy with a slow client', () => {
  const half = 'x'.repeat(2 * 1024 * 1024 - 100);

  it('detaches it from the shared watch above 4 MiB of backlog, and resumes without a gap', async () => {
    const [a, b] = [client(), client()];
    await create(a);
    await create(b);
    asked();
    confirm(0);
    a.reads = false;
    events(0, put(11, half));
    events(0, put(12, half));
    expect([a.paused, metrics.watchersCoalescing.value]).toEqual([false, 1]);
    events(0, put(13, 'y'.repeat(500)));
    events(0, put(14));
    expect([a.paused, metrics.watchersCoalescing.value]).toEqual([true, 0]);
    expect([seen(a), seen(b)]).toEqual([
      ['0: put@11', '0: put@12', '0: put@13'],
      ['0: put@11', '0: put@12', '0: put@13', '0: put@14'],
    ]);
    await a.read();
    // The client catches up on a separate upstream watch, which merges with the shared one at the same revision.
    expect([a.paused, asked()]).toEqual([false, ['from 13']]);
    confirm(1);
    events(1, put(14));
    expect([seen(a), asked(), metrics.watchersCoalescing.value]).toEqual([['0: put@14'], ['cancel 1'], 1]);
    events(0, put(15));
    expect([seen(a), seen(b)]).toEqual([['0: put@15'], ['0: put@15']]);
  });

  it('keeps its quiet watchers attached, and resumes the others at the first event that they want', async () => {
    const a = client();
    await create(a, { filters: [1], progressNotify: true });
    await create(a, { key: Buffer.from('quiet') });
    confirm(0);
    confirm(1);
    asked();
    a.reads = false;
    events(0, put(11, half), put(12, half), put(13, half));
    a.take();
    mark(0, 15);
    events(0, del(20));
    expect({ asked: asked(), seen: seen(a) }).toEqual({ asked: [], seen: [] });
    events(0, del(30), put(40), put(41));
    await a.read();
    expect(asked()).toEqual(['cancel 0', 'from 39']);
  });

  it('starts no new upstream watches for it until it reads again', async () => {
    const a = client();
    await create(a);
    confirm(0);
    a.reads = false;
    events(0, put(11, half), put(12, half), put(13, half));
    events(0, put(14));
    asked();
    expect(await create(a, { watchId: 5, startRevision: 3 })).toMatchObject({ events: expect.anything() });
    await a.send({ progressRequest: {} });
    expect(asked().filter((what) => what !== 'progress')).toEqual([]);
    await a.read();
    expect(
      stream()
        .sent.filter((m) => m['createRequest'] !== undefined)
        .map((m) => (m['createRequest'] as { startRevision: number }).startRevision),
    ).toEqual([13, 2]);
  });
});

describe('watch proxy cancellation', () => {
  it('cancels the upstream watch only when its last watcher is cancelled', async () => {
    const [a, b] = [client(), client()];
    await create(a);
    await create(b);
    await create(a, { watchId: 1, key: Buffer.from('other') });
    confirm(0);
    confirm(1);
    asked();
    await a.send({ cancelRequest: { watchId: 0 } });
    expect(asked()).toEqual([]);
    await b.cancel();
    expect(asked()).toEqual(['cancel 0']);
    events(0, put(11));
    events(1, put(12));
    expect([seen(a), seen(b)]).toEqual([['0: ', '1: put@12'], []]);
    await a.cancel();
    expect(stream().cancelled).toBe(true);
    // The next client gets a new upstream stream and watch.
    await create(client());
    expect([members.streams.length, asked()]).toEqual([2, ['from 10']]);
  });

  it('reports a compaction to every watcher and frees the watch ID', async () => {
    const [a, b] = [client(), client()];
    for (const call of [a, b]) await create(call, { startRevision: 3 });
    confirm(0);
    stream().respond({ watchId: 0, canceled: true, compactRevision: 8, ...header(10) });
    for (const call of [a, b])
      expect(call.take()).toMatchObject([
        { watchId: 0, canceled: true, compactRevision: 8, cancelReason: '', ...header(10) },
      ]);
    expect(await create(a, { watchId: 0 })).toMatchObject({ created: true, canceled: false });
  });

  it('reports a compaction only to the watchers that need a compacted revision', async () => {
    const [a, b] = [client(), client()];
    await create(a, { startRevision: 7 });
    await create(b, { startRevision: 8 });
    confirm(0);
    asked();
    stream().respond({ watchId: 0, canceled: true, compactRevision: 8, ...header(10) });
    expect(a.take()).toMatchObject([{ canceled: true, compactRevision: 8 }]);
    expect(asked()).toEqual(['cancel 0', 'from 7']);
    confirm(1);
    events(1, put(8));
    expect(seen(b)).toEqual(['0: put@8']);
  });

  it('forwards the upstream cancel reason', async () => {
    const a = client();
    await create(a);
    confirm(0);
    stream().respond({ watchId: 0, canceled: true, cancelReason: 'why', ...header(10) });
    expect(a.take()).toMatchObject([{ canceled: true, compactRevision: 0, cancelReason: 'why' }]);
  });

  it.each(['authOldRevision', 'invalidAuthToken'] as const)(
    'ends client streams with a retryable status when the token is stale (%s)',
    async (name) => {
      const retried = { code: Code.Unavailable, message: errors.invalidAuthToken.message };
      const [a, b] = [client({ token: 'ann' }), client({ token: 'ann' })];
      for (const call of [a, b]) await create(call);
      stream().respond({
        created: true,
        canceled: true,
        watchId: -1,
        cancelReason: formatGrpcStatus(errors[name]),
        ...header(10),
      });
      expect([a.status, b.status]).toEqual([retried, retried]);
      const c = client({ token: 'bob' });
      await create(c);
      await stream().end(errors[name]);
      expect(c.status).toEqual(retried);
    },
  );

  it('ends the client stream when a member refuses to resume a watch for lack of permission', async () => {
    const a = client({ token: 'ann' });
    await create(a);
    const cancelReason = formatGrpcStatus(errors.permissionDenied);
    stream().respond({ created: true, canceled: true, watchId: -1, cancelReason, ...header(10) });
    expect(a.status).toMatchObject({ code: Code.Unavailable });
  });

  it('resumes a quiet watch after a compaction, when its client returns with a new token', async () => {
    await create(client({ token: 'old' }));
    confirm(0);
    mark(0, 30);
    await stream().end(errors.invalidAuthToken);
    const again = client({ token: 'new' });
    await create(again, { startRevision: 10 }, 30);
    confirm(0, 30);
    stream().respond({ watchId: 0, canceled: true, compactRevision: 25, ...header(0) });
    await flushTasks();
    expect({ upstream: asked().at(-1), responses: again.take() }).toEqual({ upstream: 'from 30', responses: [] });
  });

  it('ends client streams with the status of a rejected upstream stream', async () => {
    const [a, b] = [client(), client()];
    for (const call of [a, b]) await create(call);
    confirm(0);
    const status = { code: Code.PermissionDenied, message: 'no' };
    await stream().end(status);
    expect([a.status, b.status]).toEqual([status, status]);
  });

  it('uses the message of a non-gRPC error as the cancel reason', async () => {
    members.unreachable = new Error('no way there');
    const a = client();
    await a.send({ createRequest: { key } });
    await members.calls.pop()?.respond(header(10));
    expect(a.take()[1]).toMatchObject({ canceled: true, compactRevision: 0, cancelReason: 'no way there' });
  });

  it('opens no upstream stream if the client cancels during the permission check', async () => {
    const a = client();
    await a.send({ createRequest: { key } });
    await a.cancel();
    await members.calls.pop()?.respond(header(10));
    expect([a.take(), members.streams]).toEqual([[], []]);
  });
});

describe("the header revision of a proxy's watcher", () => {
  const revisions = (call: ClientCall): number[] => call.take().map((m) => m['header'].revision);

  it('does not fall below its confirmation when a lagging member serves its history and progress', async () => {
    const a = client();
    await create(a, { startRevision: 5, progressNotify: true }, 20);
    confirm(0, 8);
    events(0, put(6));
    mark(0, 9);
    await a.send({ progressRequest: {} });
    mark(-1, 10);
    events(0, put(21));
    mark(0, 22);
    expect(revisions(a)).toEqual([20, 21, 22]);
  });

  it('does not fall below its last event when it is cancelled', async () => {
    const a = client();
    await create(a);
    confirm(0);
    events(0, put(15));
    await a.send({ cancelRequest: { watchId: 0 } });
    expect(revisions(a)).toEqual([15, 15]);
  });
});
