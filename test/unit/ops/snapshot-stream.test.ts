import { createHash } from 'node:crypto';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Code } from '../../../src/api/status.ts';
import { downloadVerifiedSnapshot } from '../../../src/ops/snapshot-stream.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const data = Buffer.alloc(4096);
const blobs = [data, createHash('sha256').update(data).digest()];

/** Downloads with a timeout of 10 s from a member that takes `networkMs` per message, and obeys a call's deadline. */
async function download({ networkMs, write }: { networkMs: number; write: () => void }) {
  const open = async (_method, { timeoutMs = Infinity } = {}) => {
    const deadline = performance.now() + timeoutMs;
    const left = [...blobs];
    const next = () => {
      const blob = left.shift();
      if (performance.now() > deadline) return stream.onEnd?.({ code: Code.DeadlineExceeded, message: '' });
      if (blob === undefined) return stream.onEnd?.({ code: Code.OK, message: '' });
      stream.onMessage?.({ blob, remainingBytes: 0, version: '3.7.0' });
      setTimeout(next, networkMs);
    };
    const stream = { send() {}, cancel() {}, halfClose: () => setTimeout(next, networkMs) };
    return { stream };
  };
  const source = {
    client: { call: async () => ({}), connection: { stream: open } },
    cluster: { timeoutMs: 10_000, streamTimeoutMs: 10_000 },
    reporter: { startProgress: async () => ({ update() {}, end() {} }) },
  };
  const result = downloadVerifiedSnapshot(source, write).catch((error) => error);
  await vi.runAllTimersAsync();
  return result;
}

/** Lets time pass without running timers, as a write does that blocks the event loop. */
function blockFor(ms: number): void {
  const now = performance.now.bind(performance);
  performance.now = () => now() + ms;
}

it('the timeout of a download does not count waits for the local disk', async () => {
  expect(await download({ networkMs: 3000, write: () => blockFor(60_000) })).toBe('3.7.0');
});

it('the timeout of a download counts all waits for the member together', async () => {
  expect(await download({ networkMs: 4000, write: () => undefined })).toMatchObject({ code: Code.DeadlineExceeded });
});

it('a failed write fails the download', async () => {
  const failure = new Error('EIO');
  const write = () => {
    throw failure;
  };
  expect(await download({ networkMs: 1, write })).toBe(failure);
});
