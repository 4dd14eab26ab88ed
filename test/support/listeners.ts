import { getMaxListeners } from 'node:events';

/** Whether any number of listeners can be added to this signal without a warning. */
export function hasNoListenerLimit(signal: AbortSignal): boolean {
  try {
    return getMaxListeners(signal) === 0;
  } catch {
    // In Node 20, `getMaxListeners` throws for a signal without a limit.
    return true;
  }
}
