/**
 * Hedged requests: tries several sources in order until one responds. The next attempt starts when one fails or takes
 * longer than `nextMs`; earlier ones keep running. The first result cancels all other attempts.
 * @param nextMs  a function is asked again when its time has passed, and may extend it
 * @param attempt  resolves with undefined to try the next source; a rejection cancels all attempts
 * @returns undefined if no source responded
 */
export function hedgeAttempts<T>(
  count: number,
  nextMs: number | (() => number),
  attempt: (i: number, signal: AbortSignal) => Promise<T | undefined>,
): Promise<T | undefined> {
  const others = new AbortController();
  let timer: ReturnType<typeof setTimeout> | undefined;
  let next = 0;
  let open = 0;
  return new Promise<T | undefined>((resolve, reject) => {
    const startAfter = (waitedMs?: number): void => {
      const ms = typeof nextMs === 'number' ? nextMs : nextMs();
      if (waitedMs !== undefined && ms <= waitedMs) startAttempt();
      else timer = setTimeout(startAfter, ms - (waitedMs ?? 0), ms);
    };
    const startAttempt = (): void => {
      clearTimeout(timer);
      if (next >= count) {
        if (open === 0) resolve(undefined);
        return;
      }
      open++;
      startAfter();
      attempt(next++, others.signal).then((answer) => {
        open--;
        if (others.signal.aborted) return;
        if (answer === undefined) startAttempt();
        else resolve(answer);
      }, reject);
    };
    startAttempt();
  }).finally(() => {
    clearTimeout(timer);
    others.abort();
  });
}
