// Tests the Watch service: responses to each request, event delivery and progress notifications.
import { beforeEach, describe, expect, it } from 'vitest';
import type { WatchRequest, WatchResponse } from '../../../../src/api/gen/etcdserverpb.ts';
import { Watch } from '../../../../src/api/gen/methods.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { errors } from '../../../../src/api/status.ts';
import { bytesToLatin1, utf8Bytes } from '../../../../src/base/bytes.ts';
import { registerServices } from '../../../../src/server/services/services.ts';
import { GrpcHandlerTable } from '../../../../src/wire/call.ts';
import { InProcessChannel } from '../../../../src/wire/in-process.ts';
import {
  RaftlessMember,
  noAuth,
  RecordedStream,
  ServicesFixture,
  ZeroSnapshot,
} from '../../../unit/server/services/raftless-member.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { until } from '../../../support/wait.mjs';

type Stream = RecordedStream<WatchRequest, WatchResponse>;
let services: ServicesFixture;
let w: Stream;
beforeEach(() => {
  services = new ServicesFixture();
  w = services.stream(Watch.watch);
});

/** Sends a request, and returns the next response. */
async function ask(request: MessageInit<WatchRequest>, of: Stream = w): Promise<WatchResponse> {
  const before = of.received.length;
  of.stream.send(request);
  await until(() => of.received.length > before);
  return of.received[before]!;
}
const create = (key: string, more: object = {}) => ask({ createRequest: { key: utf8Bytes(key), ...more } });
const events = (m: WatchResponse | undefined): string[] =>
  (m?.events ?? []).map(
    (e) =>
      `${e.type === 1 ? 'delete' : 'put'} ${bytesToLatin1(e.kv!.key)}${e.prevKv === undefined ? '' : ` was ${bytesToLatin1(e.prevKv.value)}`}`,
  );
/** Runs `change`, waits for `count` events, and returns them with their watch ids. */
async function eventsOf(change: () => void, count: number): Promise<string[]> {
  const before = w.received.length;
  change();
  await until(() => w.received.slice(before).flatMap(events).length >= count);
  return w.received.slice(before).flatMap((m) => events(m).map((e) => `${m.watchId}: ${e}`));
}
function write(change: (txn: ReturnType<typeof services.member.kv.write>) => void): void {
  const txn = services.member.kv.write();
  change(txn);
  txn.end();
}

describe('a watcher', () => {
  it('gets its ID and the revision on creation, then only events matching its range and filters', async () => {
    expect(await create('a')).toMatchObject({ watchId: 0, created: true, canceled: false, header: { revision: 1 } });
    expect((await create('a', { rangeEnd: utf8Bytes('c'), filters: [0] })).watchId).toBe(1);
    expect((await create('a', { rangeEnd: utf8Bytes('c'), filters: [1], prevKv: true })).watchId).toBe(2);
    expect((await create('b', { rangeEnd: Buffer.of(0) })).watchId).toBe(3);
    expect((await create('', { rangeEnd: utf8Bytes('b') })).watchId).toBe(4);
    write((txn) => txn.put(utf8Bytes('a'), utf8Bytes('1'), 0n));
    await until(() => w.received.flatMap(events).length === 3);
    const seen = await eventsOf(
      () =>
        write((txn) => {
          txn.put(utf8Bytes('b'), utf8Bytes('2'), 0n);
          txn.deleteRange({ key: utf8Bytes('a'), end: undefined });
        }),
      5,
    );
    expect(seen.sort()).toEqual(['0: delete a', '1: delete a', '2: put b', '3: put b', '4: delete a']);
    const again = await eventsOf(() => write((txn) => txn.put(utf8Bytes('b'), utf8Bytes('3'), 0n)), 2);
    expect(again.sort()).toEqual(['2: put b was 2', '3: put b']);
  });

  it('replays events from its start revision', async () => {
    for (const value of ['1', '2', '3']) await services.put('a', value);
    await create('a', { startRevision: 3 });
    await until(() => w.received.flatMap((m) => m.events).length === 2);
    expect(w.received.flatMap((m) => m.events.map((e) => e.kv?.modRevision))).toEqual([3, 4]);
  });

  it('can choose its ID unless an active watcher already has it', async () => {
    for (const watchId of [7, -7]) {
      expect((await create('a', { watchId })).watchId).toBe(watchId);
      expect(await create('a', { watchId })).toMatchObject({
        watchId: -1,
        created: true,
        canceled: true,
        cancelReason: expect.stringContaining('duplicate'),
      });
      expect(await ask({ cancelRequest: { watchId } })).toMatchObject({
        watchId,
        canceled: true,
        created: false,
        header: { revision: 1 },
      });
      expect(await create('a', { watchId })).toMatchObject({ watchId, created: true, canceled: false });
    }
    // Cancelling an unknown watch id gets no response.
    w.stream.send({ cancelRequest: { watchId: 99 } });
    w.stream.send({ cancelRequest: { watchId: -99 } });
    expect((await create('b')).watchId).toBe(0);
  });

  it('is cancelled with the compact revision when its start revision is compacted', async () => {
    for (const value of ['1', '2', '3']) await services.put('a', value);
    services.member.kv.compact(4, () => {});
    for (const watchId of [3, -3]) {
      await create('a', { startRevision: 2, watchId });
      await until(() => w.received.at(-1)?.canceled === true);
      expect(w.received.at(-1)).toMatchObject({ watchId, canceled: true, compactRevision: 4, header: { revision: 0 } });
    }
  });
});

it('Watch fragments a large response only for watchers that set `fragment`', async () => {
  services = new ServicesFixture({ config: { maxRequestBytes: 1000 } });
  w = services.stream(Watch.watch);
  await create('a', { rangeEnd: utf8Bytes('c'), fragment: true });
  await create('a', { rangeEnd: utf8Bytes('c') });
  write((txn) => {
    for (const key of ['a', 'b']) txn.put(utf8Bytes(key), new Uint8Array(300_000), 0n);
  });
  await until(() => w.received.flatMap((m) => m.events).length === 4);
  const reported = w.received.slice(2).map((m) => [m.watchId, m.events.length, m.fragment]);
  expect(reported.sort()).toEqual([
    [0, 1, false],
    [0, 1, true],
    [1, 2, false],
  ]);
});

it.each([true, false])(
  'Watch delivers a 1,100-event revision before later ones (client is reading: %s)',
  async (reads) => {
    await create('k', { rangeEnd: utf8Bytes('l') });
    if (!reads) w.stream.pause();
    write((txn) => {
      for (let i = 0; i < 1100; i++) txn.put(utf8Bytes(`k${i}`), new Uint8Array(100), 0n);
    });
    write((txn) => txn.put(utf8Bytes('k'), utf8Bytes('later'), 0n));
    w.stream.send({ createRequest: { key: utf8Bytes('x') } });
    if (reads) await until(() => w.received.length > 1);
    // Give the server time to do everything that it can while the client is not reading.
    else for (let i = 0; i < 20; i++) await new Promise((resolve) => setImmediate(resolve));
    expect(w.received.length > 1).toBe(reads);
    w.stream.resume();
    await until(() => w.received.length === 4);
    // Ignore the other watcher's `created` response, which may arrive before the events.
    const reported = w.received.slice(1).filter((m) => !m.created);
    expect(reported.map((m) => m.events.length)).toEqual([1100, 1]);
    expect(events(reported[1]!)).toEqual(['put k']);
    write((txn) => txn.put(utf8Bytes('k'), utf8Bytes('last'), 0n));
    await until(() => w.received.length === 5);
    w.stream.cancel();
    await until(() => services.member.kv.watchers.watcherCount === 0);
  },
);

it('Watch records send durations separately for control, progress and event responses', async () => {
  const reported: string[] = [];
  /** Returns '' for a plausible duration (between 0 and 1 s), and otherwise text that fails the comparison. */
  const sound = (seconds: number): string => (seconds > 0 && seconds < 1 ? '' : ` ${seconds} s`);
  const kind = (name: string) => ({ observe: (seconds: number) => reported.push(name + sound(seconds)) });
  const watchTimes = {
    control: kind('control'),
    progress: kind('progress'),
    delivered: (events: number, ms: number) => reported.push(`${events} events${sound(ms / 1000)}`),
  };
  const clock = new FakeClock({ startMs: 1000, defer: setImmediate });
  clock.msPerRead = 1;
  const member = new RaftlessMember({ clock, config: { watchProgressNotifyMs: 10_000 } });
  const table = new GrpcHandlerTable();
  registerServices(table, member, { snapshots: new ZeroSnapshot(0), watchTimes: watchTimes as never });
  const stream = new InProcessChannel({ table, clock }).stream(Watch.watch);
  const got: WatchResponse[] = [];
  stream.onMessage = (m) => got.push(m);
  stream.send({ createRequest: { key: utf8Bytes('a'), progressNotify: true } });
  await until(() => got.length === 1);
  clock.advance(11_000);
  await until(() => got.length === 2);
  const txn = member.kv.write();
  txn.put(utf8Bytes('a'), utf8Bytes('1'), 0n);
  txn.end();
  await until(() => got.length === 3);
  const later = member.kv.write();
  later.put(utf8Bytes('a'), utf8Bytes('2'), 0n);
  later.end();
  await until(() => got.length === 4);
  member.kv.compact(3, () => {});
  stream.send({ createRequest: { key: utf8Bytes('a'), startRevision: 1 } });
  await until(() => got.at(-1)?.compactRevision === 3);
  expect(reported).toEqual(['control', 'progress', '1 events', '1 events', 'control', 'control']);
});

describe('a negative watch ID', () => {
  it('is not cancelled by a cancel request for another negative ID', async () => {
    await create('a', { watchId: -7 });
    w.stream.send({ cancelRequest: { watchId: -2 } });
    expect((await create('b')).created).toBe(true);
    expect(await eventsOf(() => write((txn) => txn.put(utf8Bytes('a'), utf8Bytes('1'), 0n)), 1)).toEqual(['-7: put a']);
  });

  it('stays in use after a compaction until it is cancelled, and then progress is answered again', async () => {
    for (const value of ['1', '2']) write((txn) => txn.put(utf8Bytes('a'), utf8Bytes(value), 0n));
    await new Promise((resolve) => services.member.kv.compact(3, resolve));
    await create('a');
    await create('a', { watchId: -7, startRevision: 1 });
    await until(() => w.received.some((m) => m.watchId === -7 && m.compactRevision === 3));
    expect((await create('a', { watchId: -7 })).cancelReason).toContain('duplicate');
    expect(await ask({ cancelRequest: { watchId: -7 } })).toMatchObject({ watchId: -7, canceled: true });
    expect(await ask({ progressRequest: {} })).toMatchObject({ watchId: -1, header: { revision: 3 } });
    expect(await create('a', { watchId: -7 })).toMatchObject({ watchId: -7, canceled: false });
  });
});

describe('Watch create request', () => {
  const refused = (cancelReason: string) => ({
    watchId: -1,
    created: true,
    canceled: true,
    cancelReason,
    header: { revision: 1 },
  });

  it('is rejected for an empty range or a negative revision', async () => {
    for (const end of ['a', 'b'])
      expect(await create('b', { rangeEnd: utf8Bytes(end) })).toMatchObject(refused('mvcc: watcher range is empty'));
    expect(await create('b', { startRevision: -1 })).toMatchObject(refused(errors.compacted.message));
    expect(services.member.kv.watchers.watcherCount).toBe(0);
  });

  it('is rejected without read permission, and the stream stays open', async () => {
    const info = { username: 'ann', revision: 1 };
    services = new ServicesFixture({
      auth: {
        ...noAuth,
        enabled: true,
        authInfo: () => ({ error: undefined, info }),
        checkRange: () => errors.permissionDenied,
      },
    });
    w = services.stream(Watch.watch);
    const answer = await create('a');
    expect(answer).toMatchObject({ watchId: -1, created: true, canceled: true });
    expect(answer.cancelReason).toContain(errors.permissionDenied.message);
    expect(w.end).toBeUndefined();
  });

  it.each([
    [{ watchersPerStreamMax: 2, watchersMax: 9 }, [true, true, false, true]],
    [{ watchersPerStreamMax: 9, watchersMax: 2 }, [true, true, false, false]],
  ])('is rejected over the watcher limits %o', async (most, wanted) => {
    const member = new RaftlessMember();
    const table = new GrpcHandlerTable();
    registerServices(table, member, { snapshots: new ZeroSnapshot(0), limits: { ...most, leasesMax: 1 } });
    const channel = new InProcessChannel({ table, clock: member.clock });
    const got: WatchResponse[] = [];
    const streams = [0, 1].map(() => channel.stream(Watch.watch));
    for (const s of streams) s.onMessage = (m) => got.push(m);
    for (const s of [0, 0, 0, 1]) {
      const before = got.length;
      streams[s]?.send({ createRequest: { key: utf8Bytes('a') } });
      await until(() => got.length > before);
    }
    expect(got.map((m) => !m.canceled)).toEqual(wanted);
    expect(got[2]?.cancelReason).toBe('etcdserver: too many watchers');
  });

  it.each([
    { watchersPerStreamMax: 2, watchersMax: 9 },
    { watchersPerStreamMax: 9, watchersMax: 2 },
  ])('counts watchers cancelled by compaction towards the limits %o', async (most) => {
    const { member } = services;
    const table = new GrpcHandlerTable();
    registerServices(table, member, { snapshots: new ZeroSnapshot(0), limits: { ...most, leasesMax: 1 } });
    const channel = new InProcessChannel({ table, clock: member.clock });
    for (const value of ['1', '2']) write((txn) => txn.put(utf8Bytes('a'), utf8Bytes(value), 0n));
    await new Promise((resolve) => member.kv.compact(3, resolve));
    // Run twice, to check that the first stream frees its share of the watcher limit.
    for (let streams = 0; streams < 2; streams++) {
      w = new RecordedStream(channel.stream(Watch.watch));
      for (const watchId of [7, -7]) {
        await create('a', { watchId, startRevision: 1 });
        await until(() => w.received.some((m) => m.watchId === watchId && m.compactRevision === 3));
      }
      expect((await create('a')).cancelReason).toBe('etcdserver: too many watchers');
      await ask({ cancelRequest: { watchId: -7 } });
      expect((await create('a')).canceled).toBe(false);
      w.stream.cancel();
      await until(() => member.kv.watchers.streamCount === 1);
    }
  });
});

describe('a watch progress notification', () => {
  it('is sent on request only if the stream has watchers and all are synced', async () => {
    w.stream.send({ progressRequest: {} });
    expect((await create('a')).created).toBe(true);
    expect(await ask({ progressRequest: {} })).toMatchObject({
      watchId: -1,
      created: false,
      canceled: false,
      events: [],
      header: { revision: 1 },
    });
    // A watcher with a future start revision suppresses the progress notification.
    await create('a', { startRevision: 9 });
    w.stream.send({ progressRequest: {} });
    expect((await create('a')).created).toBe(true);
  });

  it('covers every write before the request, even with thousands of watchers', async () => {
    const { watchers } = services.member.kv;
    const crowd = watchers.open(() => true);
    const options = {
      key: utf8Bytes('a'),
      end: undefined,
      startRev: 0,
      filterPut: false,
      filterDelete: false,
      prevKv: false,
    };
    for (let i = 0; i < 50_000; i++) crowd.watch(options, 0);
    const idle = services.stream(Watch.watch);
    await ask({ createRequest: { key: utf8Bytes('b') } }, idle);
    await create('a');
    for (const value of ['1', '2']) write((txn) => txn.put(utf8Bytes('a'), utf8Bytes(value), 0n));
    for (const { stream } of [w, idle]) stream.send({ progressRequest: {} });
    await until(() => [w, idle].every(({ received }) => received.some((m) => m.watchId === -1)));
    expect(idle.received.at(-1)).toMatchObject({ watchId: -1, header: { revision: 3 } });
    expect(w.received.at(-1)).toMatchObject({ watchId: -1, header: { revision: 3 } });
    expect(w.received.flatMap(events)).toEqual(['put a', 'put a']);
  });

  it('is sent to a progress_notify watcher after an interval without events', async () => {
    const clock = new FakeClock({ startMs: 1000, defer: setImmediate });
    services = new ServicesFixture({ clock, config: { watchProgressNotifyMs: 10_000 } });
    w = services.stream(Watch.watch);
    const timers = clock.timers.size;
    await create('a', { progressNotify: true });
    await create('b', { progressNotify: true });
    await create('c', { fragment: true });
    expect(clock.timers.size).toBe(timers + 1);
    const told = async (ms: number): Promise<number[]> => {
      const before = w.received.length;
      clock.advance(ms);
      await new Promise((resolve) => setImmediate(resolve));
      return w.received.slice(before).map((m) => m.watchId);
    };
    expect(await told(9999)).toEqual([]);
    // The interval has up to 10% jitter.
    expect(await told(1001)).toEqual([0, 1]);
    write((txn) => txn.put(utf8Bytes('a'), utf8Bytes('1'), 0n));
    await until(() => w.received.at(-1)?.events.length === 1);
    expect(await told(11_000)).toEqual([1]);
    expect(await told(11_000)).toEqual([0, 1]);
    w.stream.cancel();
    expect(clock.timers.size).toBe(timers);
  });
});
