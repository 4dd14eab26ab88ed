/** Leader election: one process leads, the others wait, and any client can observe the leader. */
import { Election, runAsLeader, Session, type Client, utf8Text } from 'tsetcd';

/** Campaigns until `signal` fires, and resigns each time `lead` returns. `lead` must return when `lost` fires. */
export async function takePart(
  client: Client,
  election: string,
  name: string,
  lead: (lost: AbortSignal) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) await runAsLeader(client, election, lead, { value: name, ttlSeconds: 5, signal });
}

/** Yields each leader in order, until `signal` fires. */
export async function* leaders(
  client: Client,
  election: string,
  signal: AbortSignal,
): AsyncGenerator<string, void, void> {
  const session = await Session.create(client, { ttlSeconds: 5 });
  try {
    for await (const kv of new Election(session, election).observe({ signal })) yield utf8Text(kv.value);
  } finally {
    await session.close().catch(() => undefined);
  }
}
