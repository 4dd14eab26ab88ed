/**
 * Lets one client's calls on the same keys take turns. Run together, all but one would lose each transaction, so N calls
 * would need N² requests. Turns only save requests: the transactions are also safe without them.
 */
import type { Client } from '../client.ts';
import { allowManyAbortListeners } from '../signals.ts';
import { clientClock } from '../timers.ts';

/** A call that makes no progress for this long no longer holds up the others, ms. Its member may be frozen. */
export const stalledTurnMs = 3000;

interface Line {
  /** Starts each waiting call, in order of arrival. */
  readonly waiting: Set<() => void>;
  holder: object | undefined;
  /** When the cluster last responded to a call of this line; undefined if it has not. */
  respondedMs: number | undefined;
}

export interface Turn {
  /** Whether the cluster has responded to an earlier call of the line, so that the endpoints are known to be right. */
  readonly wasReached: boolean;
  /** Records that the cluster has responded. */
  recordResponse(): void;
  /** Starts the next call before this one has ended. */
  pass(): void;
}

export interface TurnOptions {
  /** Starts the work at once, which must then reject. */
  readonly signal?: AbortSignal | undefined;
  /** Starts the work once the line has had no response for this long, ms. Default: never. */
  readonly patienceMs?: number | undefined;
}

const linesByClient = new WeakMap<Client, Map<string, Line>>();

/** Runs `work` after the client's earlier calls with the same name. */
export async function runInTurn<T>(
  client: Client,
  name: string,
  options: TurnOptions,
  work: (turn: Turn) => Promise<T>,
): Promise<T> {
  const lines = linesByClient.get(client) ?? new Map<string, Line>();
  const line = lines.get(name) ?? { waiting: new Set(), holder: undefined, respondedMs: undefined };
  linesByClient.set(client, lines.set(name, line));
  const call = {};
  const pass = (): void => {
    if (line.holder !== call) return;
    line.holder = undefined;
    const [next] = line.waiting;
    if (next === undefined) lines.delete(name);
    else next();
  };
  if (line.holder === undefined) line.holder = call;
  else if (options.signal?.aborted !== true) await waitInLine(line, call, options);
  try {
    const recordResponse = (): void => void (line.respondedMs = clientClock.mono());
    return await work({ wasReached: line.respondedMs !== undefined, recordResponse, pass });
  } catch (error) {
    // The others may fail in the same way, and must not do so one timeout after another.
    if (line.holder === call && options.signal?.aborted !== true) for (const start of line.waiting) start();
    throw error;
  } finally {
    pass();
  }
}

function waitInLine(line: Line, call: object, { signal, patienceMs = Infinity }: TurnOptions): Promise<void> {
  return new Promise((resolve) => {
    const start = (): void => {
      line.waiting.delete(start);
      line.holder ??= call;
      timer?.cancel();
      signal?.removeEventListener('abort', start);
      resolve();
    };
    const checkProgress = (): void => {
      const leftMs = (line.respondedMs ?? -Infinity) + patienceMs - clientClock.mono();
      if (leftMs > 0) timer = clientClock.after(leftMs, checkProgress);
      else start();
    };
    let timer = patienceMs === Infinity ? undefined : clientClock.after(patienceMs, checkProgress);
    line.waiting.add(start);
    if (signal) allowManyAbortListeners(signal);
    signal?.addEventListener('abort', start);
  });
}
