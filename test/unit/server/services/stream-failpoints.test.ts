// Tests that stream responses are neither lost nor reordered while a failpoint holds them.
import { afterEach, beforeEach, expect, it } from 'vitest';
import { KV, Watch } from '../../../../src/api/gen/methods.ts';
import { setFailpoints } from '../../../../src/base/failpoint.ts';
import { bytesToLatin1, utf8Bytes } from '../../../../src/base/bytes.ts';
import { until } from '../../../support/wait.mjs';
import { ServicesFixture } from './raftless-member.ts';

let held: (() => void)[];
let holds: boolean;
let services: ServicesFixture;
beforeEach(() => {
  [held, holds, services] = [[], true, new ServicesFixture()];
  setFailpoints({
    hit: () => undefined,
    pass: (_name, next) => (holds ? void held.push(() => next(undefined)) : next(undefined)),
  });
});
afterEach(() => setFailpoints(undefined));

/** Releases held messages one at a time until `done`. Returns the most that were held at once. */
async function letGo(done: () => boolean): Promise<number> {
  let most = 0;
  await until(() => {
    most = Math.max(most, held.length);
    held.shift()?.();
    return done();
  });
  return most;
}

it.each([true, false])('Watch delivers responses in order through a failpoint (blocking: %s)', async (waits) => {
  holds = waits;
  const w = services.stream(Watch.watch);
  for (const key of ['a', 'b']) w.stream.send({ createRequest: { key: utf8Bytes(key) } });
  if (waits) {
    await until(() => held.length === 1);
    expect(w.received).toEqual([]);
  }
  await letGo(() => w.received.length === 2);
  for (const key of ['a', 'b', 'a']) await services.put(key);
  expect(await letGo(() => w.received.length === 5)).toBeLessThanOrEqual(1);
  expect(
    w.received
      .slice(2)
      .map((m) => m.events[0]?.kv?.modRevision)
      .sort(),
  ).toEqual([2, 3, 4]);
  // The server has resumed reading the stream's requests.
  w.stream.send({ createRequest: { key: utf8Bytes('c') } });
  await letGo(() => w.received.length === 6);
  await services.put('a');
  w.stream.cancel();
  for (const next of held.splice(0)) next();
  // With a blocking failpoint, the last event was still held when the client cancelled.
  expect(w.received).toHaveLength(waits ? 6 : 7);
  await until(() => services.member.kv.watchers.watcherCount === 0);
  expect(services.errors).toEqual([]);
});

it.each([true, false])('RangeStream delivers all chunks in order through a failpoint (blocking: %s)', async (waits) => {
  holds = waits;
  const txn = services.member.kv.write();
  for (let i = 0; i < 35; i++) txn.put(utf8Bytes(`k${String(i).padStart(2, '0')}`), utf8Bytes('v'), 0n);
  txn.end();
  const stream = services.stream(KV.rangeStream);
  stream.stream.send({ key: utf8Bytes('k'), rangeEnd: utf8Bytes('l') });
  if (waits) {
    await until(() => held.length === 1);
    expect(stream.received).toEqual([]);
  }
  expect(await letGo(() => stream.end !== undefined)).toBeLessThanOrEqual(1);
  expect(stream.received.map((m) => m.rangeResponse?.kvs.length)).toEqual([10, 20, 5]);
  expect(bytesToLatin1(stream.received[2]!.rangeResponse!.kvs[4]!.key)).toBe('k34');
  expect(stream.end?.code).toBe(0);
});

it('RangeStream drops a chunk held at a failpoint when the client cancels', async () => {
  const stream = services.stream(KV.rangeStream);
  stream.stream.send({ key: utf8Bytes('k') });
  await until(() => held.length === 1);
  stream.stream.cancel();
  held[0]?.();
  expect([stream.received, services.errors, services.member.listeners]).toEqual([[], [], 0]);
});
