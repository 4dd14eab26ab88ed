/**
 * Generates the write load for the `check` commands: concurrent callers that each send one put at a time, with a limit
 * on the puts per second.
 */
import { KV } from '../api/gen/methods.ts';
import { Client } from '../client/client.ts';
import type { ClientOptions } from '../client/options.ts';
import { sleep } from '../base/sleep.ts';
import type { Clock } from '../base/clock.ts';

export interface WriteLoad {
  readonly prefix: string;
  readonly clients: number;
  /** Puts per second; Infinity for no limit. */
  readonly rate: number;
  /** Ends after this many puts. */
  readonly total: number;
  /** Ends after this time, ms. */
  readonly durationMs: number;
  readonly valueBytes: number;
  /** Called at intervals with the number of completed puts. */
  readonly onProgress?: (done: number) => void;
}

export interface WriteLoadResult {
  readonly done: number;
  readonly seconds: number;
  readonly slowestSeconds: number;
  readonly stddevSeconds: number;
  readonly errors: ReadonlyMap<string, number>;
}

/**
 * Maximum number of connections, which the callers share; more would only take memory on both
 * sides.
 */
const connectionsMax = 16;
/** How long a caller sleeps when it has reached the rate limit, ms. */
const tickMs = 10;

export async function runWriteLoad(
  options: ClientOptions,
  load: WriteLoad,
  clock: Pick<Clock, 'mono' | 'after'>,
  stop?: AbortSignal,
): Promise<WriteLoadResult> {
  const clients = Array.from({ length: Math.min(load.clients, connectionsMax) }, () => new Client(options));
  const value = Buffer.alloc(load.valueBytes, 'v');
  const began = clock.mono();
  const end = began + load.durationMs;
  const errors = new Map<string, number>();
  let started = 0;
  let done = 0;
  let slowest = 0;
  let sum = 0;
  let squares = 0;
  const granted = (): number => Math.min(load.total, Math.ceil((load.rate * (clock.mono() - began + tickMs)) / 1000));
  const caller = async (client: Client): Promise<void> => {
    for (;;) {
      if (started >= load.total || clock.mono() >= end || stop?.aborted === true) return;
      if (load.rate !== Infinity && started >= granted()) {
        await sleep(clock, tickMs);
        continue;
      }
      const key = `${load.prefix}${started++}`;
      const at = clock.mono();
      try {
        await client.call(KV.put, { key: Buffer.from(key), value });
      } catch (error) {
        const text = (error as Error).message;
        errors.set(text, (errors.get(text) ?? 0) + 1);
      }
      const took = (clock.mono() - at) / 1000;
      slowest = Math.max(slowest, took);
      sum += took;
      squares += took * took;
      done++;
      load.onProgress?.(done);
    }
  };
  await Promise.all(Array.from({ length: load.clients }, (_, i) => caller(clients[i % clients.length] as Client)));
  const seconds = (clock.mono() - began) / 1000;
  for (const c of clients) c.close();
  const mean = done === 0 ? 0 : sum / done;
  return {
    done,
    seconds,
    slowestSeconds: slowest,
    stddevSeconds: done === 0 ? 0 : Math.sqrt(Math.max(0, squares / done - mean * mean)),
    errors,
  };
}
