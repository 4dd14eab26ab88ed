// Tests the watch of a continuous backup: where it resumes, and which errors end it.
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type WatchRequest, WatchResponse } from '../../../../src/api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { Code, errors, RpcError } from '../../../../src/api/status.ts';
import type { BalancerEndpoint } from '../../../../src/client/failover/balancer.ts';
import { ChangeStream, BackupChainEnded, HistoryDiverged } from '../../../../src/backup/continuous/change-stream.ts';
import { type RowWatchResponse, storedRowsWatchMethod } from '../../../../src/backup/continuous/stored-rows.ts';
import { ChainTailChecksums } from '../../../../src/backup/continuous/tail-checksums.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { ScriptedLayer } from '../../client/scripted-layer.ts';

const clock = new RealClock();
let script: ScriptedLayer<WatchRequest, RowWatchResponse>;
let link: { bytesRead: number };
let tail: ChainTailChecksums;
let follower: ChangeStream;
let taken: (readonly [number, number])[];

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'performance'] });
  script = new ScriptedLayer();
  link = { bytesRead: 500 };
  script.slot = { ...script.slot, channel: link } as unknown as BalancerEndpoint;
  tail = new ChainTailChecksums(10);
  taken = [];
  follower = new ChangeStream({
    clock,
    connection: script.layer,
    dialMs: 0,
    tail,
    take: (main, rows) => taken.push([main, rows.length]),
  });
});
afterEach(() => void vi.useRealTimers());

const answer = (message: MessageInit<WatchResponse>): void =>
  script.last.answer(storedRowsWatchMethod.response.decode(WatchResponse.encode({ watchId: 0, ...message })));
const events = (mains: readonly number[], more: MessageInit<WatchResponse> = {}): void =>
  answer({ events: mains.map((modRevision) => ({ kv: { key: Buffer.from('k'), modRevision } })), ...more });
/** Starts following changes. `end` resolves to the error, or to 'over' if the stream ends normally. */
async function follow(): Promise<{ readonly end: Promise<unknown> }> {
  const end = follower.follow().then(
    () => 'over',
    (error: unknown) => error,
  );
  await vi.advanceTimersByTimeAsync(1);
  return { end };
}
const startOf = (): number | undefined => script.last.sent[0]?.createRequest?.startRevision;

it('ChangeStream delivers complete revisions, however the member fragments them', async () => {
  const { end } = await follow();
  expect(startOf()).toBe(10);
  answer({ created: true });
  expect(follower.isOpen).toBe(true);
  events([11]);
  events([12, 12], { fragment: true });
  expect(taken).toEqual([[11, 1]]);
  events([12, 13], { fragment: true });
  // During catch-up, one fragmented response can hold a gigabyte, so complete revisions are delivered before it ends.
  expect(taken.slice(1)).toEqual([[12, 3]]);
  events([13], { fragment: true });
  events([14], { fragment: true });
  expect(taken.slice(2)).toEqual([[13, 2]]);
  events([14, 15]);
  expect(taken.slice(3)).toEqual([
    [14, 2],
    [15, 1],
  ]);
  expect(follower.seen).toBe(15);
  follower.stop();
  expect([await end, script.last.cancelled, follower.isOpen]).toEqual(['over', true, false]);
});

it('ChangeStream counts the bytes of a partly received message', async () => {
  await follow();
  answer({ created: true });
  link.bytesRead += 100_000;
  expect(follower.partialBytes).toBe(100_000);
  events([11]);
  expect(follower.partialBytes).toBe(0);
  follower.stop();
});

it('ChangeStream fails over after a disconnect, and checks the history for divergence', async () => {
  const first = await follow();
  answer({ created: true });
  events([11, 12]);
  script.last.break();
  expect([await first.end, script.failures, follower.loss?.code]).toEqual(['over', 1, Code.Unavailable]);
  const second = await follow();
  expect(startOf()).toBe(11);
  answer({ created: true });
  events([11, 12, 13]);
  expect(taken.map(([main]) => main)).toEqual([11, 12, 13]);
  events([15]);
  expect(await second.end).toBeInstanceOf(HistoryDiverged);
});

it.each([
  [
    'the connection is refused',
    () => script.refusals.push(new RpcError({ code: Code.Unavailable, message: 'refused' }, { unsent: true })),
  ],
  ['the connection is lost first', () => setTimeout(() => script.last.break())],
  ['no member answers', () => undefined],
])('ChangeStream fails with Unavailable if %s', async (_, fail) => {
  fail();
  const { end } = await follow();
  await vi.advanceTimersByTimeAsync(10_000);
  expect(await end).toMatchObject({ code: Code.Unavailable });
  expect(follower.isOpen).toBe(false);
});

it('ChangeStream.switchMember ends the watch and marks the endpoint as failed', async () => {
  const { end } = await follow();
  answer({ created: true });
  follower.switchMember();
  expect([await end, script.failures]).toEqual(['over', 1]);
});

it('ChangeStream leaves an unresponsive member within seconds if there is another endpoint', async () => {
  /** Follows changes for up to a minute, and returns the time until the watch ended. */
  const msUntilLeft = async (endpoints: readonly string[], isAlive: boolean, bytesAMs = 0): Promise<number> => {
    script = new ScriptedLayer();
    script.endpoints = endpoints;
    let ms = 0;
    let leftMs = Infinity;
    const timeout = new RpcError(errors.contextDeadlineExceeded);
    const unary = (_: unknown, __: unknown, { timeoutMs = 0 }): Promise<unknown> =>
      isAlive ? Promise.resolve({}) : new Promise((_, reject) => setTimeout(() => reject(timeout), timeoutMs));
    const channel = {
      get bytesRead() {
        return ms * bytesAMs;
      },
      unary,
    };
    script.slot = { endpoint: { text: 'one' }, channel } as unknown as BalancerEndpoint;
    follower = new ChangeStream({ clock, connection: script.layer, dialMs: 0, tail, take: () => undefined });
    const { end } = await follow();
    void end.then(() => (leftMs = ms));
    answer({ created: true });
    for (; ms < 60_000; ms += 100) await vi.advanceTimersByTimeAsync(100);
    follower.stop();
    return leftMs;
  };
  expect(await msUntilLeft(['one', 'other'], false)).toBeLessThanOrEqual(5000);
  expect([script.hangs, follower.loss?.message]).toEqual([1, expect.stringContaining('is not responding')]);
  expect(await msUntilLeft(['one', 'other'], true)).toBe(Infinity);
  // While bytes arrive, the member is not abandoned: its liveness response may be queued behind a large message.
  expect(await msUntilLeft(['one', 'other'], false, 1)).toBe(Infinity);
  expect(await msUntilLeft(['one'], false)).toBe(Infinity);
});

it('ChangeStream retries without fragmentation when no events arrive', async () => {
  const isDivided: (boolean | undefined)[] = [];
  const next = async (): ReturnType<typeof follow> => {
    const following = await follow();
    isDivided.push(script.last.sent[0]?.createRequest?.fragment);
    answer({ created: true });
    return following;
  };
  const first = await next();
  expect(follower.retryUnfragmented()).toBe(true);
  expect([await first.end, script.failures]).toEqual(['over', 0]);
  // The stream retries without fragmentation only once, since an unfragmented response may take too long on a slow
  // connection.
  for (let i = 0; i < 2; i++) {
    const { end } = await next();
    if (i > 0) events([11]);
    expect([follower.retryUnfragmented(), script.last.cancelled]).toEqual([false, false]);
    follower.switchMember();
    await end;
  }
  const last = await next();
  events([11, 12]);
  script.last.break();
  await last.end;
  await next();
  expect(isDivided).toEqual([true, false, true, false, true]);
  expect([follower.retryUnfragmented(), script.last.cancelled]).toEqual([true, true]);
});

it('ChangeStream logs in again once when its token is rejected', async () => {
  const { end } = await follow();
  const refuse = (): void =>
    answer({
      created: true,
      canceled: true,
      cancelReason: `rpc error: code = Unauthenticated desc = ${errors.invalidAuthToken.message}`,
    });
  refuse();
  await vi.advanceTimersByTimeAsync(1);
  expect([script.streams.length, script.logins]).toEqual([2, 1]);
  refuse();
  expect(await end).toMatchObject({ reason: 'invalidAuthToken' });
});

it('ChangeStream resumes at the compacted revision if it has read all earlier changes', async () => {
  const first = await follow();
  answer({ created: true });
  events([11, 12, 13]);
  script.last.break();
  await first.end;
  const { end } = await follow();
  answer({ canceled: true, compactRevision: 13 });
  await vi.advanceTimersByTimeAsync(1);
  expect(startOf()).toBe(13);
  answer({ canceled: true, compactRevision: 20 });
  const ended = await end;
  expect(ended).toBeInstanceOf(BackupChainEnded);
  expect(ended).toMatchObject({ compacted: 20 });
});

it.each([
  ['continues if the compacted revision matches the recorded one', 'k', 'over'],
  ['ends the chain if the compacted revision, the only one left to compare, differs', 'other', 'chain-ended'],
])('ChangeStream %s', async (_what, key, result) => {
  const first = await follow();
  answer({ created: true });
  events([11, 12]);
  script.last.break();
  await first.end;
  const { end } = await follow();
  answer({ canceled: true, compactRevision: 12 });
  await vi.advanceTimersByTimeAsync(1);
  answer({ created: true, events: [{ kv: { key: Buffer.from(key), modRevision: 12 } }] });
  follower.stop();
  const ended = await end;
  expect(ended instanceof BackupChainEnded ? ended.code : ended).toBe(result);
});

it('ChangeStream takes no changes from an endpoint that skips the last recorded revision', async () => {
  await follow();
  answer({ created: true });
  events([11, 12]);
  follower.stop();
  await vi.advanceTimersByTimeAsync(1);
  const { end } = await follow();
  answer({ created: true });
  events([13]);
  expect(tail.last).toBe(12);
  expect(await end).toBeInstanceOf(BackupChainEnded);
});
