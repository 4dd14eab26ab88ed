/** Turns bursts of changes into single actions, and retries actions that fail. */
import type { Clock } from '../base/clock.ts';
import { sleep } from '../base/sleep.ts';

/** Pause before a failed action is retried, ms; doubled up to the maximum. */
const retryMsMin = 1000;
const retryMsMax = 30_000;

export interface SettleTimes {
  /** Act once there was no change for this long. */
  readonly quietMs: number;
  /** But act at most this long after the first change. */
  readonly delayMsMax: number;
}

/**
 * Calls `act` at once for the first item of `changes`, and then after each settled burst. Calls never overlap; changes
 * during one lead to another. Resolves when `changes` and the current call have ended.
 */
export async function actOnSettledChanges(
  changes: AsyncIterable<unknown>,
  { quietMs, delayMsMax }: SettleTimes,
  clock: Pick<Clock, 'mono' | 'after'>,
  act: () => Promise<'done' | 'retry'>,
): Promise<void> {
  let burst: { readonly firstAtMs: number; readonly lastAtMs: number } | undefined;
  let wake = new AbortController();
  let hasEnded = false;
  const collect = async (): Promise<void> => {
    let isFirst = true;
    for await (const _ of changes) {
      if (burst === undefined) wake.abort();
      burst = { firstAtMs: isFirst ? -Infinity : (burst?.firstAtMs ?? clock.mono()), lastAtMs: clock.mono() };
      isFirst = false;
    }
    hasEnded = true;
    wake.abort();
  };
  const actWhenDue = async (): Promise<void> => {
    let [retryAtMs, retryMs] = [Infinity, retryMsMin];
    for (;;) {
      if (hasEnded) return;
      const dueAtMs = burst ? Math.min(burst.lastAtMs + quietMs, burst.firstAtMs + delayMsMax) : retryAtMs;
      if (dueAtMs > clock.mono()) {
        wake = new AbortController();
        await sleep(clock, dueAtMs - clock.mono(), wake.signal);
        continue;
      }
      burst = undefined;
      const isDone = (await act()) === 'done';
      retryAtMs = isDone ? Infinity : clock.mono() + retryMs;
      retryMs = isDone ? retryMsMin : Math.min(2 * retryMs, retryMsMax);
    }
  };
  await Promise.all([collect(), actWhenDue()]);
}
