/** A barrier that blocks other processes during maintenance. */
import { Barrier, Session, type Client } from 'tsetcd';

/** Blocks other processes during `repair`. If this process dies, the barrier is released automatically. */
export async function maintain(client: Client, gate: string, repair: () => Promise<void>): Promise<void> {
  const session = await Session.create(client, { ttlSeconds: 10 });
  try {
    await new Barrier(client, gate).hold({ session });
    await repair();
  } finally {
    await session.close();
  }
}

/** Call before each unit of work. @throws if the barrier is held for longer than `patienceMs` */
export async function pass(client: Client, gate: string, patienceMs: number): Promise<void> {
  await new Barrier(client, gate).wait({ signal: AbortSignal.timeout(patienceMs) });
}
