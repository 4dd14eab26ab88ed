// Tests the size and the header revision of the deliveries to a watcher that is behind.
import { beforeEach, describe, expect, test } from 'vitest';
import { bytes, everything, Harness, watchOptions } from './harness.ts';

let h: Harness;
let isFull: boolean;
let deliveries: { revisions: number[]; header: number }[];
beforeEach(() => {
  [h, isFull, deliveries] = [new Harness(), false, []];
});

function watch(options = {}): void {
  const stream = h.store.watchers.open(({ events, rev }) => {
    if (!isFull) deliveries.push({ revisions: events.map(({ modRev }) => modRev), header: rev });
    return !isFull;
  });
  stream.watch(watchOptions(everything, options), 0);
}

/** Writes one revision, with a value of each size in kB. */
const write = (...sizes: number[]) =>
  h.txn((t) => sizes.forEach((size, i) => t.put(bytes(`k${i}`), Buffer.alloc(size * 1000), 0n)));

function whileFull(writes: () => void): void {
  isFull = true;
  writes();
  isFull = false;
  h.clock.settle();
}

describe('a watcher that fell behind after its creation', () => {
  test('gets deliveries of at most 1 MiB, each with its last revision in the header', () => {
    watch();
    whileFull(() => [1, 400, 400, 400, 400, 400].forEach((size) => write(size)));
    expect(deliveries).toEqual([
      { revisions: [2], header: 2 },
      { revisions: [3, 4], header: 4 },
      { revisions: [5, 6], header: 6 },
      { revisions: [7], header: 7 },
    ]);
  });

  test('gets a large revision whole and alone, although its first event is small', () => {
    watch();
    whileFull(() => [[1], [900], [1, 1500, 1500, 900], [1]].forEach((sizes) => write(...sizes)));
    expect(deliveries.map(({ revisions }) => revisions)).toEqual([[2], [3], [4, 4, 4, 4], [5]]);
  });

  test('gets no header ahead of its events when a delivery ends at 1,000 revisions', () => {
    watch();
    whileFull(() => Array.from({ length: 1500 }, () => write(0)));
    expect(deliveries.map(({ header }) => header)).toEqual([2, 1002, 1501]);
  });
});

describe('a watcher that starts in the past', () => {
  test('gets its history in one delivery, and later revisions apart from it', () => {
    for (let i = 0; i < 3; i++) write(1000);
    watch({ startRev: 2 });
    write(1000);
    write(1000);
    h.clock.drain();
    expect(deliveries).toEqual([
      { revisions: [2, 3, 4], header: 4 },
      { revisions: [5], header: 5 },
      { revisions: [6], header: 6 },
    ]);
  });

  test('gets header revisions that never decrease, although the store is written meanwhile', () => {
    for (let i = 0; i < 2500; i++) write(0);
    watch({ startRev: 2 });
    whileFull(() => {
      write(0);
      h.clock.drain();
      for (let i = 0; i < 1500; i++) write(0);
    });
    expect(deliveries.map(({ revisions, header }) => ({ last: revisions.at(-1), header }))).toEqual([
      { last: 1001, header: 2501 },
      { last: 2001, header: 2501 },
      { last: 3001, header: 3001 },
      { last: 4001, header: 4001 },
      { last: 4002, header: 4002 },
    ]);
  });

  test("gets the store's revision in the header while history remains, as from etcd", () => {
    for (let i = 0; i < 1500; i++) write(0);
    watch({ startRev: 2 });
    h.clock.drain();
    expect(deliveries.map(({ revisions, header }) => ({ last: revisions.at(-1), header }))).toEqual([
      { last: 1001, header: 1501 },
      { last: 1501, header: 1501 },
    ]);
  });
});
