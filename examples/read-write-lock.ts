/** A table outside the store, which many may read at once and one may change. */
import { RWMutex, Session, type Client } from 'tsetcd';

/** `use` must stop when `lost` fires: from then on others may have the table. */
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
