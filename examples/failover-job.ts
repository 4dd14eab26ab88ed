import { setTimeout } from 'node:timers/promises';
import { type Client, runAsLeader } from 'tsetcd';

/** Every process calls this. One of them sends a report each second; when it fails, another one takes over. */
export function runReports(client: Client, send: (fencingToken: number) => Promise<void>): Promise<void> {
  return runAsLeader(client, 'reports', async (signal, token) => {
    while (!signal.aborted) {
      await send(token);
      await setTimeout(1000, undefined, { signal });
    }
  });
}
