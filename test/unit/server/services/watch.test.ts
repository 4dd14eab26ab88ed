// Tests Watch cases that etcd's recordings do not cover: 64-bit IDs, fragments, backpressure, many watchers and
// closing.
import { describe, expect, it } from 'vitest';
import type { WatchResponse } from '../../../../src/api/gen/etcdserverpb.ts';
import { Watch } from '../../../../src/api/gen/methods.ts';
import { watchBatchDelayMetadataKey } from '../../../../src/api/metadata.ts';
import { ProtoReader } from '../../../../src/api/proto-io.ts';
import { errors } from '../../../../src/api/status.ts';
import { bytesToLatin1, utf8Bytes } from '../../../../src/base/bytes.ts';
import type { Timer } from '../../../../src/base/clock.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { batchingWatchStreamsMax } from '../../../../src/server/services/watch-event-batcher.ts';
import {
  encodeWatchControlMessage,
  WatchEventEncoder,
  encodeLargeDelivery,
} from '../../../../src/server/services/watch-encoder.ts';
import type { WatchEvent } from '../../../../src/server/mvcc/types.ts';
import { readThreadCpuMs } from '../../../support/resource-usage.ts';
import { until } from '../../../support/wait.mjs';
import { ServicesFixture } from './raftless-member.ts';

const create = (key: string, more: object = {}) => ({ createRequest: { key: utf8Bytes(key), ...more } });
const keysOf = (r: WatchResponse): string[] => r.events.map((e) => bytesToLatin1(e.kv?.key ?? new Uint8Array(0)));

/** Reads the watch ID (field 2) from an encoded response, without losing precision. */
function wireIdOf(parts: readonly Uint8Array[]): bigint {
  const body = Buffer.concat(parts);
  const r = new ProtoReader(body);
  let id = 0n;
  while (r.pos < body.length) {
    const tag = r.varint32();
    if (tag === 16) id = r.bigInt64();
    else r.skip(tag);
  }
  return id;
}

describe('watch ids', () => {
  it('are encoded exactly across the signed 64-bit range', () => {
    for (const id of [1n, 127n, 128n, 2n ** 53n + 1n, 2n ** 63n - 1n, -7n, -(2n ** 63n)])
      expect(wireIdOf(encodeWatchControlMessage(new Uint8Array(0), id, { created: true }))).toBe(id);
  });

  it('above 2^53 stay distinct and can be cancelled individually', async () => {
    const services = new ServicesFixture();
    const { handler } = services.table.streams.get(Watch.watch.path)!;
    const { method } = services.table.streams.get(Watch.watch.path)!;
    const sent: (readonly Uint8Array[])[] = [];
    const call = {
      metadata: new Map(),
      peer: { address: '', commonName: undefined, viaGateway: false },
      cancelled: false,
      onMessage: undefined as ((m: unknown) => void) | undefined,
      sendEncoded: (parts: readonly Uint8Array[]) => sent.push(parts) > 0,
      fail() {},
      end() {},
      pause() {},
      resume() {},
    };
    handler(call as never);
    const varint = (v: bigint): Buffer => {
      const out: number[] = [];
      for (let u = BigInt.asUintN(64, v); ; u >>= 7n) {
        out.push(Number(u & 127n) | (u > 127n ? 128 : 0));
        if (u <= 127n) return Buffer.from(out);
      }
    };
    // Build create and cancel requests from raw protobuf bytes, so that their watch IDs stay exact.
    const request = (tag: number, inner: Buffer): unknown =>
      method.request.decode(Buffer.concat([Buffer.from([tag]), varint(BigInt(inner.length)), inner]));
    const a = 2n ** 53n + 10n;
    const b = 2n ** 53n + 11n;
    for (const id of [a, b, -3n, a])
      call.onMessage?.(request(0x0a, Buffer.concat([Buffer.from([0x0a, 1, 97, 0x38]), varint(id)])));
    expect(sent.map(wireIdOf)).toEqual([a, b, -3n, -1n]);
    await services.put('a');
    await until(() => sent.length === 7);
    expect(sent.slice(4).map(wireIdOf).sort()).toEqual([-3n, a, b].sort());
    call.onMessage?.(request(0x12, Buffer.concat([Buffer.from([0x08]), varint(b)])));
    expect(wireIdOf(sent[7]!)).toBe(b);
    await services.put('a');
    await until(() => sent.length === 10);
    expect(sent.slice(8).map(wireIdOf).sort()).toEqual([-3n, a].sort());
  });
});

describe('watch response encoding', () => {
  const event = (n: number, bytes: number): WatchEvent => ({
    type: 'put',
    kv: Buffer.concat([Buffer.from([10, 1, 97 + n, 42, 0x80 | (bytes & 127), bytes >> 7]), Buffer.alloc(bytes)]),
    modRev: n,
    prevKv: undefined,
  });
  const decoded = (messages: readonly (readonly Uint8Array[])[]): WatchResponse[] =>
    messages.map((parts) => Watch.watch.response.decode(Buffer.concat(parts)));

  it('splits fragments between events and flags all but the last', () => {
    const events = [0, 1, 2, 3, 4].map((n) => event(n, 1000));
    const cut = decoded(new WatchEventEncoder().messages(new Uint8Array(0), 3, events, 2500));
    expect(cut.map((m) => [m.events.length, m.fragment, m.watchId])).toEqual([
      [2, true, 3],
      [2, true, 3],
      [1, false, 3],
    ]);
    expect(cut.flatMap(keysOf)).toEqual(['a', 'b', 'c', 'd', 'e']);
  });

  it('concatenates a batch of events once for all its watchers', () => {
    const events = [0, 1, 2].map((n) => event(n, 1000));
    const encoder = new WatchEventEncoder();
    const sent = [3, 4].map((id) => encoder.messages(new Uint8Array(0), id, events, 0));
    expect(sent.flatMap(decoded).map((m) => [m.watchId, keysOf(m).join()])).toEqual([
      [3, 'a,b,c'],
      [4, 'a,b,c'],
    ]);
    expect(sent[0]?.[0]?.at(-1)).toBe(sent[1]?.[0]?.at(-1));
    const large = [0, 1, 2].map((n) => event(n, 16_000)).flatMap((e) => [e, e]);
    expect(decoded(encoder.messages(new Uint8Array(0), 3, large, 0)).map((m) => m.events.length)).toEqual([6]);
  });

  it('fragments only oversized responses on request, with at least one event each', () => {
    const big = [event(0, 5000), event(1, 5000)];
    const encoder = new WatchEventEncoder();
    expect(decoded(encoder.messages(new Uint8Array(0), 1, big, 100)).map((m) => [m.events.length, m.fragment])).toEqual(
      [
        [1, true],
        [1, false],
      ],
    );
    expect(encoder.messages(new Uint8Array(0), 1, big, 0)).toHaveLength(1);
    expect(encoder.messages(new Uint8Array(0), 1, big, 1_000_000)).toHaveLength(1);
    expect(encoder.messages(new Uint8Array(0), 1, [big[0]!], 100)).toHaveLength(1);
    // As in etcd, a response of exactly the size limit is fragmented.
    const whole = Buffer.concat([...(encoder.messages(new Uint8Array(0), 1, big, 0)[0] ?? [])]).length;
    expect([whole, whole + 1].map((bytes) => encoder.messages(new Uint8Array(0), 1, big, bytes).length)).toEqual([
      2, 1,
    ]);
  });

  it('produces the same bytes incrementally as in a single step', () => {
    const events = Array.from({ length: 3000 }, (_, i) => event(i % 26, 1 + ((i * 7919) % 3000)));
    const header = Buffer.from([10, 1, 0]);
    const bytesOf = (messages: readonly (readonly Uint8Array[])[]): Buffer[] =>
      messages.map((parts) => Buffer.concat(parts));
    const whole = bytesOf(new WatchEventEncoder().messages(header, 3, events, 0))[0]?.length ?? 0;
    for (const fragmentBytes of [0, 100, 50_000, whole - 1, whole, whole + 1]) {
      let messages: Buffer[] = [];
      const steps = encodeLargeDelivery(header, 3, events, fragmentBytes, (all) => (messages = bytesOf(all)));
      let count = 0;
      while (steps.next().done !== true) count++;
      expect(count).toBeGreaterThan(10);
      const wanted = bytesOf(new WatchEventEncoder().messages(header, 3, events, fragmentBytes));
      expect(messages.length).toBe(wanted.length);
      expect(messages.every((m, i) => m.equals(wanted[i] as Buffer))).toBe(true);
    }
  });

  it('encodes an event once for all its watchers', () => {
    const encoder = new WatchEventEncoder();
    const one = event(0, 10);
    expect(encoder.encode({ ...one })).toBe(encoder.encode({ ...one }));
    expect(encoder.encode({ ...one, prevKv: one.kv })).not.toBe(encoder.encode(one));
  });
});

describe('a watch stream', () => {
  it('notifies 10,000 watchers of one key within three seconds of CPU time', async () => {
    const services = new ServicesFixture();
    const w = services.stream(Watch.watch);
    const n = 10_000;
    for (let i = 0; i < n; i++) w.stream.send(create('k'));
    await until(() => w.received.length === n);
    const beforeMs = readThreadCpuMs();
    await services.put('k', 'v');
    await until(() => w.received.length === 2 * n);
    // The time limit is generous, since the in-process channel also decodes every response.
    expect(readThreadCpuMs() - beforeMs).toBeLessThan(3000);
    expect(new Set(w.received.slice(n).map((m) => m.watchId)).size).toBe(n);
    w.stream.cancel();
    await until(() => services.member.kv.watchers.watcherCount === 0);
  });

  it('applies backpressure while the client is paused and loses no events', async () => {
    const services = new ServicesFixture();
    const w = services.stream(Watch.watch);
    w.stream.send(create('k'));
    await until(() => w.received.length === 1);
    w.stream.pause();
    const revisions = 600;
    for (let i = 0; i < revisions; i++) await services.put('k', 'x'.repeat(1000));
    // The watcher is now marked as slow, so most events stay in the watch hub instead of the stream's buffer.
    expect(services.member.kv.watchers.slowWatcherCount).toBe(1);
    w.stream.send({ progressRequest: {} });
    w.stream.resume();
    await until(() => w.received.reduce((sum, m) => sum + m.events.length, 0) === revisions);
    const seen = w.received.flatMap((m) => m.events.map((e) => e.kv?.modRevision));
    expect(seen).toEqual(Array.from({ length: revisions }, (_, i) => i + 2));
    expect(
      w.received.every((m) => (m.header?.revision ?? 0) >= Math.max(0, ...m.events.map((e) => e.kv?.modRevision ?? 0))),
    ).toBe(true);
  });

  it('encodes 30,000 events over several event loop turns without interleaving responses', async () => {
    const services = new ServicesFixture();
    const { kv } = services.member;
    const w = services.stream(Watch.watch);
    w.stream.send(create('k', { rangeEnd: utf8Bytes('l') }));
    await until(() => w.received.length === 1);
    const count = 30_000;
    const txn = kv.write();
    for (let i = 0; i < count; i++) txn.put(utf8Bytes(`k${i}`), utf8Bytes('v'), 0n);
    txn.end();
    const later = kv.write();
    later.put(utf8Bytes('k'), utf8Bytes('last'), 0n);
    later.end();
    w.stream.send(create('m'));
    await until(() => w.received.length === 4);
    const all = w.received.find((m) => m.events.length > 1);
    const rest = w.received.slice(1).filter((m) => m !== all);
    expect(all?.events.length).toBe(count);
    expect(all?.events.every((e, i) => bytesToLatin1(e.kv?.key ?? new Uint8Array(0)) === `k${i}`)).toBe(true);
    // The two responses that were produced while the large one was being encoded arrive after it, in either order.
    expect(rest.map((m) => (m.created ? 'created' : keysOf(m).join())).sort()).toEqual(['created', 'k']);
    w.stream.send({ cancelRequest: { watchId: 1 } });
    await until(() => w.received.length === 5);
    expect(w.received[4]?.canceled).toBe(true);
    w.stream.cancel();
  });

  it('ends on leader loss only if require-leader is set', async () => {
    const services = new ServicesFixture();
    const asked = services.stream(Watch.watch, { hasleader: 'true' });
    const plain = services.stream(Watch.watch);
    for (const w of [asked, plain]) w.stream.send(create('k'));
    await until(() => asked.received.length + plain.received.length === 2);
    services.member.loseLeader();
    await until(() => asked.end !== undefined);
    expect(asked.end).toEqual(errors.noLeader);
    expect(plain.end).toBeUndefined();
    const late = services.stream(Watch.watch, { hasleader: 'true' });
    await until(() => late.end !== undefined);
    expect(late.end).toEqual(errors.noLeader);
    services.member.stop();
    await until(() => plain.end !== undefined);
    expect(plain.end).toEqual(errors.stopped);
    expect(services.member.listeners).toBe(0);
    expect(services.member.kv.watchers.watcherCount).toBe(0);
    expect(services.errors).toEqual([]);
  });

  it('sends periodic progress notifications only to watchers that enabled them', async () => {
    const services = new ServicesFixture({ config: { watchProgressNotifyMs: 40 } });
    const w = services.stream(Watch.watch);
    w.stream.send(create('a', { progressNotify: true }));
    w.stream.send(create('b'));
    await until(() => w.received.length >= 2);
    await services.put('other');
    await until(() => w.received.length >= 4 && w.received.at(-1)?.header?.revision === 2);
    expect(w.received.slice(2).every((m) => m.watchId === 0 && m.events.length === 0 && !m.created)).toBe(true);
    w.stream.cancel();
  });
});

describe('watch event batching', () => {
  const gather = (ms: number): Record<string, string> => ({ [watchBatchDelayMetadataKey]: String(ms) });
  const shown = (m: WatchResponse): unknown =>
    m.created ? 'created' : m.canceled ? 'canceled' : [keysOf(m).join(), m.header?.revision];
  /** A clock whose timers run only when the test fires them. */
  class HeldClock extends RealClock {
    readonly waiting: (() => void)[] = [];
    override after(ms: number, fn: () => void): Timer {
      if (ms !== 100) return super.after(ms, fn);
      this.waiting.push(fn);
      return { cancel: () => void this.waiting.splice(this.waiting.indexOf(fn), 1) };
    }
  }

  it('sends the events of several revisions in one response after the delay', async () => {
    const clock = new HeldClock();
    const services = new ServicesFixture({ clock });
    const w = services.stream(Watch.watch, gather(100));
    w.stream.send(create('a', { rangeEnd: utf8Bytes('z') }));
    await until(() => w.received.length === 1);
    for (const key of ['a', 'b', 'a']) await services.put(key);
    expect([w.received.length, clock.waiting.length]).toEqual([1, 1]);
    clock.waiting[0]?.();
    await until(() => w.received.length === 2);
    await services.put('c');
    expect(clock.waiting.length).toBe(1);
    clock.waiting[0]?.();
    await until(() => w.received.length === 3);
    expect(w.received.map(shown)).toEqual(['created', ['a,b,a', 4], ['c', 5]]);
  });

  it('flushes batched events before any other response and before the stream ends', async () => {
    const services = new ServicesFixture({ clock: new HeldClock() });
    const w = services.stream(Watch.watch, gather(100));
    w.stream.send(create('a'));
    w.stream.send(create('b'));
    await until(() => w.received.length === 2);
    await services.put('a');
    await services.put('a', 'x'.repeat(100_000));
    await services.put('a');
    await services.put('b');
    await services.put('b');
    w.stream.send({ progressRequest: {} });
    await until(() => w.received.length === 7);
    await services.put('a');
    w.stream.send({ cancelRequest: { watchId: 0 } });
    await until(() => w.received.length === 9);
    await services.put('b');
    services.member.stop();
    await until(() => w.end !== undefined);
    expect(w.received.slice(2).map(shown)).toEqual([
      ['a', 2],
      ['a', 3],
      ['a', 4],
      ['b,b', 6],
      ['', 6],
      ['a', 7],
      'canceled',
      ['b', 8],
    ]);
    expect(w.end).toEqual(errors.stopped);
    expect(services.errors).toEqual([]);
  });

  it('flushes a full batch early and loses no events while the client is paused', async () => {
    const services = new ServicesFixture({ clock: new HeldClock() });
    const w = services.stream(Watch.watch, gather(100));
    w.stream.send(create('k', { fragment: true }));
    await until(() => w.received.length === 1);
    w.stream.pause();
    const revisions = 600;
    for (let i = 0; i < revisions; i++) await services.put('k', 'x'.repeat(1000));
    w.stream.resume();
    const seen = (): unknown[] => w.received.flatMap((m) => m.events.map((e) => e.kv?.modRevision));
    await until(() => seen().length > revisions - 130);
    w.stream.send({ progressRequest: {} });
    await until(() => seen().length === revisions);
    expect(seen()).toEqual(Array.from({ length: revisions }, (_, i) => i + 2));
  });

  it('is disabled for streams beyond the limit on batching streams', async () => {
    const services = new ServicesFixture({ clock: new HeldClock() });
    const streams = Array.from({ length: batchingWatchStreamsMax + 1 }, () =>
      services.stream(Watch.watch, gather(100)),
    );
    const got = (): number[] => streams.map((w) => w.received.length);
    for (const w of streams) w.stream.send(create('k'));
    await until(() => got().every((n) => n === 1));
    await services.put('k');
    await until(() => got().at(-1) === 2);
    expect(new Set(got().slice(0, -1))).toEqual(new Set([1]));
    streams[0]?.stream.cancel();
    await until(() => services.member.kv.watchers.watcherCount === batchingWatchStreamsMax);
    const next = services.stream(Watch.watch, gather(100));
    next.stream.send(create('k'));
    await until(() => next.received.length === 1);
    await services.put('k');
    await until(() => got().at(-1) === 3);
    expect(next.received.length).toBe(1);
  });

  it.each(['0', '-5', 'soon', ''])('is disabled when the requested delay is "%s"', async (ms) => {
    const services = new ServicesFixture({ clock: new HeldClock() });
    const w = services.stream(Watch.watch, { [watchBatchDelayMetadataKey]: ms });
    w.stream.send(create('k'));
    await until(() => w.received.length === 1);
    for (let i = 0; i < 2; i++) await services.put('k');
    await until(() => w.received.length === 3);
  });
});
