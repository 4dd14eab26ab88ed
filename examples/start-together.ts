/** A load test on several machines: all start at the same time, and none returns until all have finished. */
import { DoubleBarrier, Session, type Client } from 'tsetcd';

export async function together<T>(client: Client, name: string, machines: number, run: () => Promise<T>): Promise<T> {
  const session = await Session.create(client, { ttlSeconds: 10 });
  try {
    const barrier = new DoubleBarrier(session, name, machines);
    await barrier.enter();
    const result = await run();
    await barrier.leave();
    return result;
  } finally {
    await session.close();
  }
}
