// Tests that watches resume after their stream breaks, without missing or repeating events.
import { getEventListeners, getMaxListeners } from 'node:events';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { WatchResponse, type WatchRequest } from '../../../src/api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../../src/api/proto-io.ts';
import { Code, errors, RpcError } from '../../../src/api/status.ts';
import { EtcdError, WatchCanceledError } from '../../../src/client/errors.ts';
import { WatchClient } from '../../../src/client/watch.ts';
import type { Watcher } from '../../../src/client/watcher.ts';
import { channelClosedStatus } from '../../../src/wire/client/channel-options.ts';
import { ScriptedLayer } from './scripted-layer.ts';
import { withReason } from '../../support/error-reason.ts';
import { countHeldBytes } from '../../support/held-bytes.ts';

let script: ScriptedLayer<WatchRequest, WatchResponse>;
let client: WatchClient;
let seen: string[];

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  vi.advanceTimersByTime(10_000);
  script = new ScriptedLayer();
  client = new WatchClient(script.layer);
  seen = [];
});
afterEach(() => {
  client.close();
  vi.useRealTimers();
});

const answer = (message: MessageInit<WatchResponse>): void =>
  script.last.answer(WatchResponse.decode(WatchResponse.encode(message)));
const created = (revision: number): void => answer({ header: { revision }, watchId: 0, created: true });
/** Sends a watch response with the given events, each written as `key@revision`. */
function events(list: readonly string[], more: MessageInit<WatchResponse> = {}): void {
  const made = list.map((text) => {
    const [key = '', rev = '0'] = text.split('@');
    return { kv: { key: Buffer.from(key), modRevision: Number(rev) } };
  });
  answer({ header: { revision: 100 }, watchId: 0, events: made, ...more });
}
const settled = (): Promise<unknown> => vi.advanceTimersByTimeAsync(1);
async function watch(startRevision = 0): Promise<Watcher> {
  const watcher = client.watch({ key: Buffer.from('k'), startRevision });
  watcher.onBatch = (batch) =>
    seen.push(batch.events.map((e) => `${String(e.kv?.key)}@${String(e.kv?.modRevision)}`).join(' '));
  await settled();
  return watcher;
}
async function reconnected(): Promise<void> {
  const before = script.streams.length;
  script.last.break();
  await vi.advanceTimersByTimeAsync(2000);
  expect(script.streams.length).toBe(before + 1);
}
const startOf = (): number | undefined => script.last.sent[0]?.createRequest?.startRevision;

it('a watch without a start revision resumes after its creation revision on reconnect', async () => {
  await watch();
  expect(startOf()).toBe(0);
  created(41);
  await reconnected();
  expect(startOf()).toBe(42);
});

it("a confirmation that echoes a future start revision, as etcd's proxy sends, is no position of the store", async () => {
  const watcher = await watch(50);
  created(50);
  expect(watcher.seen.revision).toBe(0);
});

it('a watch fails over when a learner rejects it, and ends if there is no other endpoint', async () => {
  script.endpoints = ['learner', 'voter'];
  const watcher = await watch(5);
  const ended = vi.fn();
  watcher.onEnd = ended;
  script.last.onEnd?.(errors.notSupportedForLearner);
  await vi.advanceTimersByTimeAsync(2000);
  expect([script.streams.length, script.failures, startOf()]).toEqual([2, 1, 5]);
  expect(ended).not.toHaveBeenCalled();
  script.endpoints = ['learner'];
  script.last.onEnd?.(errors.notSupportedForLearner);
  expect(ended).toHaveBeenCalledOnce();
});

it('a watch resumes after its last event on reconnect, and drops duplicates', async () => {
  await watch(5);
  created(41);
  events(['a@6', 'b@7']);
  await reconnected();
  expect(startOf()).toBe(8);
  created(41);
  events(['b@7', 'c@8']);
  events(['b@7']);
  expect(seen).toEqual(['a@6 b@7', 'c@8']);
});

it('a watch resumes after the last progress notification, which it hides unless requested', async () => {
  await watch(5);
  created(41);
  expect(script.last.sent[0]?.createRequest?.progressNotify).toBe(true);
  answer({ header: { revision: 90 }, watchId: 0 });
  expect(seen).toEqual([]);
  await reconnected();
  expect(startOf()).toBe(91);
});

it('a watch delivers a fragmented revision once if the stream breaks between fragments', async () => {
  await watch(5);
  created(41);
  events(['a@6', 'b@6'], { fragment: true });
  await reconnected();
  expect(startOf()).toBe(5);
  created(41);
  events(['a@6', 'b@6'], { fragment: true });
  expect(seen).toEqual([]);
  events(['c@6']);
  expect(seen).toEqual(['a@6 b@6 c@6']);
});

const refuse = (cancelReason: string): void =>
  answer({ header: { revision: 50 }, watchId: -1, created: true, canceled: true, cancelReason });
const stale = 'rpc error: code = Unauthenticated desc = etcdserver: invalid auth token';

it('all watches resume with a new token when the old one is rejected', async () => {
  await watch(5);
  created(41);
  events(['a@6']);
  let ended = 0;
  const second = client.watch({ key: Buffer.from('l'), startRevision: 0 });
  second.onEnd = () => ended++;
  refuse(stale);
  await settled();
  expect([script.logins, script.streams.length, ended]).toEqual([1, 2, 0]);
  expect(script.last.sent.map((m) => m.createRequest?.startRevision)).toEqual([7, 0]);
  created(50);
  events(['b@7']);
  expect(seen).toEqual(['a@6', 'b@7']);
});

it('a watch with a rejected token fails after ten logins, or immediately without credentials', async () => {
  for (const [canLogin, streams] of [
    [true, 11],
    [false, 1],
  ] as const) {
    script = new ScriptedLayer();
    script.canLogin = canLogin;
    client = new WatchClient(script.layer);
    const watcher = await watch();
    let error: Error | undefined;
    watcher.onEnd = (e) => (error = e);
    for (let i = 0; i < 20 && error === undefined; i++) {
      refuse(stale);
      await vi.advanceTimersByTimeAsync(2000);
    }
    expect(error?.message).toBe(stale);
    expect(script.streams.length).toBe(streams);
  }
});

it('a watch ends with an error when its creation is denied', async () => {
  const watcher = await watch();
  let error: Error | undefined;
  watcher.onEnd = (e) => (error = e);
  refuse('rpc error: code = PermissionDenied desc = etcdserver: permission denied');
  expect(error?.message).toContain('permission denied');
});

it('a watch stream is reopened when a proxy cancels it', async () => {
  const watcher = await watch();
  created(41);
  script.last.onEnd?.({ code: Code.Canceled, message: 'stream terminated by RST_STREAM with error code: CANCEL' });
  await vi.advanceTimersByTimeAsync(2000);
  expect([script.streams.length, watcher.ended]).toEqual([2, false]);
});

const away = { code: Code.Unavailable, message: 'connection refused' };
const told = (id: number, revision: number, text = 'x'): void =>
  answer({ header: { revision }, watchId: id, events: [{ kv: { key: Buffer.from(text), modRevision: revision } }] });
const confirm = (watchId: number, revision = 41): void => answer({ header: { revision }, watchId, created: true });
const requests = (): unknown[] =>
  script.last.sent.map((m) => m.cancelRequest ?? m.progressRequest ?? String(m.createRequest?.key as Uint8Array));
it('a watch keeps failing over for as long as members report no leader', async () => {
  script.reachTimeoutMs = 1000;
  await watch();
  expect(script.streamRequests[0]?.options).toEqual({ metadata: { hasleader: 'true' } });
  created(41);
  for (let i = 0; i < 5; i++) {
    script.last.onEnd?.(errors.noLeader);
    await vi.advanceTimersByTimeAsync(1200);
  }
  expect([script.streams.length, script.failures, startOf()]).toEqual([6, 5, 42]);
  const late = await watch();
  for (let i = 0; i < 5; i++) {
    script.last.onEnd?.(errors.noLeader);
    await vi.advanceTimersByTimeAsync(1200);
  }
  expect(late.ended).toBe(false);
});

it('a watch fails with noLeader when the caller manages the leader requirement itself', async () => {
  client = new WatchClient({ ...script.layer, choosesLeader: true });
  const watcher = await watch();
  expect(script.streamRequests[0]?.options).toEqual({});
  script.last.onEnd?.(errors.noLeader);
  await expect(watcher.ready).rejects.toMatchObject({ reason: 'noLeader' });
});

function named(
  name: string,
  options: { startRevision?: number; overlap?: boolean } = {},
): { watcher: Watcher; ends: unknown[]; got: string[] } {
  const watcher = client.watch({ key: Buffer.from(name), startRevision: options.startRevision }, options);
  const [ends, got]: [unknown[], string[]] = [[], []];
  watcher.onEnd = (error) => ends.push(error);
  watcher.onBatch = ({ events, revision }) =>
    got.push(events.map((e) => String(e.kv?.key)).join() || `mark ${revision}`);
  return { watcher, ends, got };
}

describe('WatchClient', () => {
  it("creates all watches on one stream, with the caller's options", async () => {
    client = new WatchClient(script.layer, { metadata: { hasleader: 'true' } });
    client.watch({ key: Buffer.from('a'), prevKv: true, startRevision: 3 });
    client.watch({ key: Buffer.from('b') });
    await settled();
    client.watch({ key: Buffer.from('c') });
    expect(script.streamRequests).toMatchObject([
      { path: '/etcdserverpb.Watch/Watch', options: { metadata: { hasleader: 'true' } } },
    ]);
    expect(requests()).toEqual(['a', 'b', 'c']);
    expect(script.last.sent[0]).toEqual({
      createRequest: { key: Buffer.from('a'), prevKv: true, progressNotify: true, startRevision: 3, watchId: 0 },
    });
  });

  it('routes events to each watch until it is cancelled', async () => {
    const [a, b] = [named('a'), named('b')];
    const created: number[] = [];
    b.watcher.onCreated = (m) => created.push(m.watchId);
    await settled();
    confirm(0);
    confirm(1);
    expect([a.watcher.id, b.watcher.id, created]).toEqual([0, 1, [1]]);
    told(0, 50, 'for a');
    told(1, 51, 'for b');
    a.watcher.cancel();
    a.watcher.cancel();
    told(0, 52, 'too late');
    expect([a.got, b.got, a.ends, b.ends]).toEqual([['for a'], ['for b'], [undefined], []]);
    expect(requests()).toEqual(['a', 'b', { watchId: 0 }]);
    expect(script.last.cancelled).toBe(false);
    b.watcher.cancel();
    expect([script.last.cancelled, script.last.onEnd, script.last.onMessage]).toEqual([true, undefined, undefined]);
  });

  it('keeps at most 256 create requests in flight', async () => {
    const all = Array.from({ length: 259 }, (_, i) => named(`k${i}`));
    await settled();
    expect([requests().length, requests().at(-1)]).toEqual([256, 'k255']);
    all[256]?.watcher.cancel();
    confirm(0);
    expect([requests().length, requests().at(-1)]).toEqual([257, 'k257']);
    // A rejected create request also frees a slot.
    answer({ header: { revision: 41 }, watchId: -1, created: true, canceled: true, cancelReason: 'no' });
    expect([requests().length, requests().at(-1), all[1]?.ends.length]).toEqual([258, 'k258', 1]);
    // On a new stream, the client requests the remaining watches again, up to the same limit.
    script.last.onEnd?.(away);
    await vi.advanceTimersByTimeAsync(2000);
    expect([script.streams.length, requests().length, requests()[0]]).toEqual([2, 256, 'k0']);
  });

  it('closes the stream once the server has confirmed watches that were all cancelled', async () => {
    const [a, b] = [named('a'), named('b')];
    b.watcher.onCreated = () => b.got.push('created');
    await settled();
    b.watcher.cancel();
    a.watcher.cancel();
    expect([requests(), script.last.cancelled]).toEqual([['a', 'b'], false]);
    confirm(0);
    expect(script.last.cancelled).toBe(false);
    confirm(1);
    expect([requests(), script.last.cancelled, b.got]).toEqual([['a', 'b', { watchId: 0 }, { watchId: 1 }], true, []]);
  });

  it('keeps the stream for other watches when one is cancelled before its confirmation', async () => {
    const [a, b] = [named('a'), named('b')];
    await settled();
    a.watcher.cancel();
    confirm(0);
    confirm(1);
    told(0, 50);
    told(1, 50, 'for b');
    expect([script.last.cancelled, a.got, b.got]).toEqual([false, [], ['for b']]);
  });

  it('closes a new stream if all watches were cancelled while it was opening', async () => {
    named('a').watcher.cancel();
    await settled();
    expect([script.streams.length, script.last.cancelled, script.last.sent]).toEqual([1, true, []]);
    named('b');
    await settled();
    expect([script.streams.length, requests()]).toEqual([2, ['b']]);
  });

  it('delivers a stream-wide progress notification to all watches, which resume after it', async () => {
    const [a, b] = [named('a'), named('b', { startRevision: 90 })];
    await settled();
    confirm(0);
    confirm(1);
    a.watcher.requestProgress();
    expect(requests().at(-1)).toEqual({});
    answer({ header: { revision: 60 }, watchId: -1 });
    expect([a.got, b.got]).toEqual([['mark 60'], ['mark 60']]);
    expect([a.watcher.nextRevision, b.watcher.nextRevision]).toEqual([61, 90]);
    answer({ header: { revision: 61 }, watchId: -1 });
    expect(a.watcher.nextRevision).toBe(62);
    await reconnected();
    // No watch is confirmed on the new stream yet, so this notification advances none of them.
    answer({ header: { revision: 95 }, watchId: -1 });
    expect([a.watcher.nextRevision, b.watcher.nextRevision]).toEqual([62, 90]);
    expect(script.last.sent.map((m) => m.createRequest?.startRevision)).toEqual([62, 90]);
  });
});

describe('WatchClient when its stream ends', () => {
  it.each([
    ['resumes its watches after Unavailable', away, true],
    ['resumes its watches after status OK', { code: Code.OK, message: '' }, true],
    ['resumes its watches after an Internal error', { code: Code.Internal, message: 'oops' }, true],
    ['resumes its watches after an Unknown error', { code: Code.Unknown, message: 'oops' }, true],
    ['resumes its watches after a cancellation by a proxy', { code: Code.Canceled, message: 'RST_STREAM' }, true],
    ['fails its watches if the connection was closed locally', channelClosedStatus, false],
    ['resumes its watches after "no leader"', errors.noLeader, true],
    ['fails its watches after "permission denied"', errors.permissionDenied, false],
  ])('%s', async (_, status, goesOn) => {
    const { watcher, ends } = named('a');
    await settled();
    confirm(0);
    script.last.onEnd?.(status);
    expect(watcher.id).toBe(-1);
    await vi.advanceTimersByTimeAsync(5000);
    expect([script.streams.length, script.failures, ends.length]).toEqual(goesOn ? [2, 1, 0] : [1, 0, 1]);
    if (!goesOn) expect(ends[0]).toMatchObject({ code: status.code, message: status.message, endpoint: 'script' });
  });

  it('does not reconnect after its signal is aborted', async () => {
    const abort = new AbortController();
    client = new WatchClient(script.layer, { signal: abort.signal });
    const { ends } = named('a');
    await settled();
    abort.abort();
    script.last.onEnd?.(away);
    await vi.advanceTimersByTimeAsync(5000);
    expect([script.streams.length, ends.length]).toEqual([1, 1]);
  });

  it('logs in again after an invalid token, up to ten times in a row', async () => {
    const { ends } = named('a');
    await settled();
    for (let i = 0; i < 10; i++) {
      script.last.onEnd?.(errors.invalidAuthToken);
      await vi.advanceTimersByTimeAsync(2000);
    }
    expect([script.streams.length, script.logins, ends]).toEqual([11, 10, []]);
    script.last.onEnd?.(errors.invalidAuthToken);
    expect([script.logins, ends.length]).toEqual([10, 1]);
  });

  it("discards the old stream's pending confirmations", async () => {
    const [a, b] = [named('a'), named('b')];
    await settled();
    confirm(0);
    script.last.break();
    await vi.advanceTimersByTimeAsync(2000);
    confirm(7);
    confirm(8);
    told(7, 50, 'for a');
    told(8, 50, 'for b');
    expect([a.got, b.got]).toEqual([['for a'], ['for b']]);
  });

  it('opens only one new stream, even if a watch is added in the meantime', async () => {
    named('a');
    await settled();
    script.last.break();
    named('b');
    await vi.advanceTimersByTimeAsync(5000);
    expect([script.streams.length, requests()]).toEqual([2, ['a', 'b']]);
  });

  it('does not reconnect if all watches are cancelled', async () => {
    const { watcher } = named('a');
    await settled();
    script.last.break();
    watcher.cancel();
    await vi.advanceTimersByTimeAsync(5000);
    expect(script.streams.length).toBe(1);
  });
});

describe('WatchClient when it cannot open a stream', () => {
  const refuse = (n: number): number => script.refusals.push(...Array.from({ length: n }, () => new RpcError(away)));

  it('retries with exponential backoff from 25 ms to 1 s', async () => {
    vi.spyOn(Math, 'random').mockReturnValue(0.25);
    refuse(8);
    named('a');
    await vi.advanceTimersByTimeAsync(5000);
    const pauses = (): number[] =>
      script.streamRequests.slice(1).map(({ at }, i) => at - (script.streamRequests[i]?.at ?? 0));
    const about = [25, 50, 100, 200, 400, 800, 1000, 1000];
    // Each delay has a random jitter of ±10%.
    expect(pauses().map((ms, i) => Math.abs(ms / (about[i] ?? 0) - 0.95) < 0.05)).toEqual(about.map(() => true));
    confirm(0);
    script.streamRequests.length = 0;
    script.last.break();
    const before = performance.now();
    await vi.advanceTimersByTimeAsync(30);
    expect((script.streamRequests[0]?.at ?? Infinity) - before).toBeLessThan(25);
    vi.restoreAllMocks();
  });

  it('fails a new watch after reachTimeoutMs, but keeps an established one', async () => {
    vi.spyOn(Math, 'random').mockReturnValue(0.5);
    script.reachTimeoutMs = 50;
    const old = named('old');
    await settled();
    confirm(0);
    await vi.advanceTimersByTimeAsync(1000);
    refuse(3);
    script.last.onEnd?.(away);
    const young = named('young');
    await vi.advanceTimersByTimeAsync(49);
    expect(young.ends).toEqual([]);
    await vi.advanceTimersByTimeAsync(1);
    expect(young.ends).toEqual([expect.any(EtcdError)]);
    expect(young.ends[0]).toEqual(withReason('unreachable', 'script', '0.05 s', 'connection refused'));
    await vi.advanceTimersByTimeAsync(5000);
    expect([old.ends, requests()]).toEqual([[], ['old']]);
    vi.restoreAllMocks();
  });

  it('fails an unconfirmed watch if the stream ends as Unavailable after reachTimeoutMs', async () => {
    script.reachTimeoutMs = 100;
    const { ends } = named('a');
    await vi.advanceTimersByTimeAsync(200);
    script.last.onEnd?.({ code: Code.Internal, message: 'one that was reached' });
    expect(ends).toEqual([]);
    await vi.advanceTimersByTimeAsync(200);
    script.last.onEnd?.(away);
    expect(ends).toEqual([expect.any(EtcdError)]);
  });

  it('tries another endpoint if a learner rejects the login', async () => {
    script.endpoints = ['learner', 'voter'];
    script.refusals.push(new EtcdError(new RpcError(errors.notSupportedForLearner), 'learner'));
    const { ends } = named('a');
    await vi.advanceTimersByTimeAsync(100);
    expect([ends, requests()]).toEqual([[], ['a']]);
  });

  it('fails all watches on a permanent error, such as a wrong password', async () => {
    const wrong = new EtcdError(new RpcError(errors.authFailed), 'script');
    script.refusals.push(wrong);
    const [a, b] = [named('a'), named('b')];
    await vi.advanceTimersByTimeAsync(5000);
    expect([a.ends, b.ends, script.streamRequests.length]).toEqual([[wrong], [wrong], 1]);
    const again = named('c');
    await settled();
    expect([again.ends, requests()]).toEqual([[], ['c']]);
  });
});

describe('WatchClient when its token is rejected', () => {
  it('logs in immediately, then with backoff, which resets once a watch is confirmed', async () => {
    const { watcher, ends } = named('a');
    for (let round = 0; round < 3; round++) {
      named(`b${round}`);
      await settled();
      for (let i = 0; i < 6; i++) {
        const before = script.streams.length;
        refuse(stale);
        expect(watcher.id).toBe(-1);
        await vi.advanceTimersByTimeAsync(0);
        expect(script.streams.length - before).toBe(i === 0 ? 1 : 0);
        await vi.advanceTimersByTimeAsync(2000);
      }
      script.last.sent.forEach((_, id) => confirm(id));
    }
    expect(ends).toEqual([]);
  });

  it('recreates confirmed and pending watches on the new stream, in order', async () => {
    const [a, b, c] = [named('a'), named('b'), named('c')];
    await settled();
    confirm(0);
    refuse(stale);
    await settled();
    // An event with a watch ID of the old stream is ignored.
    told(0, 45, 'too early');
    [0, 1, 2].forEach((id) => confirm(id));
    [0, 1, 2].forEach((id) => told(id, 50, String(id)));
    expect([a.got, b.got, c.got]).toEqual([['0'], ['1'], ['2']]);
  });
});

describe('a watch that the server cancels', () => {
  it.each<[{ compactRevision?: number; cancelReason?: string }, string]>([
    [{ compactRevision: 7 }, 'etcdserver: mvcc: required revision has been compacted'],
    [{ cancelReason: 'because' }, 'because'],
    [{}, 'watch is canceled by the server'],
  ])('ends with an error that gives the reason: %j', async (why, message) => {
    const [a, b] = [named('a'), named('b')];
    await settled();
    confirm(0);
    confirm(1);
    answer({ header: { revision: 50 }, watchId: 0, canceled: true, ...why });
    // The client must cancel a compacted watch. Until then, the server keeps its ID and sends the other watches no
    // progress notifications.
    expect(script.last.sent.some((m) => m.cancelRequest?.watchId === 0)).toBe(why.compactRevision !== undefined);
    told(0, 51);
    expect(a.ends).toEqual([expect.any(WatchCanceledError)]);
    expect(a.ends[0]).toMatchObject({ message, compactRevision: why.compactRevision ?? 0 });
    expect(a.watcher.canceledBy).toMatchObject({ watchId: 0, canceled: true });
    await reconnected();
    expect([a.got, b.ends, requests()]).toEqual([[], [], ['b']]);
  });
});

it('a stream closes when the server cancels its last watch, unless onEnd starts another', async () => {
  const { watcher } = named('a');
  await settled();
  confirm(0);
  watcher.onEnd = () => named('b');
  answer({ watchId: 0, canceled: true });
  expect([requests(), script.last.cancelled]).toEqual([['a', 'b'], false]);
  confirm(1);
  answer({ watchId: 1, canceled: true });
  expect(script.last.cancelled).toBe(true);
});

describe('a watch with the overlap option', () => {
  it.each([
    [0, 0],
    [1, 1],
    [2, 1],
    [9, 8],
  ])('and start revision %i requests revision %i', async (startRevision, asked) => {
    named('a', { startRevision, overlap: true });
    await settled();
    expect(startOf()).toBe(asked);
  });

  it('retries once without overlap if only the extra revision is compacted', async () => {
    const { watcher, ends } = named('a', { startRevision: 9, overlap: true });
    const compacted = (compactRevision: number): void =>
      answer({ header: { revision: 50 }, watchId: 0, canceled: true, compactRevision });
    await settled();
    confirm(0);
    compacted(9);
    expect([ends, watcher.id, script.last.sent.at(-1)?.createRequest?.startRevision]).toEqual([[], -1, 9]);
    confirm(0);
    compacted(9);
    expect(ends).toEqual([expect.any(WatchCanceledError)]);
  });

  it('fails if its start revision is compacted, or the server cancels it', async () => {
    for (const why of [{ compactRevision: 10 }, { cancelReason: 'because' }]) {
      const { ends } = named('a', { startRevision: 9, overlap: true });
      await settled();
      confirm(0);
      answer({ header: { revision: 50 }, watchId: 0, canceled: true, ...why });
      expect(ends).toEqual([expect.any(WatchCanceledError)]);
    }
  });
});

describe('watch response fragments', () => {
  it('are joined into one batch that is delivered once', async () => {
    await watch(5);
    created(41);
    events(['a@6'], { fragment: true });
    events(['b@6']);
    events(['c@7']);
    expect(seen).toEqual(['a@6 b@6', 'c@7']);
  });

  it('are delivered as soon as a revision is complete', async () => {
    const watcher = await watch(5);
    const revisions: number[] = [];
    const { onBatch } = watcher;
    watcher.onBatch = (batch) => {
      onBatch?.(batch);
      revisions.push(batch.revision);
    };
    created(41);
    events(['a@6', 'b@7', 'c@7'], { fragment: true });
    events(['d@7'], { fragment: true });
    expect(seen).toEqual(['a@6']);
    events(['e@7', 'f@8', 'g@9'], { fragment: true });
    expect(seen).toEqual(['a@6', 'b@7 c@7 d@7 e@7 f@8']);
    await reconnected();
    expect(startOf()).toBe(9);
    created(41);
    events(['g@9', 'h@9']);
    expect(seen.slice(2)).toEqual(['g@9 h@9']);
    // Each batch reports a revision after which the application can safely resume.
    expect(revisions).toEqual([6, 8, 100]);
  });
});

describe("a watch's async iterator", () => {
  it('yields buffered events, then throws the cancel reason to every consumer', async () => {
    const watcher = client.watch({ key: Buffer.from('k') });
    const [one, two] = [watcher[Symbol.asyncIterator](), watcher[Symbol.asyncIterator]()];
    const waiting = [one.next(), two.next()];
    await settled();
    confirm(0);
    told(0, 50);
    answer({ header: { revision: 50 }, watchId: 0, canceled: true, cancelReason: 'because' });
    const outcomes = await Promise.allSettled(waiting);
    expect(outcomes.map((o) => o.status).sort()).toEqual(['fulfilled', 'rejected']);
    await expect(one.next()).rejects.toThrow('because');
    expect([watcher.ended, watcher.canceledBy?.cancelReason]).toEqual([true, 'because']);
  });

  it.each<[string, (loop: AsyncGenerator<unknown, void, void>) => Promise<unknown>]>([
    ['return', async (loop) => expect(await loop.return()).toEqual({ done: true, value: undefined })],
    ['throw', async (loop) => expect(loop.throw(new Error('mine'))).rejects.toThrow('mine')],
    ['dispose', async (loop) => (loop as unknown as AsyncDisposable)[Symbol.asyncDispose]()],
  ])('cancels the watch when it is closed by %s', async (how, leave) => {
    const watcher = client.watch({ key: Buffer.from('k') });
    const loop = watcher[Symbol.asyncIterator]();
    await settled();
    confirm(0);
    told(0, 50);
    expect(loop[Symbol.asyncIterator]()).toBe(loop);
    const waiting = how === 'return' ? undefined : [loop.next(), loop.next()];
    await leave(loop);
    expect([watcher.ended, script.last.cancelled]).toEqual([true, true]);
    expect(await (waiting?.[1] ?? loop.next())).toEqual({ done: true, value: undefined });
  });
});

it('cancelOn cancels a watch on abort, and removes its listener when the watch ends', async () => {
  const abort = new AbortController();
  const [a, b] = [named('a'), named('b')];
  for (const { watcher } of [a, b]) watcher.cancelOn(abort.signal);
  expect(getMaxListeners(abort.signal)).toBe(0);
  a.watcher.cancel();
  expect(getEventListeners(abort.signal, 'abort').length).toBe(1);
  abort.abort();
  expect([b.ends, getEventListeners(abort.signal, 'abort')]).toEqual([[undefined], []]);
  const late = named('c');
  late.watcher.cancelOn(abort.signal);
  expect(late.ends).toEqual([undefined]);
});

it('WatchClient.close ends its watches, opens no further stream and leaves no timer', async () => {
  const { ends } = named('a');
  await settled();
  client.close();
  expect([ends, script.last.cancelled]).toEqual([[undefined], true]);
  // A watch that is created after close() ends immediately.
  const late = client.watch({ key: Buffer.from('k') });
  expect(await late[Symbol.asyncIterator]().next()).toEqual({ done: true, value: undefined });
  client = new WatchClient(script.layer);
  named('b');
  await settled();
  script.last.break();
  client.close();
  await settled();
  expect([script.streams.length, vi.getTimerCount()]).toEqual([2, 0]);
});

describe('a watch with a slow consumer', () => {
  const mebibytes = (n: number): Uint8Array =>
    ({ length: n * 2 ** 20, buffer: { byteLength: n * 2 ** 20 } }) as Uint8Array;
  const none = mebibytes(0);
  /** Sends events whose values report a large length without allocating the memory. */
  const heavy = (
    watchId: number,
    revision: number,
    size: { key?: Uint8Array; value?: Uint8Array; before?: Uint8Array },
  ): void => {
    const { key = none, value = none, before } = size;
    const pair = { key, value, modRevision: revision, createRevision: 1, version: 1, lease: 0n };
    const event = { type: 0, kv: pair, prevKv: before === undefined ? undefined : { ...pair, value: before } };
    script.last.answer({
      ...WatchResponse.decode(new Uint8Array(0)),
      header: { revision } as never,
      watchId,
      events: [event as never],
    });
  };

  it.each(['key', 'value', 'before'])(
    'pauses at 64 MiB of buffered events and resumes at half of that (large field: %s)',
    async (part) => {
      const slow = client.watch({ key: Buffer.from('slow') });
      const other = named('other');
      await settled();
      confirm(0);
      confirm(1);
      for (let i = 0; i < 7; i++) heavy(0, 50 + i, { [part]: mebibytes(8) });
      expect(slow.paused).toBe(false);
      heavy(0, 57, { [part]: mebibytes(8) });
      expect([slow.paused, slow.id, requests().at(-1)]).toEqual([true, -1, { watchId: 0 }]);
      const loop = slow[Symbol.asyncIterator]();
      for (let i = 0; i < 4; i++) expect((await loop.next()).done).toBe(false);
      expect(slow.paused).toBe(true);
      await loop.next();
      expect([slow.paused, script.last.sent.at(-1)?.createRequest?.startRevision]).toEqual([false, 58]);
      expect(other.ends).toEqual([]);
    },
  );

  it('resumes once if the stream broke while it was paused, and not at all if cancelled', async () => {
    const slow = client.watch({ key: Buffer.from('slow') });
    const gone = client.watch({ key: Buffer.from('gone') });
    const other = named('other');
    await settled();
    [0, 1, 2].forEach((id) => confirm(id));
    for (const id of [0, 1]) heavy(id, 50, { value: mebibytes(64) });
    gone.cancel();
    const sent = script.last.sent.length;
    expect((await gone[Symbol.asyncIterator]().next()).value?.revision).toBe(50);
    expect(script.last.sent.length).toBe(sent);
    script.last.break();
    await slow[Symbol.asyncIterator]().next();
    await vi.advanceTimersByTimeAsync(2000);
    expect(requests()).toEqual(['slow', 'other']);
    confirm(3);
    confirm(4);
    told(4, 60, 'for other');
    expect(other.got).toEqual(['for other']);
  });
});

it('a batch that waits for its consumer does not hold the other traffic that arrived with it', async () => {
  const watcher = client.watch({ key: Buffer.from('k'), startRevision: 1 });
  await settled();
  created(1);
  const message = WatchResponse.encode({
    events: [{ kv: { key: Buffer.from('k'), value: Buffer.from('on'), modRevision: 2 } }],
  });
  const chunk = Buffer.concat([message, Buffer.alloc(60_000)]);
  script.last.answer(WatchResponse.decode(chunk.subarray(0, message.length)));
  const { value: batch } = await watcher[Symbol.asyncIterator]().next();
  expect(String(batch.raw.events[0].kv.value)).toBe('on');
  expect(countHeldBytes(batch)).toBe(3);
});
