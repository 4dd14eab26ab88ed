// Tests keepalives when permission is denied. A member ends the shared stream at the first lease that the user may not
// renew.
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../../src/api/gen/etcdserverpb.ts';
import { errors } from '../../../src/api/status.ts';
import { LeaseKeeper } from '../../../src/client/lease.ts';
import { ScriptedLayer } from './scripted-layer.ts';

const roundTripMs = 100;
let script: ScriptedLayer<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;
let keeper: LeaseKeeper;
let lost: bigint[];

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  script = new ScriptedLayer();
  keeper = new LeaseKeeper(script.layer);
  lost = [];
});
afterEach(() => {
  keeper.close();
  vi.useRealTimers();
});

function keep(id: bigint, ttl: number): void {
  keeper.keep(id, ttl).onLost = () => lost.push(id);
}

/** Lets time pass while a member answers each request with the TTL that `answer` returns. */
async function serve(ms: number, answer: (id: bigint) => number | 'refused'): Promise<void> {
  for (let at = 0; at < ms; at += roundTripMs) {
    await vi.advanceTimersByTimeAsync(roundTripMs);
    for (const stream of script.streams.filter(({ sent }) => sent.length > 0))
      for (const { ID } of stream.sent.splice(0)) {
        const TTL = answer(ID);
        if (TTL === 'refused') {
          stream.onEnd?.(errors.permissionDenied);
          break;
        }
        stream.answer({ header: undefined, ID, TTL });
      }
  }
}

it.each([1, 200])('keeps a lease behind %i refused ones, without a login', async (count) => {
  for (let id = 1n; id <= count; id++) keep(id, 12);
  keep(1000n, 3);
  await serve(15_000, (id) => (id === 1000n ? 3 : 'refused'));
  expect(lost).not.toContain(1000n);
  expect(lost).toHaveLength(count);
  expect(script).toMatchObject({ logins: 0, failures: 0 });
});

it('keeps a lease whose permission returns just before its deadline, and shares the stream again', async () => {
  keep(1n, 60);
  await serve(59_000, () => 'refused');
  await serve(1000, () => 60);
  const { length } = script.streams;
  await serve(60_000, () => 60);
  expect(lost).toEqual([]);
  expect(length).toBeLessThan(40);
  expect(script.streams).toHaveLength(length);
});

it('reports a refused lease lost once it is revoked', async () => {
  keep(1n, 10);
  await serve(1000, () => 'refused');
  await serve(2000, () => 0);
  expect(lost).toEqual([1n]);
});
