import { combineAbortSignals } from './signals.ts';

/**
 * Creates an async generator that can be closed while it waits. A plain one handles `return` only after the pending
 * `next`, which may wait forever; this one aborts a signal that ends the wait.
 */
export function interruptibleGenerator<T>(
  signal: AbortSignal | undefined,
  make: (signal: AbortSignal) => AsyncGenerator<T, void, void>,
): AsyncGenerator<T, void, void> {
  const returned = new AbortController();
  const both = combineAbortSignals(signal, returned.signal);
  const inner = make(both.signal);
  const leave = (): Promise<IteratorResult<T, void>> => {
    returned.abort();
    both.release();
    return inner.return();
  };
  const iterator = {
    next: async () => {
      let over = true;
      try {
        const result = await inner.next();
        over = result.done === true;
        return result;
      } finally {
        if (over) both.release();
      }
    },
    return: leave,
    throw: async (error: unknown) => {
      await leave();
      throw error;
    },
    [Symbol.asyncIterator]: () => iterator,
    [Symbol.asyncDispose]: async () => {
      await leave();
    },
  };
  return iterator;
}
