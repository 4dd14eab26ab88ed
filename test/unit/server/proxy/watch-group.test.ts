// Tests which of the proxy's watchers share an upstream watch, and when two upstream watches merge.
import { beforeEach, describe, expect, it } from 'vitest';
import type { Event } from '../../../../src/api/gen/mvccpb.ts';
import { WatchResponse } from '../../../../src/api/gen/etcdserverpb.ts';
import { processMetricReaders } from '../../../../src/host/process-metrics.ts';
import { EncodedEventBatch, encodeWatchHeader } from '../../../../src/server/proxy/event-batch.ts';
import { ProxyMetrics } from '../../../../src/server/proxy/metrics.ts';
import {
  broadcastForReceiver,
  type WatchReceiver,
  type ProxyWatchGroup,
  ProxyWatchHub,
} from '../../../../src/server/proxy/watch-group.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { FakeMembers, type MemberStream, flushTasks } from './fake-members.ts';

const none = new Uint8Array(0);
const key = Buffer.from('k');
let clock: FakeClock;
let members: FakeMembers;
let hub: ProxyWatchHub;
let group: ProxyWatchGroup;
let idle: number;
beforeEach(() => {
  clock = new FakeClock({ startMs: 1000 });
  members = new FakeMembers();
  idle = 0;
  hub = new ProxyWatchHub({
    identity: { key: '', metadata: {}, requireLeader: false },
    layer: members,
    clock,
    metrics: new ProxyMetrics({ ...processMetricReaders, startSeconds: () => 0 }),
    onEvents: () => undefined,
    onIdle: () => void idle++,
  });
  hub.enter();
  group = hub.group(key, none, false);
});

class Watching implements WatchReceiver {
  nextRevision: number;
  readonly told: string[] = [];

  constructor(nextRevision: number) {
    this.nextRevision = nextRevision;
  }
  events(batch: EncodedEventBatch): void {
    this.told.push(`${batch.firstRevision}-${batch.lastRevision}`);
    this.nextRevision = batch.lastRevision + 1;
  }
  progress(_header: Uint8Array, revision: number): void {
    this.told.push(`at ${revision}`);
  }
  canceled(_header: Uint8Array, compactRevision: number, reason: string): void {
    this.told.push(`canceled ${compactRevision} ${reason}`);
  }
  failed(): void {
    this.told.push('failed');
  }
}

const stream = (): MemberStream => members.streams[0] as MemberStream;
const sent = (): string[] =>
  stream()
    .sent.splice(0)
    .map((m) => Object.keys(m).join());
/** Sends the member's `created` response for a watch, at revision 10. */
const confirm = (watchId: number): void => stream().respond({ created: true, watchId, header: { revision: 10 } });
const mark = (watchId: number, revision: number): void => stream().respond({ watchId, header: { revision } });
const events = (watchId: number, ...revisions: readonly number[]): void =>
  stream().respond({
    watchId,
    header: { revision: revisions.at(-1) },
    events: revisions.map((modRevision) => ({ kv: { key, modRevision } })),
  });

/** Adds a watcher while the store is at revision `at`. */
function join(nextRevision: number, fromNow = false, at = 10): Watching {
  const receiver = new Watching(nextRevision);
  group.add(receiver, fromNow, at);
  return receiver;
}
/** Returns a number for each watcher. Watchers with the same number share an upstream watch. */
const places = (...receivers: readonly WatchReceiver[]): number[] => {
  const found = receivers.map((r) => broadcastForReceiver(r));
  return found.map((b) => found.indexOf(b));
};

describe('proxy watch coalescing', () => {
  it('puts two watchers of the current revision on one upstream watch', () => {
    const [first, second] = [join(11, true), join(11, true)];
    expect(places(first, second)).toEqual([0, 0]);
  });

  it("starts a new watcher at the later of its own and the shared watch's next revision", async () => {
    const first = join(11, true);
    await flushTasks();
    confirm(0);
    events(0, 11, 14);
    const late = join(12, true);
    const ahead = join(20, true);
    expect([places(first, late, ahead), late.nextRevision, ahead.nextRevision]).toEqual([[0, 0, 0], 15, 20]);
  });

  it('keeps a current watcher apart from historical and future watches', () => {
    const future = join(12);
    const past = join(3);
    const now = join(11, true);
    expect(places(future, past, now)).toEqual([0, 1, 2]);
  });

  it('adds a current watcher to a historical watch that has caught up', async () => {
    const past = join(10);
    await flushTasks();
    confirm(0);
    events(0, 10);
    const now = join(11, true);
    expect(places(past, now)).toEqual([0, 0]);
  });

  it('adds a watcher to the nearest watch at or before its start revision', async () => {
    const [a, b] = [join(3), join(3)];
    const between = join(6);
    expect(places(a, b, between)).toEqual([0, 0, 0]);
    const older = join(2);
    const exact = join(2);
    const later = join(4);
    expect(places(a, older, exact, later)).toEqual([0, 1, 1, 0]);
  });

  it('shares a watch of a future revision only once that revision is reached', async () => {
    const next = join(11);
    expect(places(next, join(11, true))).toEqual([0, 0]);
    group = hub.group(Buffer.from('other'), none, false);
    const future = join(12);
    expect(places(future, join(11, true))).toEqual([0, 1]);
    await flushTasks();
    confirm(0);
    confirm(1);
    // Either an event or a progress notification shows that the revision was reached.
    events(1, 12);
    expect(places(future, join(13, true))).toEqual([0, 0]);
  });
});

describe('upstream watches of the same range', () => {
  it('merge when the first-created watch catches up with the second', async () => {
    const [old, now] = [join(8), join(11, true)];
    await flushTasks();
    confirm(0);
    confirm(1);
    sent();
    events(0, 8, 9);
    expect(places(old, now)).toEqual([0, 1]);
    mark(0, 10);
    expect([places(old, now), sent()]).toEqual([[0, 0], ['cancelRequest']]);
    events(0, 11);
    expect([old.told, now.told]).toEqual([['8-9', 'at 10', '11-11'], ['11-11']]);
    // After the merge, no timer is left running.
    expect(clock.idle).toBe(true);
  });

  it('merge into the first-created watch when the second catches up', async () => {
    const [now, old] = [join(11, true), join(8)];
    await flushTasks();
    confirm(0);
    confirm(1);
    events(1, 8);
    mark(1, 10);
    expect(places(now, old)).toEqual([0, 0]);
    expect(stream().sent.at(-1)).toEqual({ cancelRequest: { watchId: 1 } });
  });

  it('request progress with exponential backoff from 250 ms to 8 s', async () => {
    const [old, now] = [join(3), join(11, true)];
    await flushTasks();
    sent();
    const pauses: number[] = [];
    for (let i = 0; i < 7; i++) {
      const before = clock.mono();
      clock.fire();
      pauses.push(clock.mono() - before);
    }
    expect(pauses).toEqual([250, 500, 1000, 2000, 4000, 8000, 8000]);
    expect(sent()).toEqual(Array.from({ length: 7 }, () => 'progressRequest'));
    // With one watch left, the progress requests stop. A new second watch restarts the backoff.
    broadcastForReceiver(old)?.remove(old);
    expect(clock.idle).toBe(true);
    const again = join(3);
    const before = clock.mono();
    clock.fire();
    expect([clock.mono() - before, places(now, again)]).toEqual([250, [0, 1]]);
  });

  it('keep requesting progress when one of three is removed', async () => {
    const all = [join(3), join(2), join(11, true)] as const;
    await flushTasks();
    broadcastForReceiver(all[1])?.remove(all[1]);
    sent();
    clock.fire();
    expect(sent()).toEqual(['progressRequest']);
  });
});

describe('upstream progress notification', () => {
  it('is reported once when it applies to all watches of the stream', async () => {
    const marks: number[] = [];
    hub.onProgress = (revision) => marks.push(revision);
    const [a, b] = [join(3), join(11, true)];
    await flushTasks();
    confirm(0);
    confirm(1);
    mark(-1, 12);
    expect([marks, places(a, b)]).toEqual([[12], [0, 0]]);
    mark(-1, 13);
    await flushTasks();
    expect([marks, a.told, b.told]).toEqual([[12, 13], [], []]);
  });

  it('does not move a watch back to an older revision', async () => {
    const a = join(11, true);
    await flushTasks();
    confirm(0);
    events(0, 15);
    mark(0, 12);
    expect(broadcastForReceiver(a)?.nextRevision).toBe(16);
    mark(0, 20);
    expect(broadcastForReceiver(a)?.nextRevision).toBe(21);
  });
});

describe('shared watch cancellation', () => {
  it('cancels the upstream watch and stream when the last watcher leaves', async () => {
    const [a, b] = [join(11, true), join(11, true)];
    await flushTasks();
    confirm(0);
    sent();
    const broadcast = broadcastForReceiver(a);
    broadcast?.remove(a);
    broadcast?.remove(a);
    expect([broadcastForReceiver(a), sent()]).toEqual([undefined, []]);
    broadcast?.remove(b);
    expect(stream().cancelled).toBe(true);
    // The empty group was discarded, so the same range gets a new one.
    expect(hub.group(key, none, false)).not.toBe(group);
    hub.enter();
    hub.leave();
    expect(idle).toBe(0);
    hub.leave();
    expect(idle).toBe(1);
  });

  it('keeps delivering to other watchers when some are removed during delivery', async () => {
    const [a, b, c] = [join(11, true), join(11, true), join(11, true)];
    await flushTasks();
    confirm(0);
    a.events = () => {
      broadcastForReceiver(a)?.remove(a);
      broadcastForReceiver(b)?.remove(b);
    };
    events(0, 11);
    events(0, 12);
    expect(c.told).toEqual(['11-11', '12-12']);
  });

  it('reports an upstream cancellation only to watchers that are still attached', async () => {
    const [a, b] = [join(11, true), join(11, true)];
    await flushTasks();
    confirm(0);
    broadcastForReceiver(b)?.remove(b);
    stream().respond({ watchId: 0, canceled: true, compactRevision: 50, cancelReason: 'r' });
    expect([a.told, b.told, broadcastForReceiver(a)]).toEqual([['canceled 50 r'], [], undefined]);
    expect(hub.group(key, none, false)).not.toBe(group);
  });
});

it('watchers share a group only if their key range and prevKv option are equal', () => {
  const end = Buffer.from('z');
  const groups = [
    group,
    hub.group(key, end, false),
    hub.group(key, none, true),
    hub.group(Buffer.from('kz'), none, false),
  ];
  expect(new Set(groups).size).toBe(4);
  expect(hub.group(Buffer.from('k'), Buffer.from('z'), false)).toBe(groups[1]);
});

describe('proxy watch encoding', () => {
  const event = (modRevision: number): Event => ({ type: 0, kv: { key, modRevision } }) as unknown as Event;

  it('EncodedEventBatch encodes events once as a valid WatchResponse', () => {
    for (const revisions of [[4], [4, 5]]) {
      const batch = new EncodedEventBatch(revisions.map(event));
      expect([batch.firstRevision, batch.lastRevision]).toEqual([4, revisions.at(-1)]);
      const read = WatchResponse.decode(
        Buffer.concat([encodeWatchHeader({ clusterId: 2n ** 64n - 1n, revision: 7 }), batch.whole]),
      );
      expect(read).toMatchObject({
        header: { clusterId: 2n ** 64n - 1n, revision: 7 },
        events: revisions.map((modRevision) => ({ kv: { modRevision } })),
      });
      expect(batch.whole).toBe(batch.whole);
    }
  });

  it('encodeWatchHeader overrides the revision, and is empty without header or revision', () => {
    expect(WatchResponse.decode(encodeWatchHeader({ memberId: 3n, revision: 7 }, 9)).header).toMatchObject({
      memberId: 3n,
      revision: 9,
    });
    expect(WatchResponse.decode(encodeWatchHeader(undefined, 9)).header).toMatchObject({ revision: 9 });
    expect(encodeWatchHeader(undefined)).toHaveLength(0);
  });
});
