// What recipes wait for: the first of several changes behind the revision at which they have looked.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { WatchResponse, type WatchRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { Client } from '../../../../src/client/client.ts';
import { WatchCanceledError } from '../../../../src/client/errors.ts';
import { type KeyEventFilter, waitForKeyEvent, backOffAfterConflict } from '../../../../src/client/recipes/keys.ts';
import { ScriptLayer } from '../script-layer.ts';

let script: ScriptLayer<WatchRequest, WatchResponse>;
const settled = (): Promise<unknown> => vi.advanceTimersByTimeAsync(0);

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  script = new ScriptLayer();
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

describe('a change', () => {
  const changes: KeyEventFilter[] = [
    { key: Buffer.from('a'), type: 'put' },
    { key: Buffer.from('b'), prefix: true, type: 'delete' },
  ];
  const answer = (message: MessageInit<WatchResponse>): void =>
    script.last.answer(WatchResponse.decode(WatchResponse.encode(message)));
  let abort: AbortController;
  /** How the wait ended. */
  let outcome: unknown;
  beforeEach(async () => {
    abort = new AbortController();
    outcome = 'waits';
    waitForKeyEvent(new Client(script.layer), changes, 7, { signal: abort.signal }).then(
      () => (outcome = 'over'),
      (error: unknown) => (outcome = error),
    );
    await settled();
    for (const watchId of [0, 1]) answer({ header: { revision: 9 }, watchId, created: true });
  });
  afterEach(() => expect(script.last.cancelled).toBe(true));

  it('is looked for behind the revision, each of its kind, and no mark of progress is one', async () => {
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

  it('may have come about when its history is gone', async () => {
    answer({ watchId: 0, canceled: true, compactRevision: 20 });
    await settled();
    expect(outcome).toBe('over');
  });

  it('is not waited for where it may not be seen', async () => {
    answer({ watchId: 0, canceled: true, cancelReason: 'no' });
    await settled();
    expect(outcome).toEqual(expect.any(WatchCanceledError));
  });

  it('is waited for no longer than the caller wants', async () => {
    const why = new Error('enough');
    abort.abort(why);
    await settled();
    expect(outcome).toBe(why);
  });
});

it('who has given up before is told why, and nothing is asked', async () => {
  const why = new Error('enough');
  await expect(waitForKeyEvent(new Client(script.layer), [], 7, { signal: AbortSignal.abort(why) })).rejects.toBe(why);
  expect(script.asked).toEqual([]);
});

it.each([
  [0, 1],
  [3, 8],
  [5, 32],
  [6, 50],
  [99, 50],
])('after try %i the pause is %i ms at most', async (attempt, ms) => {
  vi.spyOn(Math, 'random').mockReturnValue(1);
  let over = false;
  void backOffAfterConflict(attempt).then(() => (over = true));
  await vi.advanceTimersByTimeAsync(ms - 1);
  expect(over).toBe(false);
  await vi.advanceTimersByTimeAsync(1);
  expect(over).toBe(true);
});
