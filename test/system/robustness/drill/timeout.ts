/** Timeouts for every wait in a drill, since a drill that hangs would silently block all later ones. */

export class DrillTimeoutError extends Error {}

/**
 * Rejects if `wait` takes longer than `ms`. `what` is called on timeout, so that it can describe the state at that
 * time.
 */
export async function withTimeout<T>(ms: number, what: () => string, wait: Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const limit = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new DrillTimeoutError(`${ms / 1000} s were not enough for ${what()}`)), ms);
  });
  try {
    return await Promise.race([wait, limit]);
  } finally {
    clearTimeout(timer);
  }
}
