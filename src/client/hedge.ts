/**
 * Tries several sources in turn until one answers. Starts the next attempt when one fails or is
 * silent for `nextMs`; earlier ones may still answer. The first answer ends all other attempts.
 * @param attempt  resolves with undefined when the next one shall be asked; a rejection ends all
 * @returns undefined when nobody answered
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
    const ask = (): void => {
      clearTimeout(timer);
      if (next >= count) {
        if (open === 0) resolve(undefined);
        return;
      }
      open++;
      timer = setTimeout(ask, nextMs);
      attempt(next++, others.signal).then((answer) => {
        open--;
        if (others.signal.aborted) return;
        if (answer === undefined) ask();
        else resolve(answer);
      }, reject);
    };
    ask();
  }).finally(() => {
    clearTimeout(timer);
    others.abort();
  });
}
