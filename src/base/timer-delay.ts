/** The longest delay that Node's timers accept, about 24.8 days. They treat a longer one as 1 ms. */
export const timerMsMax = 2 ** 31 - 1;

/** The nearest delay that all of Node's timers accept. `AbortSignal.timeout` throws for a fraction. */
export function clampTimerDelay(ms: number): number {
  return Math.min(Math.max(0, Math.ceil(ms)), timerMsMax);
}
