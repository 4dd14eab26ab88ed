/** One of several processes leads; the others wait, and anybody can see who it is. */
import { Election, runAsLeader, Session, type Client, utf8Text } from 'tsetcd';

/** Takes part until `signal` fires, and lets another process lead each time that `lead` returns. `lead` must end when `lost` fires. */
export async function takePart(
  client: Client,
  election: string,
  name: string,
  lead: (lost: AbortSignal) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) await runAsLeader(client, election, lead, { value: name, ttlSeconds: 5, signal });
}

/** Each leader, in order, until `signal` fires. */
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
