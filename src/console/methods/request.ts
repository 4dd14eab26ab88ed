/** The arguments of a console method, and validators for untrusted request fields. */
import type { Clock } from '../../base/clock.ts';
import type { ClusterAccess } from '../access.ts';
import type { BatchRunScheduler } from '../batch-runs.ts';
import { BadRequest } from '../bytes.ts';
import type { ConsoleResponse, ConsoleParams, ConsoleMethodName } from '../protocol.ts';

export interface ConsoleRequest<M extends ConsoleMethodName = ConsoleMethodName> {
  readonly access: ClusterAccess;
  readonly params: ConsoleParams<M>;
  readonly clock: Clock;
  /** Aborted when the client has disconnected, or its session has ended. */
  readonly signal: AbortSignal;
  /** Schedules and tracks the running batches (changes of many keys). */
  readonly runs: BatchRunScheduler;
  /**
   * Identifies the cluster that the page shows: its ID, or a hash of its history (see `cluster-identity.ts`). Empty if
   * unknown.
   */
  readonly cluster: string;
  /**
   * Checks that the console is still connected to the cluster that the page shows.
   * @throws ClusterMismatchError, RpcError
   */
  checkCluster(): Promise<void>;
  /** Sends one JSON line of a streaming response. Resolves when the next line can be written. */
  send(line: ConsoleResponse<M>): Promise<void>;
}

/** @throws BadRequest */
export function requireStringField(value: unknown, what: string): string {
  if (typeof value !== 'string') throw new BadRequest(`${what} is missing`);
  return value;
}

/**
 * Requires a non-negative integer.
 * @throws BadRequest
 */
export function requireUintField(value: unknown, what: string): number {
  if (!Number.isSafeInteger(value) || (value as number) < 0)
    throw new BadRequest(`${what} is not a non-negative integer`);
  return value as number;
}

/** @throws BadRequest */
export function requireArrayField(value: unknown, what: string, max: number): readonly unknown[] {
  if (!Array.isArray(value)) throw new BadRequest(`${what} are missing`);
  if (value.length > max) throw new BadRequest(`too many ${what}: ${value.length}, the maximum is ${max}`);
  return value;
}
