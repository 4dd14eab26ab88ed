// Tests encoding watch events: sharing encodings between watchers, and splitting large deliveries into steps.
import { describe, expect, it } from 'vitest';
import type { WatchEvent } from '../../../../src/server/mvcc/types.ts';
import { WatchEventEncoder, encodeLargeDelivery } from '../../../../src/server/services/watch-encoder.ts';

const event = (kvBytes: number): WatchEvent => ({
  type: 'put',
  kv: new Uint8Array(kvBytes),
  modRev: 1,
  prevKv: undefined,
});
const events = (count: number, kvBytes: number): WatchEvent[] => Array.from({ length: count }, () => event(kvBytes));

describe('WatchEventEncoder', () => {
  it('caches the encodings of the last 64 events', () => {
    const encoder = new WatchEventEncoder();
    const all = events(65, 10);
    const first = all.slice(0, 64).map((e) => encoder.encode(e));
    expect(all.slice(0, 64).every((e, i) => encoder.encode(e) === first[i])).toBe(true);
    const last = encoder.encode(all[64] as WatchEvent);
    expect(encoder.encode(all[64] as WatchEvent)).toBe(last);
    expect(encoder.encode(all[1] as WatchEvent)).toBe(first[1]);
    expect(encoder.encode(all[0] as WatchEvent)).not.toBe(first[0]);
  });

  it('shares the encodings of large events and large batches between watchers', () => {
    const encoder = new WatchEventEncoder();
    const large = event(20_000);
    expect(encoder.encode(large)).toBe(encoder.encode(large));
    const many = events(100, 1000);
    // Of four watchers, two skip the first event. Their responses must still share one encoding of each event.
    const lists = [many, many.slice(1), many, many.slice(1)];
    const sent = lists.map((list) => encoder.messages(new Uint8Array(0), 0, list, 0)[0]?.slice(2) ?? []);
    expect(sent.map((parts) => parts.length)).toEqual([100, 99, 100, 99]);
    expect(new Set(sent.flat()).size).toBe(100);
  });
});

it.each<[string, WatchEvent[], steps: number, parts: number]>([
  // Each step encodes or concatenates up to 256 events. The sums below are encoding steps + concatenation steps.
  ['small events', events(1000, 10), 3 + 4, 4],
  ['exactly two steps of small events', events(512, 10), 2 + 2, 2],
  ['the largest events that are concatenated', events(4, 1018), 1, 1],
  ['larger events, which are not concatenated', events(4, 1019), 1, 4],
  ['huge events, four per step', events(16, 65_528), 4 + 1, 16],
])('encodeLargeDelivery encodes in bounded steps: %s', (_, list, steps, parts) => {
  let [taken, made] = [0, 0];
  const work = encodeLargeDelivery(new Uint8Array(3), 3, list, 0, (messages) => (made = messages[0]?.length ?? 0));
  while (work.next().done !== true) taken++;
  // The two extra parts are the header and the watch ID.
  expect([taken, made]).toEqual([steps, 2 + parts]);
});
