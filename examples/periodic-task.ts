/** A report that is made once every so often, whichever of several processes is alive. */
import { runPeriodically, type Client } from 'tsetcd';

export async function reports(
  client: Client,
  everyMs: number,
  make: (due: Date) => Promise<string>,
  signal: AbortSignal,
): Promise<void> {
  const onError = (error: unknown): void => console.error('the report failed; the next is made when it is due:', error);
  await runPeriodically(client, 'tasks/report', { everyMs, signal, onError }, async ({ due, signal: lost }) => {
    const text = await make(due);
    // Another process may be at it by now.
    lost.throwIfAborted();
    await client.put(`reports/${due.toISOString()}`, text);
  });
}
