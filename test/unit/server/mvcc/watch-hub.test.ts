// Tests WatchHub when a write or a delivery spans several event loop turns, and when receivers act during a delivery.
import { beforeEach, describe, expect, test, vi } from 'vitest';
import { pendingWatchBytesMax, pendingWatchChangesMax } from '../../../../src/server/mvcc/watch-notifier.ts';
import { victimRetryMs, pendingProgressRequestsMax } from '../../../../src/server/mvcc/watch-hub.ts';
import { bytes, eventText, everything, Harness, keyRange, watchOptions } from './harness.ts';
import type { WatchStream } from '../../../../src/server/mvcc/watcher.ts';

let h: Harness;
/** The events that each watcher has received. The map's keys are the stream name plus the watcher ID, such as `a0`. */
let got: Map<string, string[]>;
/** The streams that currently refuse deliveries. */
let full: Set<string>;
beforeEach(() => {
  h = new Harness();
  [got, full] = [new Map(), new Set()];
});

const open = (name: string, also: () => void = () => undefined): WatchStream =>
  h.store.watchers.open((d) => {
    if (full.has(name)) return false;
    const key = `${name}${d.watcher.id}`;
    got.set(key, [...(got.get(key) ?? []), ...d.events.map(eventText)]);
    also();
    return true;
  });
const watch = (stream: WatchStream, more: object = {}, range = everything): void =>
  void stream.watch(watchOptions(range, more), 0);
const many = (n: number): string[] => Array.from({ length: n }, (_, i) => `k${String(i).padStart(4, '0')}`);

describe('a write txn that pauses midway', () => {
  test.each([true, false])(
    'is delivered in full to a watcher created during the pause (earlier watcher: %s)',
    (before) => {
      const stream = open('a');
      if (before) watch(stream);
      const txn = h.store.write();
      txn.put(bytes('x'), bytes('1'), 0n);
      h.store.pauseWrite();
      const late = open('b');
      watch(late);
      // A watcher with a future start revision must not miss events either.
      watch(late, { startRev: 5 });
      txn.put(bytes('y'), bytes('2'), 0n);
      h.store.pauseWrite();
      txn.end();
      h.clock.drain();
      h.put('z', '3');
      const all = ['x=1@2', 'y=2@2', 'z=3@3'];
      expect([got.get('a0'), got.get('b0'), got.get('b1')]).toEqual([before ? all : undefined, all, undefined]);
      h.put('z', '4');
      h.put('z', '5');
      expect(got.get('b1')).toEqual(['z=5@5']);
    },
  );

  test('leaves watchers synced if it ends without changes', () => {
    const txn = h.store.write();
    h.store.pauseWrite();
    const stream = open('a');
    watch(stream);
    txn.end();
    expect([h.store.watchers.isHeld, stream.progressRev > 0]).toEqual([false, true]);
    h.put('a', '1');
    expect(got.get('a0')).toEqual(['a=1@2']);
    h.store.pauseWrite();
    expect(h.store.watchers.isHeld).toBe(false);
  });
});

test.each([63, 64, 65, 200])('a watcher receives %i changes of one revision in order, in one delivery', (n) => {
  let deliveries = 0;
  watch(open('a', () => deliveries++));
  const keys = many(n);
  h.txn((t) => {
    for (const key of keys) t.put(bytes(key), bytes('v'), 0n);
  });
  expect([got.get('a0'), deliveries]).toEqual([keys.map((key) => `${key}=v@2`), 1]);
  h.delete('k', 'l');
  expect([got.get('a0')?.slice(n), deliveries]).toEqual([keys.map((key) => `-${key}@3`), 2]);
});

test('WatchHub yields to the event loop while delivering thousands of events', () => {
  const stream = open('a');
  for (let i = 0; i < 5; i++) watch(stream);
  const keys = many(1000);
  // Each clock read takes 3 ms, which exceeds the 2 ms after which the hub yields to the event loop.
  h.clock.msPerRead = 3;
  h.txn((t) => {
    for (const key of keys) t.put(bytes(key), bytes('v'), 0n);
  });
  h.clock.msPerRead = 0;
  expect([got.size, h.store.watchers.owesEvents]).toEqual([0, true]);
  h.clock.settle();
  expect([...got.values()].map((events) => events.length)).toEqual([1000, 1000, 1000, 1000, 1000]);
  expect(h.store.watchers).toMatchObject({ pendingEvents: 0, slowWatcherCount: 0 });
});

test('WatchHub matches a txn against hundreds of watchers in several time slices', () => {
  const streams = [open('a'), open('b')];
  for (let i = 0; i < 200; i++) for (const stream of streams) watch(stream);
  const keys = many(10);
  h.clock.msPerRead = 3;
  h.txn((t) => {
    for (const key of keys) t.put(bytes(key), bytes('v'), 0n);
  });
  // Neither a watcher created after the txn nor a cancelled watcher receives its events.
  watch(streams[0] as WatchStream);
  streams[1]?.cancel(7);
  let turns = 0;
  while (h.store.watchers.owesEvents) {
    h.clock.turn();
    turns++;
  }
  expect(turns).toBeGreaterThan(10);
  h.clock.msPerRead = 0;
  h.clock.settle();
  expect([got.size, got.has('a200'), got.has('b7')]).toEqual([399, false, false]);
  for (const events of got.values()) expect(events).toEqual(keys.map((key) => `${key}=v@2`));
});

test('a transaction does not wait until the watchers of a closed stream are removed', () => {
  const [closing, stream] = [open('a'), open('b')];
  for (let i = 0; i < 6400; i++) watch(closing, {}, keyRange(`other${i}`));
  watch(stream);
  // Each clock read takes 3 ms, which exceeds the 2 ms after which the hub yields to the event loop.
  h.clock.msPerRead = 3;
  closing.close();
  h.txn((t) => {
    for (const key of many(2)) t.put(bytes(key), bytes('v'), 0n);
  });
  for (let turns = 0; turns < 3; turns++) h.clock.turn();
  expect([h.store.watchers.owesEvents, h.store.watchers.watcherCount > 1000]).toEqual([false, true]);
  h.clock.settle();
  expect(got.get('b0')).toEqual(['k0000=v@2', 'k0001=v@2']);
});

describe('WatchHub fan-out to hundreds of watchers', () => {
  const put = (value: string, lookMs = 3): void => {
    // By default, each clock read takes 3 ms, which exceeds the 2 ms after which the hub yields to the event loop.
    h.clock.msPerRead = lookMs;
    h.put('k', value);
    h.clock.msPerRead = 0;
  };

  test('delivers each change once and in order across time slices', () => {
    const streams = [open('a'), open('b')];
    for (let i = 0; i < 200; i++) for (const stream of streams) watch(stream);
    put('1');
    const told = got.size;
    expect(told).toBeGreaterThan(0);
    expect(told).toBeLessThan(400);
    expect(streams.every((stream) => stream.progressRev > 0)).toBe(false);
    put('2');
    put('3');
    h.clock.drain();
    expect(got.size).toBe(400);
    for (const events of got.values()) expect(events).toEqual(['k=1@2', 'k=2@3', 'k=3@4']);
    expect(streams.map((stream) => stream.progressRev > 0)).toEqual([true, true]);
  });

  test('batches writes made during a fan-out into one delivery after a pause', () => {
    const deliveries: string[][] = [];
    const stream = h.store.watchers.open((d) => {
      if (d.watcher.id === 7) deliveries.push(d.events.map(eventText));
      return true;
    });
    for (let i = 0; i < 200; i++) watch(stream);
    put('1', 10);
    for (const value of ['2', '3', '4']) h.put('k', value);
    h.clock.drain();
    // Delivery is paused until a timer fires.
    expect([deliveries, h.store.watchers.owesEvents]).toEqual([[['k=1@2']], true]);
    h.put('k', '5');
    h.clock.settle();
    expect(deliveries).toEqual([['k=1@2'], ['k=2@3', 'k=3@4', 'k=4@5', 'k=5@6']]);
    h.put('k', '6');
    expect(deliveries.at(-1)).toEqual(['k=6@7']);
  });

  test.each([
    ['changes', pendingWatchChangesMax, 'v'],
    ['bytes', 4, 'v'.repeat(pendingWatchBytesMax / 4)],
  ])('blocks writers when too many %s are pending', (_, puts, value) => {
    const stream = open('a');
    for (let i = 0; i < 200; i++) watch(stream);
    put('1');
    for (let i = 1; i < puts; i++) h.put('k', value);
    expect(h.store.watchers.mustWait).toBe(false);
    h.put('k', value);
    expect(h.store.watchers.mustWait).toBe(true);
    // A writer that ignores `mustWait` still loses no events.
    h.put('k', 'last');
    h.clock.settle();
    expect(h.store.watchers.mustWait).toBe(false);
    expect([...got.values()].map((events) => events.length)).toEqual(new Array(200).fill(puts + 2));
    expect(got.get('a0')?.at(-1)).toBe(`k=last@${puts + 3}`);
  });

  test('splits large prevKv values across deliveries and retries a refused delivery', () => {
    const deliveries: string[][] = [];
    const stream = h.store.watchers.open((d) => {
      if (d.watcher.id !== 7) return true;
      deliveries.push(d.events.map((e) => `${e.type} ${e.modRev}`));
      return deliveries.length !== 3;
    });
    for (let i = 0; i < 5; i++) h.put(`large${i}`, 'v'.repeat(400_000));
    for (let i = 0; i < 200; i++) stream.watch(watchOptions(everything, { prevKv: true }), 0);
    put('1', 10);
    for (let i = 0; i < 5; i++) h.delete(`large${i}`);
    h.clock.settle();
    expect(deliveries).toEqual([
      ['put 7'],
      ['delete 8', 'delete 9'],
      ['delete 10', 'delete 11'],
      ['delete 10', 'delete 11'],
      ['delete 12'],
    ]);
  });

  test('sends a large revision in a separate delivery', () => {
    const deliveries: number[][] = [];
    const stream = h.store.watchers.open((d) => {
      if (d.watcher.id === 7) deliveries.push(d.events.map((e) => e.modRev));
      return true;
    });
    for (let i = 0; i < 3; i++) h.put(`large${i}`, 'v'.repeat(400_000));
    for (let i = 0; i < 200; i++) watch(stream, { prevKv: true });
    put('1', 10);
    h.put('k', '2');
    const txn = h.store.write();
    txn.deleteRange(keyRange('large', 'largf'));
    txn.end();
    h.put('k', '3');
    h.put('k', '4');
    h.clock.settle();
    expect(deliveries).toEqual([[5], [6], [7, 7, 7], [8, 9]]);
  });

  test('includes prevKv even if a compaction runs before delivery', () => {
    const stream = open('a');
    h.put('k', '0');
    for (let i = 0; i < 200; i++) watch(stream, { prevKv: true });
    put('1', 10);
    h.put('k', '2');
    h.delete('k');
    h.compact(5);
    h.clock.settle();
    expect(got.size).toBe(200);
    for (const events of got.values()) expect(events).toEqual(['k=1@3(0)', 'k=2@4(1)', '-k@5(2)']);
    expect(h.store.stats.compactedRows).toBe(3);
  });

  test('delivers without pausing while writers are blocked', () => {
    const stream = open('a');
    for (let i = 0; i < 200; i++) watch(stream);
    const other = open('b');
    watch(other, {}, keyRange('other'));
    put('1', 10);
    const progress = new Set([other.progressRev]);
    for (let i = 0; i < pendingWatchChangesMax; i++) h.put('k', 'v');
    expect(h.store.watchers.mustWait).toBe(true);
    h.clock.msPerRead = 1;
    while (h.clock.turn()) progress.add(other.progressRev);
    expect(h.store.watchers.mustWait).toBe(false);
    // The progress revision advances with each round of deliveries.
    expect([...progress]).toEqual([1, 2, pendingWatchChangesMax + 2]);
  });

  test('yields, and reports progress at a revision only after delivering its events', () => {
    const [a, b] = [open('a'), open('b')];
    for (const stream of [a, b]) for (let i = 0; i < 200; i++) watch(stream);
    put('1');
    expect(h.store.watchers).toMatchObject({ owesEvents: true, mustWait: false, pendingEvents: 0 });
    // A stream's progress revision does not include the put until the stream has received it.
    expect([a, b].map((stream) => [stream.blocked, stream.progressRev])).toEqual([
      [false, 0],
      [false, 1],
    ]);
    const reported = [a, b].map((stream) => {
      const deliver = vi.spyOn(stream, 'deliver');
      expect(stream.requestProgress(0)).toBe(true);
      return deliver.mock.lastCall?.[0].rev;
    });
    expect(reported).toEqual([2, 1]);
    b.cancel(7);
    h.clock.drain();
    expect([h.store.watchers.owesEvents, a.progressRev > 0, b.progressRev > 0, got.size, got.has('b7')]).toEqual([
      false,
      true,
      true,
      399,
      false,
    ]);
    for (const events of got.values()) expect(events).toEqual(['k=1@2']);
  });

  test('does not delay progress notifications for watchers of other keys', () => {
    const [crowd, other] = [open('a'), open('b')];
    for (let i = 0; i < 200; i++) watch(crowd);
    watch(other, {}, keyRange('a', 'k'));
    put('1', 10);
    h.put('k', '2');
    const answers: number[] = [];
    h.store.watchers.requestStreamProgress(other, (rev) => answers.push(rev));
    expect([answers, other.progressRev, h.store.watchers.notifiedRev]).toEqual([[3], 3, 1]);
    h.put('b', '3');
    h.clock.settle();
    expect([answers, got.get('b0')]).toEqual([[3], ['b=3@4']]);
  });

  test('answers a progress request after the preceding events while writes continue', () => {
    const [stream, closed] = [open('a'), open('b')];
    for (let i = 0; i < 200; i++) watch(stream);
    watch(closed);
    const answers: [rev: number, events: number | undefined][] = [];
    const ask = (of: WatchStream): void =>
      h.store.watchers.requestStreamProgress(of, (rev) => answers.push([rev, got.get('a199')?.length]));
    put('1', 10);
    ask(stream);
    h.put('k', '2');
    ask(closed);
    closed.close();
    for (let i = 0; i < 100; i++) ask(stream);
    expect(answers).toEqual([]);
    h.clock.settle();
    expect(answers).toEqual([[2, 1], ...new Array<number[]>(pendingProgressRequestsMax - 1).fill([3, 2])]);
  });

  test('answers a progress request even if a watcher is added after a later write', () => {
    const stream = open('a');
    for (let i = 0; i < 200; i++) watch(stream);
    const answers: [rev: number, events: number | undefined][] = [];
    put('1', 10);
    h.store.watchers.requestStreamProgress(stream, (rev) => answers.push([rev, got.get('a199')?.length]));
    h.put('k', '2');
    watch(stream);
    h.clock.settle();
    expect(answers).toEqual([[3, 2]]);
  });

  test('sends events before the progress response even if a writer ignores backpressure', () => {
    const stream = open('a');
    for (let i = 0; i < 200; i++) watch(stream);
    const answers: [rev: number, events: number | undefined][] = [];
    put('1', 10);
    h.put('k', 'v'.repeat(pendingWatchBytesMax));
    h.store.watchers.requestStreamProgress(stream, (rev) => answers.push([rev, got.get('a199')?.length]));
    h.put('k', '3');
    h.clock.settle();
    expect(answers).toEqual([[4, 3]]);
  });

  test('keeps events in order when a large txn arrives during a fan-out', () => {
    const stream = open('a');
    for (let i = 0; i < 400; i++) watch(stream);
    put('1');
    expect(h.store.watchers.owesEvents).toBe(true);
    h.txn((t) => {
      for (const key of many(100)) t.put(bytes(key), bytes('v'), 0n);
    });
    h.clock.drain();
    const all = ['k=1@2', ...many(100).map((key) => `${key}=v@3`)];
    expect(got.size).toBe(400);
    for (const events of got.values()) expect(events).toEqual(all);
  });

  test('skips watchers that are cancelled or closed before delivery', () => {
    const stream = open('a');
    const other = open('b');
    for (let i = 0; i < 200; i++) watch(stream);
    for (let i = 0; i < 200; i++) watch(other);
    put('1');
    expect([got.has('a199'), got.has('b0')]).toEqual([false, false]);
    stream.cancel(199);
    other.close();
    h.clock.settle();
    expect([got.size, got.has('a199'), got.has('b0')]).toEqual([199, false, false]);
    expect(h.store.watchers).toMatchObject({ watcherCount: 199, pendingEvents: 0, slowWatcherCount: 0 });
  });

  test('waits for a stream that becomes full during a fan-out', () => {
    const stream = open('a');
    for (let i = 0; i < 200; i++) watch(stream);
    put('1');
    const told = got.size;
    full.add('a');
    h.clock.drain();
    expect(got.size).toBe(told);
    full.clear();
    stream.resume();
    h.clock.settle();
    expect(got.size).toBe(200);
  });
});

describe('a watch stream that refused a delivery', () => {
  test('is retried every 10 ms until it accepts', () => {
    watch(open('a'));
    full.add('a');
    h.put('k', '1');
    const start = h.clock.mono();
    for (let i = 1; i <= 3; i++) {
      expect(h.clock.fire()).toBe(true);
      expect(h.clock.mono()).toBe(start + i * victimRetryMs);
    }
    full.clear();
    h.clock.fire();
    expect([got.get('a0'), h.clock.idle]).toEqual([['k=1@2'], true]);
  });

  test('can cancel a watcher from within the retried delivery', () => {
    const stream = open('a', () => stream.cancel(0));
    watch(stream);
    watch(stream);
    full.add('a');
    h.put('k', '1');
    full.clear();
    stream.resume();
    h.clock.settle();
    expect([got.get('a0'), got.get('a1')]).toEqual([['k=1@2'], ['k=1@2']]);
    expect(h.store.watchers).toMatchObject({ watcherCount: 1, pendingEvents: 0, slowWatcherCount: 0 });
    expect([stream.size, stream.progressRev > 0]).toEqual([1, true]);
  });

  test('is unblocked once all watchers with buffered deliveries are cancelled', () => {
    const stream = open('a');
    watch(stream);
    watch(stream);
    full.add('a');
    h.put('k', '1');
    watch(stream, { startRev: 1 });
    full.clear();
    stream.cancel(0);
    h.clock.drain();
    // The stream stays blocked, since the second watcher still has a buffered delivery.
    expect([stream.blocked, got.size]).toEqual([true, 0]);
    stream.cancel(1);
    h.clock.drain();
    expect([stream.blocked, [...got]]).toEqual([false, [['a2', ['k=1@2']]]]);
  });

  test('leaves no timers, scans or pending events after the store is closed', () => {
    watch(open('a'));
    watch(open('b'), { startRev: 1 });
    full.add('a');
    h.put('k', '1');
    h.store.close();
    expect(h.store.watchers).toMatchObject({ streamCount: 0, watcherCount: 0, pendingEvents: 0 });
    h.clock.drain();
    expect([h.clock.idle, h.backend.openScans, got.size]).toEqual([true, 0, 0]);
  });
});

test('requestProgress notifies only the given watcher of the given stream', () => {
  const [a, b] = [open('a'), open('b')];
  watch(a);
  watch(b, {}, keyRange('x'));
  watch(b, { startRev: 9 });
  h.put('k', '1');
  got.clear();
  expect([a.requestProgress(0), b.requestProgress(0), b.requestProgress(1), b.progressRev > 0]).toEqual([
    true,
    true,
    false,
    false,
  ]);
  expect([...got]).toEqual([
    ['a0', []],
    ['b0', []],
  ]);
  full.add('a');
  expect(a.requestProgress(0)).toBe(false);
  // A progress notification that the stream refuses is dropped, not buffered.
  expect([a.blocked, h.store.watchers.pendingEvents]).toEqual([false, 0]);
});

test.each([
  { watchers: 200, writesPerSecond: 2000, isBatched: true },
  { watchers: 200, writesPerSecond: 400, isBatched: false },
  { watchers: 64, writesPerSecond: 4000, isBatched: false },
])('events share messages only in a storm: %o', ({ watchers, writesPerSecond, isBatched }) => {
  let deliveries = 0;
  const stream = open('a', () => deliveries++);
  for (let i = 0; i < watchers; i++) watch(stream);
  const writes = writesPerSecond / 4;
  for (let i = 0; i < writes; i++) {
    h.put('k', `${i}`);
    h.clock.drain();
    h.clock.advance(1000 / writesPerSecond);
  }
  h.clock.settle();
  expect(got.get('a9')).toEqual(Array.from({ length: writes }, (_, i) => `k=${i}@${i + 2}`));
  if (isBatched) expect(deliveries).toBeLessThan((watchers * writes) / 4);
  else expect(deliveries).toBe(watchers * writes);
});
