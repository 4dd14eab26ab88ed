// Tests the watch guarantees G-W-1 to G-W-10 with random slow receivers, compactions, cancellations and snapshots.
// Every watch must be ordered, unique, reliable, atomic, resumable and bookmarkable, with correct filters and previous
// values.
import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import type { WatchOptions } from '../../../../src/server/mvcc/types.ts';
import type { Watcher, WatchDelivery, WatchStream } from '../../../../src/server/mvcc/watcher.ts';
import type { KeyRange } from '../../../../src/store/backend.ts';
import { bytes, decodeKv, Harness, watchOptions } from '../../../unit/server/mvcc/harness.ts';
import { ListModel, type ModelVersion } from '../../../unit/server/mvcc/list-model.ts';

const bufferBytes = 2000;

/** Checks the events of one watch against the model. */
class Watch {
  /** The received events, kept as strings because comparing them dominates the run time. */
  readonly seen: string[] = [];
  readonly options: WatchOptions;
  readonly from: string;
  readonly end: string | undefined;
  /** The first revision that the watch must deliver. */
  readonly start: number;
  watcher: Watcher | undefined;
  cancelled = false;
  compactRev = 0;
  #last = 0;
  #bookmark = 0;
  readonly #model: ListModel;

  constructor(model: ListModel, options: WatchOptions, storeRev: number) {
    this.#model = model;
    this.options = options;
    this.from = Buffer.from(options.key).toString('latin1');
    this.end = options.end === undefined ? undefined : Buffer.from(options.end).toString('latin1');
    this.start = options.startRev === 0 ? storeRev + 1 : options.startRev;
  }

  /** Returns the expected events up to revision `upTo`. */
  expected(upTo: number): string[] {
    return this.#model.log.filter((v) => v.main >= this.start && v.main <= upTo && this.#matches(v)).map(seenOf);
  }

  #matches(v: ModelVersion): boolean {
    const inRange =
      this.end === undefined ? v.key === this.from : v.key >= this.from && (this.end === '' || v.key < this.end);
    return inRange && !(v.tombstone ? this.options.filterDelete : this.options.filterPut);
  }

  take(d: WatchDelivery, storeRev: number, compactRev: number): void {
    expect(this.cancelled).toBe(false);
    expect(this.compactRev).toBe(0);
    if (d.compactRev !== 0) {
      expect(d.events).toEqual([]);
      this.compactRev = d.compactRev;
      return;
    }
    // Nothing may be delivered before the watch's start revision (G-W-7).
    expect(d.rev).toBeGreaterThanOrEqual(this.options.startRev);
    expect(d.rev).toBeLessThanOrEqual(storeRev);
    if (d.events.length === 0) {
      // A progress notification means that all events up to its revision were sent (G-W-6).
      expectSame(this.seen, this.expected(d.rev));
      this.#bookmark = d.rev;
      return;
    }
    // Revisions are never split, so each delivery starts after the previous one's revision (G-W-1, G-W-2, G-W-4).
    expect(d.events[0]?.modRev).toBeGreaterThan(Math.max(this.#last, this.#bookmark));
    for (const e of d.events) {
      const kv = decodeKv(e.kv);
      expect(kv.modRevision).toBe(e.modRev);
      expect(e.modRev).toBeGreaterThanOrEqual(this.#last);
      expect(e.modRev).toBeLessThanOrEqual(d.rev);
      this.#last = e.modRev;
      this.seen.push(`${e.type} ${kv.key}@${String(e.modRev)} ${kv.value}`);
      const previous = this.#model.at(e.modRev - 1, kv.key, undefined)[0];
      const created = e.type === 'put' && kv.createRevision === e.modRev;
      if (e.prevKv !== undefined) {
        expect(this.options.prevKv && !created).toBe(true);
        expect(decodeKv(e.prevKv)).toEqual(previous);
      } else if (this.options.prevKv && !created && previous !== undefined) {
        // The previous value may be omitted only if it was compacted.
        expect(e.modRev - 1).toBeLessThan(compactRev);
      }
    }
  }

  /** Asserts that the watch received every event, unless it was compacted or cancelled. */
  finish(storeRev: number): void {
    if (this.compactRev === 0 && !this.cancelled) {
      expectSame(this.seen, this.expected(storeRev));
      return;
    }
    const expected = this.expected(Math.max(this.#last, this.#bookmark));
    expectSame(this.seen, expected);
    if (this.compactRev !== 0) expect(Math.max(this.#last + 1, this.start)).toBeLessThan(this.compactRev);
  }
}

function seenOf(v: ModelVersion): string {
  return `${v.tombstone ? 'delete' : 'put'} ${v.key}@${String(v.main)} ${v.value}`;
}

/** Equivalent to `expect(a).toEqual(b)`, but much faster if the arrays are equal. */
function expectSame(a: readonly string[], b: readonly string[]): void {
  if (a.length !== b.length || a.some((x, i) => x !== b[i])) expect(a).toEqual(b);
}

describe.each([1, 2, 3, 4])('watches under a random schedule (seed %d)', (seed) => {
  test.each(['one member', 'a member that falls behind and installs snapshots'])(
    'deliver every event once and in order on %s',
    (mode) => {
      const random = new SeededRandom(seed * 2 + (mode === 'one member' ? 0 : 1));
      const pick = (n: number): number => random.u32() % n;
      const h = new Harness({ journal: true, watchBufferBytes: bufferBytes, compactionBatchRows: 20 });
      const leader = mode === 'one member' ? undefined : new Harness({ journal: true, compactionBatchRows: 20 });
      const model = new ListModel();
      const watches: Watch[] = [];
      const streams: { stream: WatchStream; byId: Map<number, Watch>; patience: number }[] = [];
      let behind = 0;
      let compactions = 0;
      let compacted = 0;
      let refusals = 0;
      let bookmarks = 0;

      const openStream = (): void => {
        const byId = new Map<number, Watch>();
        const entry = {
          stream: h.store.watchers.open((d) => {
            if (entry.patience <= 0 && pick(4) > 0) {
              refusals++;
              return false;
            }
            entry.patience--;
            const watch = byId.get(d.watcher.id);
            expect(watch?.watcher).toBe(d.watcher);
            watch?.take(d, h.store.currentRev, h.store.compactRev);
            return true;
          }),
          byId,
          patience: pick(30),
        };
        streams.push(entry);
      };
      const key = (): string => `k${String(pick(20)).padStart(2, '0')}`;
      const span = (): KeyRange => {
        const kind = pick(6);
        if (kind < 3) return { key: bytes(key()), end: undefined };
        if (kind < 4) return { key: bytes('\0'), end: bytes('') };
        const [a, b] = [key(), key()].sort();
        return { key: bytes(a ?? ''), end: bytes(`${b ?? ''}\0`) };
      };
      const openWatch = (): void => {
        const entry = streams[pick(streams.length)];
        if (entry === undefined) return;
        const now = h.store.currentRev;
        const kind = pick(10);
        const startRev = kind < 3 ? 0 : kind < 9 ? Math.max(1, now - 100 + pick(201)) : 1;
        const options = watchOptions(span(), {
          startRev,
          filterPut: pick(6) === 0,
          filterDelete: pick(6) === 0,
          prevKv: pick(2) === 0,
        });
        const watch = new Watch(model, options, now);
        const id = pick(4) === 0 ? 1 + pick(50) : 0;
        const held = entry.stream as WatchStream;
        const taken = id !== 0 && (held.watchers.has(id) || held.compacted.has(id));
        const watcher = entry.stream.watch(options, id);
        expect(watcher === undefined).toBe(taken);
        if (watcher === undefined) return;
        watch.watcher = watcher;
        entry.byId.set(watcher.id, watch);
        watches.push(watch);
      };
      const write = (): void => {
        const apply = (target: Harness): void => {
          target.txn((t) => {
            for (const op of ops) {
              if (op.value !== undefined) t.put(bytes(op.key), bytes(op.value), 0n);
              else t.deleteRange({ key: bytes(op.key), end: op.end === undefined ? undefined : bytes(op.end) });
            }
          });
        };
        const ops = Array.from({ length: pick(3) > 0 ? 1 : 1 + pick(5) }, () => {
          const kind = pick(10);
          if (kind < 7) return { key: key(), end: undefined, value: `v${String(pick(1000))}`.repeat(1 + pick(10)) };
          return { key: key(), end: kind === 9 ? key() : undefined, value: undefined };
        });
        model.begin();
        for (const op of ops) {
          if (op.value !== undefined) model.put(op.key, op.value, 0n);
          else model.delete(op.key, op.end);
        }
        model.end();
        if (leader !== undefined) apply(leader);
        if (behind === 0) apply(h);
      };
      const compact = (): void => {
        const to = model.compactRev + 1 + pick(Math.max(model.rev - model.compactRev, 1));
        if (to > model.rev || to < 1) return;
        model.compactRev = to;
        compactions++;
        if (leader !== undefined) leader.compact(to);
        if (behind === 0) h.store.compact(to, () => undefined);
      };

      for (let i = 0; i < 4; i++) openStream();
      for (let i = 0; i < 5000; i++) {
        h.clock.msPerRead = pick(3) === 0 ? 1 : 0;
        const kind = pick(100);
        if (kind < 55) write();
        else if (kind < 62) openWatch();
        else if (kind < 65) {
          const entry = streams[pick(streams.length)];
          const ids = [...(entry?.byId.keys() ?? [])];
          const id = ids[pick(Math.max(ids.length, 1))];
          if (entry !== undefined && id !== undefined) {
            const watch = entry.byId.get(id);
            if (watch !== undefined) {
              expect(entry.stream.cancel(id)).toBe(!watch.cancelled);
              watch.cancelled = true;
            }
          }
        } else if (kind < 75) {
          const entry = streams[pick(streams.length)];
          if (entry !== undefined) {
            entry.patience = pick(30);
            if (pick(2) === 0) entry.stream.resume();
          }
        } else if (kind < 80) {
          const watch = watches[pick(Math.max(watches.length, 1))];
          if (watch?.watcher?.stream.requestProgress(watch.watcher.id) === true) bookmarks++;
        } else if (kind < 83) {
          for (const { stream, byId } of streams) {
            const askedAt = h.store.currentRev;
            h.store.watchers.requestStreamProgress(stream, (rev) => {
              for (const watch of byId.values())
                if (!watch.cancelled && watch.compactRev === 0) expectSame(watch.seen, watch.expected(rev));
              expect(rev).toBeGreaterThanOrEqual(askedAt);
            });
            const { progressRev } = stream;
            if (progressRev === 0) continue;
            bookmarks++;
            for (const watch of byId.values()) {
              if (watch.cancelled || watch.compactRev !== 0) continue;
              expectSame(watch.seen, watch.expected(progressRev));
            }
          }
        } else if (kind < 84) compact();
        else if (kind < 97) h.clock.turn();
        else h.clock.fire();
        if (behind > 0 && --behind === 0 && leader !== undefined) {
          h.clock.settle(() => !h.store.watchers.owesEvents);
          h.backend = leader.backend.copy({ clock: h.clock, journal: true });
          h.store.restore(h.backend);
          // Like the real apply loop, write nothing until the store has finished updating its watchers after the
          // snapshot.
          h.clock.settle(() => !h.store.watchers.owesEvents);
          expect(h.store.currentRev).toBe(model.rev);
          expect(h.store.compactRev).toBe(model.compactRev);
        } else if (leader !== undefined && behind === 0 && pick(200) === 0) behind = 1 + pick(150);
        for (const { stream } of streams) {
          // A single delivery may exceed the buffer limit, so check only streams with several blocked watchers.
          const s = stream as WatchStream;
          if (s.victims.size > 1) expect(s.keptBytes).toBeLessThanOrEqual(bufferBytes + 6 * 600);
        }
      }
      if (behind > 0 && leader !== undefined) {
        h.clock.settle(() => !h.store.watchers.owesEvents);
        h.backend = leader.backend.copy({ clock: h.clock, journal: true });
        h.store.restore(h.backend);
      }
      for (const entry of streams) entry.patience = Infinity;
      h.clock.settle();
      for (const watch of watches) {
        watch.finish(h.store.currentRev);
        if (watch.compactRev !== 0) compacted++;
      }
      expect(h.store.watchers.slowWatcherCount).toBe(0);
      expect(h.store.watchers.pendingEvents).toBe(0);
      expect(h.store.watchers.watcherCount).toBe(watches.filter((w) => !w.cancelled && w.compactRev === 0).length);
      expect(h.backend.openScans).toBe(0);
      // Check that each situation occurred often enough for the test to be meaningful.
      expect(compactions).toBeGreaterThan(10);
      expect(compacted).toBeGreaterThan(5);
      expect(refusals).toBeGreaterThan(50);
      // Progress notifications are rare, since a compacted watcher blocks them on its stream until it is cancelled.
      expect(bookmarks).toBeGreaterThan(4);
      expect(watches.length).toBeGreaterThan(200);
      expect(watches.reduce((n, w) => n + w.seen.length, 0)).toBeGreaterThan(5000);
    },
  );
});
