// Tests when forEachHistoryEvent stops waiting for events, and that it cleans up afterwards.
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { WatchResponse, type WatchRequest } from '../../../src/api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../../src/api/proto-io.ts';
import { Client } from '../../../src/client/client.ts';
import { forEachHistoryEvent } from '../../../src/bulk/key-history.ts';
import { ScriptedLayer } from '../client/scripted-layer.ts';

let script: ScriptedLayer<WatchRequest, WatchResponse>;
let abort: AbortController;
let seen: string[];
let outcome: Promise<unknown>;
const answer = (message: MessageInit<WatchResponse>): void =>
  script.last.answer(WatchResponse.decode(WatchResponse.encode(message)));
const change = (revision: number, type = 0): void =>
  answer({ header: { revision }, events: [{ type, kv: { key: Buffer.from('k'), modRevision: revision } }] });

beforeEach(async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'] });
  script = new ScriptedLayer();
  [abort, seen] = [new AbortController(), []];
  const range = { key: Buffer.from('k'), rangeEnd: new Uint8Array(0) };
  const span = { from: 3, to: 9, timeoutMs: 1000, signal: abort.signal };
  outcome = forEachHistoryEvent(new Client(script.layer), range, span, ({ kv, deleted }) =>
    seen.push(`${kv.modRevision}${deleted ? ' deleted' : ''}`),
  ).then(
    (value) => ['done', value],
    (error: Error) => error.message,
  );
  await vi.advanceTimersByTimeAsync(0);
  expect(script.last.sent[0]?.createRequest?.startRevision).toBe(3);
  answer({ header: { revision: 20 }, created: true });
});
afterEach(async () => {
  await vi.advanceTimersByTimeAsync(0);
  expect([vi.getTimerCount(), script.last.cancelled]).toEqual([0, true]);
  vi.useRealTimers();
});

it('forEachHistoryEvent finishes when a progress notification reaches the end revision', async () => {
  change(4);
  change(8, 1);
  await vi.advanceTimersByTimeAsync(99);
  expect(script.last.sent.length).toBe(1);
  await vi.advanceTimersByTimeAsync(1);
  expect(script.last.sent[1]).toEqual({ progressRequest: {} });
  answer({ header: { revision: 9 }, watchId: -1 });
  expect([await outcome, seen]).toEqual([
    ['done', undefined],
    ['4', '8 deleted'],
  ]);
});

it('forEachHistoryEvent does not finish early when response headers carry a later revision', async () => {
  const late = (revision: number): void =>
    answer({ header: { revision: 20 }, events: [{ kv: { key: Buffer.from('k'), modRevision: revision } }] });
  late(3);
  late(8);
  late(9);
  expect([await outcome, seen]).toEqual([
    ['done', undefined],
    ['3', '8', '9'],
  ]);
});

it('forEachHistoryEvent omits events after the end revision', async () => {
  change(9);
  change(10);
  expect([await outcome, seen]).toEqual([['done', undefined], ['9']]);
});

it('forEachHistoryEvent times out when the gap between events reaches the timeout', async () => {
  await vi.advanceTimersByTimeAsync(999);
  change(4);
  await vi.advanceTimersByTimeAsync(999);
  change(5);
  await vi.advanceTimersByTimeAsync(1000);
  expect([await outcome, seen]).toEqual(['context deadline exceeded', ['4', '5']]);
});

it('forEachHistoryEvent fails when its signal is aborted', async () => {
  abort.abort();
  expect(await outcome).toBe('context canceled');
});

it('forEachHistoryEvent returns the compact revision when the history is compacted', async () => {
  answer({ canceled: true, compactRevision: 7 });
  expect(await outcome).toEqual(['done', 7]);
});

it('forEachHistoryEvent fails when the watch is cancelled for a reason other than compaction', async () => {
  answer({ canceled: true, cancelReason: 'no' });
  expect(await outcome).toBe('no');
});
