// Tests LeaseKeeper: renewing leases, reopening a broken stream, and reporting a lost lease exactly once.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../../src/api/gen/etcdserverpb.ts';
import { Code, errors, RpcError, type Status } from '../../../src/api/status.ts';
import { EtcdError } from '../../../src/client/errors.ts';
import { LeaseKeeper, type KeptLease } from '../../../src/client/lease.ts';
import { ScriptedLayer } from './scripted-layer.ts';
import { withReason } from '../../support/error-reason.ts';

const ttl = 3;
let script: ScriptedLayer<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;
let keeper: LeaseKeeper;
let kept: KeptLease;
let lost: string[];
let renewals: number;

beforeEach(async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  vi.advanceTimersByTime(10_000);
  script = new ScriptedLayer();
  keeper = new LeaseKeeper(script.layer);
  [lost, renewals] = [[], 0];
  kept = keeper.keep(7n, ttl);
  kept.onLost = (error) => lost.push(error.message);
  kept.onRenewed = () => renewals++;
  await vi.advanceTimersByTimeAsync(1);
});
afterEach(() => {
  keeper.close();
  vi.useRealTimers();
});

/** Advances the clock while the member answers each keepalive with the TTL `answered`, if that is defined. */
async function pass(ms: number, answered: number | undefined): Promise<void> {
  for (let at = 0; at < ms; at += 100) {
    const stream = script.last;
    for (const { ID } of stream.sent.splice(0))
      if (answered !== undefined) stream.answer({ header: undefined, ID: ID ?? 0n, TTL: answered });
    await vi.advanceTimersByTimeAsync(100);
  }
}

it('LeaseKeeper keeps a lease alive with about three keepalives per TTL', async () => {
  await pass(10 * ttl * 1000, ttl);
  expect(lost).toEqual([]);
  expect(renewals).toBeGreaterThanOrEqual(25);
  expect(renewals).toBeLessThanOrEqual(31);
});

it('LeaseKeeper reports a lease lost once when no response arrives within its TTL', async () => {
  await pass(ttl * 1000 - 200, undefined);
  expect(lost).toEqual([]);
  await pass(10_000, undefined);
  expect(lost).toEqual(['lease could not be renewed within its TTL']);
});

it('LeaseKeeper reports a lease lost immediately when the member does not find it', async () => {
  await pass(200, 0);
  expect(lost).toEqual(['etcdserver: requested lease not found']);
});

it('LeaseKeeper continues on a new stream when its stream breaks', async () => {
  await pass(1000, ttl);
  script.last.break();
  await pass(5 * ttl * 1000, ttl);
  expect(script.streams.length).toBe(2);
  expect(script.failures).toBe(1);
  expect(lost).toEqual([]);
});

it('LeaseKeeper repeats a renewal on a new stream, and ignores a late answer to the older one', async () => {
  const stuck = script.last;
  await vi.advanceTimersByTimeAsync(900);
  const repeatedAt = performance.now();
  kept.repeatRenewal(new AbortController().signal);
  await vi.advanceTimersByTimeAsync(1);
  expect(script.last).not.toBe(stuck);
  for (const stream of [script.last, stuck]) {
    stream.answer({ header: undefined, ID: 7n, TTL: ttl });
    await vi.advanceTimersByTimeAsync(1);
    expect(kept.deadline).toBe(repeatedAt + ttl * 1000);
  }
});

it('LeaseKeeper neither renews a stopped lease nor reports it lost', async () => {
  await pass(1000, ttl);
  kept.stop();
  const before = renewals;
  await pass(10_000, ttl);
  expect(script.last.cancelled).toBe(true);
  expect([lost, renewals]).toEqual([[], before]);
});

it('LeaseKeeper.once retries connection and token errors, but not permanent errors', async () => {
  script.endpoints = ['learner', 'voter'];
  const answer = keeper.once(9n);
  const ends = [
    errors.notSupportedForLearner,
    errors.invalidAuthToken,
    { code: Code.Unavailable, message: 'connection reset' },
  ];
  for (const status of ends) {
    await vi.advanceTimersByTimeAsync(100);
    script.last.onEnd?.(status);
  }
  await vi.advanceTimersByTimeAsync(100);
  expect(script.last.sent).toEqual([{ ID: 9n }]);
  script.last.answer({ header: undefined, ID: 9n, TTL: 5 });
  expect((await answer).TTL).toBe(5);
  const gone = expect(keeper.once(9n)).rejects.toThrow('requested lease not found');
  await vi.advanceTimersByTimeAsync(100);
  script.last.answer({ header: undefined, ID: 9n, TTL: 0 });
  await gone;
  const refused = expect(keeper.once(9n)).rejects.toMatchObject({ reason: 'permissionDenied' });
  await vi.advanceTimersByTimeAsync(100);
  script.last.onEnd?.(errors.permissionDenied);
  await refused;
});

const ids = (): (bigint | undefined)[] => script.last.sent.splice(0).map(({ ID }) => ID);
const renew = (ID: bigint, TTL = ttl): void => script.last.answer({ header: undefined, ID, TTL });

it('LeaseKeeper resends an unanswered keepalive after TTL/3, and on a new stream', async () => {
  expect(ids()).toEqual([7n]);
  await vi.advanceTimersByTimeAsync(900);
  expect(ids()).toEqual([]);
  await vi.advanceTimersByTimeAsync(600);
  expect(ids()).toEqual([7n]);
  script.last.break();
  await vi.advanceTimersByTimeAsync(502);
  expect(ids()).toEqual([7n]);
});

it('LeaseKeeper schedules the next keepalive at a third of the TTL in the response', async () => {
  ids();
  renew(7n, 30);
  await vi.advanceTimersByTimeAsync(9_999);
  expect(ids()).toEqual([]);
  await vi.advanceTimersByTimeAsync(1);
  expect(ids()).toEqual([7n]);
  // The TTL counts from when the keepalive was sent, which was 1 ms before the response.
  await vi.advanceTimersByTimeAsync(19_998);
  expect(lost).toEqual([]);
  await vi.advanceTimersByTimeAsync(1);
  expect([lost.length, vi.getTimerCount(), script.last.cancelled]).toEqual([1, 0, true]);
});

it('LeaseKeeper shares one keepalive between two holders of a lease until both stop', async () => {
  const reported: string[] = [];
  const other = keeper.keep(7n, ttl);
  const third = keeper.keep(8n, ttl);
  other.onRenewed = () => reported.push('renewed');
  other.onLost = () => reported.push('lost');
  ids();
  renew(7n);
  renew(8n);
  expect([renewals, reported]).toEqual([1, ['renewed']]);
  await vi.advanceTimersByTimeAsync(1000);
  expect(ids()).toEqual([7n, 8n]);
  kept.stop();
  kept.stop();
  third.stop();
  renew(8n);
  renew(7n);
  await vi.advanceTimersByTimeAsync(1000);
  expect([renewals, reported, ids(), script.last.cancelled]).toEqual([1, ['renewed', 'renewed'], [7n], false]);
  renew(7n, 0);
  expect([reported.at(-1), lost, script.last.cancelled, vi.getTimerCount()]).toEqual(['lost', [], true, 0]);
  expect([script.last.onEnd, script.last.onMessage]).toEqual([undefined, undefined]);
});

it('LeaseKeeper reconnects after 500 ms with a new login, and renews all leases', async () => {
  keeper.keep(8n, ttl);
  // With a TTL of 300 s, neither lease is due for a regular renewal during the test.
  for (const id of [7n, 8n]) renew(id, 300);
  script.last.break();
  expect([script.failures, script.logins]).toEqual([1, 1]);
  await vi.advanceTimersByTimeAsync(498);
  expect(script.streams.length).toBe(1);
  await vi.advanceTimersByTimeAsync(2);
  expect([script.streams.length, new Set(ids())]).toEqual([2, new Set([7n, 8n])]);
});

it('LeaseKeeper reports an unrenewed lease lost exactly when its TTL expires', async () => {
  await vi.advanceTimersByTimeAsync(ttl * 1000 - 2);
  expect(lost).toEqual([]);
  await vi.advanceTimersByTimeAsync(1);
  expect(lost.length).toBe(1);
});

it('LeaseKeeper shares a stream that is still opening, and opens a new one after all stop', async () => {
  const other = new LeaseKeeper(script.layer);
  const both = [other.keep(1n, ttl), other.keep(2n, ttl)];
  await vi.advanceTimersByTimeAsync(1);
  expect([script.streams.length, ids()]).toEqual([2, [1n, 2n]]);
  for (const lease of both) lease.stop();
  other.keep(3n, ttl);
  await vi.advanceTimersByTimeAsync(1);
  expect([script.streams.length, ids()]).toEqual([3, [3n]]);
  other.close();
});

describe('LeaseKeeper with an unresponsive member', () => {
  it('tries several other endpoints before the TTL expires', async () => {
    script.endpoints = ['one', 'two', 'three'];
    kept.stop();
    kept = keeper.keep(7n, 10);
    kept.onLost = (error) => lost.push(error.message);
    await pass(1000, 10);
    const before = script.streams.length;
    const opened: number[] = [];
    for (let ms = 0; ms < 12_000; ms += 100) {
      await vi.advanceTimersByTimeAsync(100);
      if (script.streams.length > before + opened.length) opened.push(ms + 100);
    }
    // The next keepalive is due after 2.3 s (a third of the 10 s TTL, less the second that has passed). The keeper then
    // opens a stream to another endpoint after every 2 s without a response.
    expect(opened.map((ms) => Math.round(ms / 1000))).toEqual([5, 7, 9]);
    expect([script.failures, script.streams[before - 1]?.cancelled, lost.length]).toEqual([6, true, 1]);
  });

  it('keeps the lease when all members are slow, by accepting the first response', async () => {
    script.endpoints = ['one', 'two', 'three'];
    kept.stop();
    kept = keeper.keep(7n, 10);
    kept.onLost = (error) => lost.push(error.message);
    // Each member answers 3 s after it was asked.
    const late: { readonly at: number; readonly answer: () => void }[] = [];
    for (let ms = 0; ms < 60_000; ms += 100) {
      for (const stream of script.streams)
        for (const { ID = 0n } of stream.sent.splice(0))
          late.push({ at: ms + 3000, answer: () => stream.answer({ header: undefined, ID, TTL: 10 }) });
      while (late[0] !== undefined && late[0].at <= ms) late.shift()?.answer();
      await vi.advanceTimersByTimeAsync(100);
    }
    expect(lost).toEqual([]);
    expect(script.streams.filter((s) => !s.cancelled).length).toBeLessThanOrEqual(2);
  });

  it('keeps its stream when there is no other endpoint', async () => {
    await pass(2900, undefined);
    expect([script.streams.length, script.failures]).toEqual([1, 0]);
  });

  it('keeps the lease when another member responds', async () => {
    script.endpoints = ['one', 'two'];
    await pass(1000, 10);
    for (let i = 0; i < 5; i++) {
      const { length } = script.streams;
      while (script.streams.length === length) await pass(100, undefined);
      await pass(1000, 10);
    }
    expect([lost, script.streams.length]).toEqual([[], 6]);
  });
});

it('LeaseKeeper keeps a lease whose responses take half its TTL', async () => {
  const late: { readonly at: number; readonly id: bigint }[] = [];
  let asked = 0;
  for (let ms = 0; ms < 20 * ttl * 1000; ms += 100) {
    for (const id of ids()) {
      late.push({ at: ms + (ttl * 1000) / 2, id: id ?? 0n });
      asked++;
    }
    while (late[0] !== undefined && late[0].at <= ms) renew(late.shift()?.id ?? 0n);
    await vi.advanceTimersByTimeAsync(100);
  }
  expect(lost).toEqual([]);
  // The keeper sends at most three keepalives per TTL.
  expect(asked).toBeLessThanOrEqual(61);
});

it('LeaseKeeper counts the TTL from when a keepalive was sent, not from its response', async () => {
  await vi.advanceTimersByTimeAsync(900);
  expect(ids()).toEqual([7n]);
  renew(7n);
  await vi.advanceTimersByTimeAsync(ttl * 1000 - 900 - 50);
  expect(lost).toEqual([]);
  await vi.advanceTimersByTimeAsync(100);
  expect(lost.length).toBe(1);
});

it('LeaseKeeper does not fail over while a member works through a backlog of keepalives', async () => {
  script.endpoints = ['one', 'two'];
  for (let id = 100n; id < 200n; id++) keeper.keep(id, 30);
  await vi.advanceTimersByTimeAsync(1);
  for (const id of ids()) {
    renew(id ?? 0n, 30);
    await vi.advanceTimersByTimeAsync(100);
  }
  expect([script.streams.length, script.failures, lost]).toEqual([1, 0, []]);
});

describe('LeaseKeeper shutdown', () => {
  it('reports all leases lost and leaves no timer', async () => {
    const reported: string[] = [];
    keeper.keep(8n, ttl).onLost = (error) => reported.push(error.message);
    keeper.close();
    expect([lost, reported]).toEqual([['the client was closed'], ['the client was closed']]);
    expect([script.last.cancelled, vi.getTimerCount()]).toEqual([true, 0]);
  });

  it('cancels the reconnect timer of a broken stream', async () => {
    script.last.break();
    keeper.close();
    await vi.advanceTimersByTimeAsync(0);
    expect([lost.length, vi.getTimerCount()]).toEqual([1, 0]);
  });

  it('reports leases lost when the underlying connection is closed', async () => {
    script.closed = true;
    script.last.break();
    expect([lost, script.failures]).toEqual([['the client was closed'], 0]);
    const reported: string[] = [];
    script.refusals.push(new Error('closed'));
    keeper.keep(9n, ttl).onLost = (error) => reported.push(error.message);
    await vi.advanceTimersByTimeAsync(0);
    expect(reported).toEqual(['the client was closed']);
  });

  it('cancels a stream that was still opening when the last lease stopped', async () => {
    const other = new LeaseKeeper(script.layer);
    other.keep(9n, ttl).stop();
    await vi.advanceTimersByTimeAsync(1);
    expect([script.streams.length, script.last.cancelled, script.last.sent]).toEqual([2, true, []]);
  });
});

it('LeaseKeeper keeps a lease through an outage shorter than its TTL', async () => {
  const away = new RpcError({ code: Code.Unavailable, message: 'away' });
  script.last.break();
  script.refusals.push(away, away);
  await vi.advanceTimersByTimeAsync(1600);
  expect([script.streamRequests.length, script.streams.length, lost]).toEqual([4, 2, []]);
  expect(ids()).toContain(7n);
});

describe('LeaseKeeper.once', () => {
  const away = { code: Code.Unavailable, message: 'connection reset' };

  it('cancels its stream after the response', async () => {
    const answer = keeper.once(9n, { metadata: { a: 'b' } });
    await vi.advanceTimersByTimeAsync(0);
    expect(script.streamRequests.at(-1)?.options).toEqual({ metadata: { a: 'b' } });
    renew(9n, 1);
    expect([(await answer).TTL, script.last.cancelled, script.last.onEnd]).toEqual([1, true, undefined]);
  });

  it.each([
    ['an Unavailable error', away, [1, 0]],
    ['an Internal error', { code: Code.Internal, message: 'oops' }, [1, 0]],
    ['an invalid token', errors.invalidAuthToken, [0, 1]],
  ])('retries 50 ms after %s', async (_, status, [failures, logins]) => {
    const answer = keeper.once(9n);
    await vi.advanceTimersByTimeAsync(0);
    const before = script.streams.length;
    script.last.onEnd?.(status);
    await vi.advanceTimersByTimeAsync(49);
    expect([script.streams.length, script.failures, script.logins]).toEqual([before, failures, logins]);
    await vi.advanceTimersByTimeAsync(1);
    expect(script.streams.length).toBe(before + 1);
    renew(9n);
    await answer;
  });

  it('retries when the stream cannot be opened, or a learner rejects the login', async () => {
    script.endpoints = ['learner', 'voter'];
    script.refusals.push(
      new EtcdError(new RpcError(away), 'voter'),
      new EtcdError(new RpcError(errors.notSupportedForLearner), 'learner'),
    );
    const answer = keeper.once(9n);
    await vi.advanceTimersByTimeAsync(100);
    renew(9n);
    expect((await answer).ID).toBe(9n);
  });

  /** Fails every stream immediately with `status`. Returns the call's error and the number of attempts. */
  async function failing(
    status: Status,
    options?: Parameters<LeaseKeeper['once']>[1],
  ): Promise<{ error: unknown; tries: number }> {
    const before = script.streamRequests.length;
    let error: unknown;
    void keeper.once(9n, options).catch((e: unknown) => (error = e));
    for (let i = 0; i < 300 && error === undefined; i++) {
      await vi.advanceTimersByTimeAsync(0);
      script.last.onEnd?.(status);
      await vi.advanceTimersByTimeAsync(50);
    }
    return { error, tries: script.streamRequests.length - before };
  }

  beforeEach(() => kept.stop());

  it('gives up after 100 attempts, or immediately if a retry cannot help', async () => {
    expect(await failing(away)).toMatchObject({ error: { message: away.message, endpoint: 'script' }, tries: 100 });
    script.canLogin = false;
    expect(await failing(errors.invalidAuthToken)).toMatchObject({ error: { reason: 'invalidAuthToken' }, tries: 1 });
    script.closed = true;
    expect(await failing(away)).toMatchObject({ error: { message: away.message }, tries: 1 });
  });

  it('stops at its timeout, and gives each attempt the remaining time', async () => {
    expect(await failing(away, { timeoutMs: 200 })).toMatchObject({ error: { message: away.message }, tries: 4 });
    expect(script.streamRequests.slice(-4).map(({ options }) => options?.timeoutMs)).toEqual([200, 150, 100, 50]);
  });

  it('fails as unreachable when no member is reached within reachTimeoutMs', async () => {
    script.reachTimeoutMs = 150;
    const { error, tries } = await failing(away);
    expect(error).toEqual(withReason('unreachable', 'script', '0.15 s'));
    expect(tries).toBe(4);
    // An invalid-token error shows that a member was reached, so reachTimeoutMs does not end the retries.
    expect((await failing(errors.invalidAuthToken)).tries).toBe(100);
  });

  it('fails when its signal is aborted', async () => {
    const abort = new AbortController();
    const ended = expect(keeper.once(9n, { signal: abort.signal })).rejects.toThrow('context canceled');
    await vi.advanceTimersByTimeAsync(0);
    script.last.onEnd?.(away);
    await vi.advanceTimersByTimeAsync(0);
    abort.abort();
    await ended;
  });
});

it('LeaseKeeper renews 2,000 leases without setting a timer for each response', async () => {
  const timers = vi.spyOn(globalThis, 'setTimeout');
  for (let id = 100n; id < 2100n; id++) keeper.keep(id, ttl).onLost = (error) => lost.push(error.message);
  await pass(4 * ttl * 1000, ttl);
  expect(lost).toEqual([]);
  expect(timers.mock.calls.length).toBeLessThan(200);
  timers.mockRestore();
});

it("LeaseKeeper caps its timer at Node's maximum delay for a 100-day lease", async () => {
  kept.stop();
  const timers = vi.spyOn(globalThis, 'setTimeout');
  keeper.keep(8n, 100 * 86_400);
  await pass(1000, 100 * 86_400);
  const delays = timers.mock.calls.map(([, ms = 0]) => ms);
  expect(Math.max(...delays)).toBe(2 ** 31 - 1);
  timers.mockRestore();
});
