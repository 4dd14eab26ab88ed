import { expect, it, onTestFinished, vi } from 'vitest';
import { sleep } from '../../../src/base/sleep.ts';
import { clientClock } from '../../../src/client/timers.ts';
import { actOnSettledChanges } from '../../../src/sidecar/settle.ts';

it.each([
  { when: 'once after a burst', changesAt: [100, 150, 200], expected: [0, 400] },
  {
    when: 'within the maximum delay during constant changes',
    changesAt: [100, 250, 400, 550, 700],
    expected: [0, 600, 900],
  },
  { when: 'again for a change during an action', changesAt: [100], actMs: 1000, expected: [0, 1000] },
  { when: 'with backoff after failures', changesAt: [], failures: 2, expected: [0, 1000, 3000] },
])('actOnSettledChanges runs the action $when', async ({ changesAt, actMs = 0, failures = 0, expected }) => {
  vi.useFakeTimers({ now: 0 });
  onTestFinished(() => void vi.useRealTimers());
  const clock = { ...clientClock, mono: () => Date.now() };
  async function* changes(): AsyncGenerator<void> {
    yield;
    for (const at of changesAt) yield await sleep(clock, at - clock.mono());
    await sleep(clock, 60_000);
  }
  const actedAt: number[] = [];
  const done = actOnSettledChanges(changes(), { quietMs: 200, delayMsMax: 500 }, clock, async () => {
    actedAt.push(clock.mono());
    if (actMs > 0) await sleep(clock, actMs);
    return actedAt.length > failures ? 'done' : 'retry';
  });
  await vi.advanceTimersByTimeAsync(100_000);
  await done;
  expect(actedAt).toEqual(expected);
});
