// Tests that RealClock's intervals stay on schedule when ticks are late.
import { afterEach, describe, expect, it, vi } from 'vitest';
import { RealClock } from '../../../src/host/real-clock.ts';
import { sleep } from '../../support/wait.mjs';

afterEach(() => vi.restoreAllMocks());

describe('RealClock.every', () => {
  it('stays on schedule after a late tick, and skips missed ticks', () => {
    let now = 1000;
    const armed: { readonly fn: () => void; readonly ms: number }[] = [];
    vi.spyOn(performance, 'now').mockImplementation(() => now);
    vi.spyOn(globalThis, 'setTimeout').mockImplementation(((fn: () => void, ms: number) => {
      armed.push({ fn, ms });
      return { unref() {} };
    }) as unknown as typeof setTimeout);
    vi.spyOn(globalThis, 'clearTimeout').mockImplementation(() => {});
    let ticks = 0;
    new RealClock().every(100, () => ticks++);
    const fireAt = (t: number): number | undefined => {
      now = t;
      armed.at(-1)?.fn();
      return armed.at(-1)?.ms;
    };
    expect(armed[0]?.ms).toBe(100);
    expect(fireAt(1100)).toBe(100);
    // This tick is 30 ms late, so the next delay is 30 ms shorter.
    expect(fireAt(1230)).toBe(70);
    // This tick is half a millisecond early.
    expect(fireAt(1299.5)).toBe(100.5);
    // This tick is so late that three others are skipped.
    expect(fireAt(1750)).toBe(50);
    expect(fireAt(1800)).toBe(100);
    expect(ticks).toBe(5);
  });

  it('stops when cancelled from its own callback', async () => {
    const clock = new RealClock();
    let ticks = 0;
    await new Promise<void>((resolve) => {
      const timer = clock.every(1, () => {
        if (++ticks < 3) return;
        timer.cancel();
        resolve();
      });
      // Stop waiting after a minute if the third tick never comes.
      setTimeout(() => resolve(), 60_000).unref();
    });
    await sleep(20);
    expect(ticks).toBe(3);
  });
});

describe('RealClock', () => {
  const most = 2 ** 31 - 1;

  it('supports delays beyond the maximum of setTimeout', () => {
    vi.useFakeTimers();
    const clock = new RealClock();
    const fired: string[] = [];
    clock.after(most, () => fired.push('a'));
    clock.after(2 * most + 5, () => fired.push('b'));
    const gone = clock.after(2 * most, () => fired.push('c'));
    vi.advanceTimersByTime(most - 1);
    expect(fired).toEqual([]);
    vi.advanceTimersByTime(1);
    expect(fired).toEqual(['a']);
    gone.cancel();
    vi.advanceTimersByTime(most + 4);
    expect(fired).toEqual(['a']);
    vi.advanceTimersByTime(1);
    expect([fired, vi.getTimerCount()]).toEqual([['a', 'b'], 0]);
    vi.useRealTimers();
  });

  it('does not keep the process alive with its timers or intervals', () => {
    const clock = new RealClock();
    const count = (): number => process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length;
    const before = count();
    const timers = [
      clock.after(60_000, () => undefined),
      clock.every(60_000, () => undefined),
      clock.after(most + 1, () => undefined),
    ];
    expect(count()).toBe(before);
    for (const timer of timers) timer.cancel();
  });

  it('reports time in milliseconds, and runs deferred callbacks asynchronously', async () => {
    const clock = new RealClock();
    const [beforeMs, wallMs, afterMs] = [Date.now(), clock.wall(), Date.now()];
    expect(wallMs).toBeGreaterThanOrEqual(beforeMs);
    expect(wallMs).toBeLessThanOrEqual(afterMs);
    expect(clock.mono()).toBeLessThanOrEqual(performance.now());
    let done = false;
    clock.defer(() => (done = true));
    expect(done).toBe(false);
    await new Promise((resolve) => setImmediate(resolve));
    expect(done).toBe(true);
  });
});

it('RealClock.every clamps its interval between 1 ms and the maximum of setTimeout', () => {
  vi.useFakeTimers();
  const clock = new RealClock();
  let [quick, slow] = [0, 0];
  const timers = [clock.every(0, () => quick++), clock.every(2 ** 32, () => slow++)];
  vi.advanceTimersByTime(5);
  expect([quick, slow]).toEqual([5, 0]);
  for (const timer of timers) timer.cancel();
  vi.advanceTimersByTime(5);
  expect([quick, vi.getTimerCount()]).toEqual([5, 0]);
  vi.useRealTimers();
});
