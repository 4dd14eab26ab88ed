import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { RetryLimiter } from '../../../src/base/retry-limiter.ts';
import { FakeClock } from '../../support/fake-clock.ts';

/** A limiter with two slots. Each operation fails once, and its retry runs until the test finishes it. */
function createLimiter() {
  const clock = new FakeClock();
  const limiter = new RetryLimiter({ clock, pauseMs: 10, concurrentMax: 2 });
  const retrying: (() => void)[] = [];
  async function start(count: number, signal?: AbortSignal) {
    const results = Array.from({ length: count }, () => {
      let attempts = 0;
      const attempt = () =>
        attempts++ === 0 ? Promise.reject(new Error('busy')) : new Promise<void>((end) => retrying.push(end));
      return limiter.run(attempt, () => true, signal).catch((error) => error);
    });
    await setImmediate();
    clock.advance(10);
    await setImmediate();
    return { results };
  }
  async function finishRetries() {
    const running = retrying.splice(0);
    for (const end of running) end();
    await setImmediate();
    return running.length;
  }
  return { start, finishRetries };
}

it('limits concurrent retries, and has all its slots again for a second burst', async () => {
  const { start, finishRetries } = createLimiter();
  for (const burst of ['first', 'second']) {
    await start(3);
    expect(await finishRetries(), burst).toBe(2);
    expect(await finishRetries(), burst).toBe(1);
  }
});

it('loses no slot to a waiter that was cancelled', async () => {
  const { start, finishRetries } = createLimiter();
  const cancel = new AbortController();
  await start(2);
  const { results } = await start(1, cancel.signal);
  cancel.abort('cancelled');
  expect(await results[0]).toBe('cancelled');
  await finishRetries();
  await start(2);
  expect(await finishRetries()).toBe(2);
});
