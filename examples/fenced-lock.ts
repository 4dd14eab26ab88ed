/**
 * A lock that protects an external resource. A process can be paused, lose the lock, and resume without noticing. Each holder
 * therefore gets an increasing fencing token (the create revision of its key), and the resource rejects lower tokens.
 */
import { type Client, withLock as withPlainLock } from 'tsetcd';

/** Runs `work` while holding the lock. `signal` fires when another process may hold it: after a loss, or once `work` has ended. */
export function withLock<T>(
  client: Client,
  name: string,
  work: (fence: number, signal: AbortSignal) => Promise<T>,
): Promise<T> {
  return withPlainLock(client, name, (lock, signal) => work(lock.revision, signal));
}

/** The protected resource. It remembers the highest fencing token that it has seen. */
export class FencedRegister {
  value = '';
  #fence = 0;

  /** @throws Error if the token belongs to a former lock holder */
  write(fence: number, value: string): void {
    if (fence < this.#fence) throw new Error(`fenced off: ${fence} comes after ${this.#fence}`);
    this.#fence = fence;
    this.value = value;
  }
}
