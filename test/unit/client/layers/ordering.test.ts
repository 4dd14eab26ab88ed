// Tests that the ordering layer retries reads that return an older revision, within the caller's timeout.
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Client } from '../../../../src/client/client.ts';
import { OrderingLayer, OrderViolationError } from '../../../../src/client/layers/ordering.ts';
import { ScriptedLayer } from '../scripted-layer.ts';

let script: ScriptedLayer<object, object>;
let layer: OrderingLayer;
let client: Client;
const revisions = (...all: number[]): number =>
  script.answers.push(...all.map((revision) => ({ header: { revision }, kvs: [] })));

beforeEach(async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  vi.advanceTimersByTime(10_000);
  script = new ScriptedLayer();
  layer = new OrderingLayer(script.layer);
  client = new Client(layer);
  revisions(5);
  await client.put('a', '1');
  expect(layer.revision).toBe(5);
});
afterEach(() => vi.useRealTimers());

it('the ordering layer retries a stale read every 20 ms with the remaining timeout', async () => {
  revisions(4, 3, 6);
  const read = client.get('a', { timeoutMs: 100 });
  await vi.advanceTimersByTimeAsync(19);
  expect(script.calls.length).toBe(2);
  await vi.advanceTimersByTimeAsync(1);
  expect(script.calls.length).toBe(3);
  await vi.advanceTimersByTimeAsync(20);
  expect((await read).header?.revision).toBe(6);
  expect(script.calls.map(({ options }) => options?.timeoutMs)).toEqual([undefined, 100, 80, 60]);
  expect(layer.revision).toBe(6);
});

it('the ordering layer gives up on a stale read after five rounds, or when aborted', async () => {
  revisions(4, 4, 4, 4, 4, 4);
  const read = expect(client.get('a')).rejects.toBeInstanceOf(OrderViolationError);
  await vi.advanceTimersByTimeAsync(1000);
  await read;
  expect([script.calls.length, layer.revision]).toEqual([6, 5]);
  const abort = new AbortController();
  const ended = expect(client.get('a', { signal: abort.signal })).rejects.toThrow('context canceled');
  await vi.advanceTimersByTimeAsync(1);
  abort.abort();
  await ended;
});

it('the ordering layer does not retry writes or check MemberList responses', async () => {
  revisions(4, 3);
  await client.put('a', '2');
  await client.delete('a');
  await client.members();
  expect([script.calls.length, layer.revision]).toEqual([4, 5]);
});
