/**
 * A lock that protects an external resource. A process can be paused, lose the lock, and resume without noticing. Each holder
 * therefore gets an increasing fencing token (the create revision of its key), and the resource rejects lower tokens.
 */
import { Mutex, Session, type Client } from 'tsetcd';

/** Runs `work` while holding the lock; `lost` fires when another process may hold it. */
export async function withLock<T>(
  client: Client,
  name: string,
  work: (fence: number, lost: AbortSignal) => Promise<T>,
): Promise<T> {
  const session = await Session.create(client, { ttlSeconds: 10 });
  try {
    const mutex = new Mutex(session, name);
    await mutex.lock();
    return await work(mutex.revision, mutex.lost);
  } finally {
    // Also releases the lock, because its key is attached to the session's lease.
    await session.close();
  }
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
