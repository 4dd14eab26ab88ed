// Tests waitForState, with which client recipes read some key ranges and then wait for the first change to them.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { WatchResponse, type WatchRequest } from '../../../src/api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../../src/api/proto-io.ts';
import { Client } from '../../../src/client/client.ts';
import { WatchCanceledError } from '../../../src/client/errors.ts';
import { waitForState, type WatchedRange } from '../../../src/client/range-follower.ts';
import { ScriptedLayer } from './scripted-layer.ts';

let script: ScriptedLayer<WatchRequest, WatchResponse>;
const settled = (): Promise<unknown> => vi.advanceTimersByTimeAsync(50);

/** Calls waitForState, and resolves when a change makes it read the state a second time. */
function waitForReread(rereadOn: WatchedRange[], signal: AbortSignal): Promise<void> {
  let reads = 0;
  return waitForState(new Client(script.layer), { operation: 'test', signal }, async () =>
    reads++ > 0 ? { result: undefined } : { header: { revision: 7 }, rereadOn },
  );
}

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  script = new ScriptedLayer();
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

describe('waitForState', () => {
  const changes: WatchedRange[] = [
    { key: Buffer.from('a'), only: 'put' },
    { key: Buffer.from('b'), rangeEnd: Buffer.from('c'), only: 'delete' },
  ];
  const answer = (message: MessageInit<WatchResponse>): void =>
    script.last.answer(WatchResponse.decode(WatchResponse.encode(message)));
  let abort: AbortController;
  /** 'waits' while waitForReread is pending, 'over' once it has resolved, or the error with which it rejected. */
  let outcome: unknown;
  beforeEach(async () => {
    abort = new AbortController();
    outcome = 'waits';
    waitForReread(changes, abort.signal).then(
      () => (outcome = 'over'),
      (error: unknown) => (outcome = error),
    );
    await settled();
    for (const watchId of [0, 1]) answer({ header: { revision: 9 }, watchId, created: true });
  });
  afterEach(() => expect(script.last.cancelled).toBe(true));

  it('watches from the next revision, and wakes on an event but not on a progress notification', async () => {
    const [put, removal] = script.last.sent.map((m) => m.createRequest);
    expect(put).toMatchObject({ key: Buffer.from('a'), startRevision: 8, filters: [1] });
    expect(removal).toMatchObject({
      key: Buffer.from('b'),
      rangeEnd: Buffer.from('c'),
      startRevision: 8,
      filters: [0],
    });
    answer({ header: { revision: 10 }, watchId: -1 });
    await settled();
    expect(outcome).toBe('waits');
    answer({
      header: { revision: 11 },
      watchId: 1,
      events: [{ type: 1, kv: { key: Buffer.from('b1'), modRevision: 11 } }],
    });
    await settled();
    expect(outcome).toBe('over');
  });

  it('rereads the state when its watch is compacted', async () => {
    answer({ watchId: 0, canceled: true, compactRevision: 20 });
    await settled();
    expect(outcome).toBe('over');
  });

  it('fails when the server cancels its watch', async () => {
    answer({ watchId: 0, canceled: true, cancelReason: 'no' });
    await settled();
    expect(outcome).toEqual(expect.any(WatchCanceledError));
  });

  it('fails with the abort reason when its signal is aborted', async () => {
    const why = new Error('enough');
    abort.abort(why);
    await settled();
    expect(outcome).toBe(why);
  });
});

it('waitForState rejects without opening a watch if its signal is already aborted', async () => {
  const why = new Error('enough');
  await expect(waitForReread([], AbortSignal.abort(why))).rejects.toBe(why);
  expect(script.streamRequests).toEqual([]);
});
