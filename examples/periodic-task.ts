/** A periodic report, created by one of several processes. */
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
    // If the session was lost, another process may have taken over the task.
    lost.throwIfAborted();
    await client.put(`report-texts/${due.toISOString()}`, text);
  });
}
