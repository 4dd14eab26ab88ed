/**
 * Lets one client's attempts on the same keys take turns. Run together, all but one would lose each transaction, so N
 * calls would need N² requests. Turns only save requests: the transactions are also safe without them. So at any sign of
 * trouble the line is dissolved, and all its attempts start at once.
 */
import type { Timer } from '../../base/clock.ts';
import type { Client } from '../client.ts';
import { EtcdError } from '../errors.ts';
import { allowManyAbortListeners } from '../signals.ts';
import { clientClock } from '../timers.ts';

/** How long an attempt may hold up the others, ms. If it takes longer, its member may be frozen or unreachable. */
const stalledTurnMs = 500;

/** Starts each waiting attempt, in order of arrival. */
type Line = Set<() => void>;

export interface Turn {
  /** Whether the attempt had to wait for others. */
  readonly hasWaited: boolean;
  /** Limits the rest of the turn to `stalledTurnMs`. Before that, an attempt may wait for as long as it needs. */
  limit(): void;
}

export interface TurnOptions {
  /** Starts the attempt at once, which must then reject. */
  readonly signal?: AbortSignal | undefined;
  /** Runs before the attempt joins a line. */
  readonly beforeWaiting?: (() => Promise<void>) | undefined;
}

const linesByClient = new WeakMap<Client, Map<string, Line>>();

/** Runs `attempt` after the client's earlier attempts with the same name. */
export async function runInTurn<T>(
  client: Client,
  name: string,
  { signal, beforeWaiting }: TurnOptions,
  attempt: (turn: Turn) => Promise<T>,
): Promise<T> {
  const lines = linesByClient.get(client) ?? new Map<string, Line>();
  linesByClient.set(client, lines);
  const hasWaited = lines.has(name);
  if (hasWaited && beforeWaiting !== undefined) await beforeWaiting();
  const existing = lines.get(name);
  const line = existing ?? new Set();
  lines.set(name, line);
  const isFirst = existing === undefined || (await waitInLine(line, signal));
  const holdsTurn = (): boolean => isFirst && lines.get(name) === line;
  const dissolve = (): void => {
    if (!holdsTurn()) return;
    lines.delete(name);
    for (const start of line) start();
  };
  let stalled: Timer | undefined;
  try {
    return await attempt({ hasWaited, limit: () => void (stalled = clientClock.after(stalledTurnMs, dissolve)) });
  } catch (error) {
    // The others may fail in the same way, and must not do so one timeout after another.
    if (error instanceof EtcdError && signal?.aborted !== true) dissolve();
    throw error;
  } finally {
    stalled?.cancel();
    const [next] = line;
    if (next === undefined) dissolve();
    else if (holdsTurn()) next();
  }
}

/** Resolves with false if the signal has ended the wait. */
function waitInLine(line: Line, signal: AbortSignal | undefined): Promise<boolean> | false {
  if (signal?.aborted === true) return false;
  return new Promise((resolve) => {
    const start = (): void => {
      line.delete(start);
      signal?.removeEventListener('abort', start);
      resolve(signal?.aborted !== true);
    };
    line.add(start);
    if (signal) allowManyAbortListeners(signal);
    signal?.addEventListener('abort', start);
  });
}
