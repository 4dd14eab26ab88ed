/**
 * Hedged requests: tries several sources in order until one responds. The next attempt starts when one fails or takes
 * longer than `nextMs`; earlier ones keep running. The first result cancels all other attempts.
 * @param attempt  resolves with undefined to try the next source; a rejection cancels all attempts
 * @returns undefined if no source responded
 */
export function hedgeAttempts<T>(
  count: number,
  nextMs: number,
  attempt: (i: number, signal: AbortSignal) => Promise<T | undefined>,
): Promise<T | undefined> {
  const others = new AbortController();
  let timer: ReturnType<typeof setTimeout> | undefined;
  let next = 0;
  let open = 0;
  return new Promise<T | undefined>((resolve, reject) => {
    const startAttempt = (): void => {
      clearTimeout(timer);
      if (next >= count) {
        if (open === 0) resolve(undefined);
        return;
      }
      open++;
      timer = setTimeout(startAttempt, nextMs);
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
