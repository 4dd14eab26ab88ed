/** A read-write lock for an external table: many concurrent readers, or one writer. */
import { RWMutex, Session, type Client } from 'tsetcd';

/** `use` must stop when `lost` fires, because another process may then hold the lock. */
export async function withTable<T>(
  client: Client,
  how: 'read' | 'write',
  use: (lost: AbortSignal) => Promise<T>,
): Promise<T> {
  const session = await Session.create(client, { ttlSeconds: 10 });
  try {
    const lock = new RWMutex(session, 'locks/table');
    await (how === 'read' ? lock.readLock() : lock.lock());
    return await use(lock.lost);
  } finally {
    await session.close();
  }
}
