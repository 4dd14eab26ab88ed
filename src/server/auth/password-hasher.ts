/**
 * Hashes passwords outside the event loop. The program uses a worker thread, the simulator
 * something quick.
 */
export interface PasswordHasher {
  /** A bcrypt hash, `$2a$cost$…`. */
  hash(password: string, cost: number, done: (failure: PasswordHasherFailure | undefined, hash: string) => void): void;
  /** Also returns false when `hash` is malformed. */
  compare(
    password: string,
    hash: string,
    done: (failure: PasswordHasherFailure | undefined, matches: boolean) => void,
  ): void;
  close(): void;
  /** Number of answered jobs, and of jobs refused because too many waited, since the start. */
  readonly stats?: { readonly served: number; readonly refused: number };
}

/**
 * `busy`: too many jobs wait; `too-long`: more than bcrypt's 72 bytes; `stopped`: the worker has
 * ended.
 */
export type PasswordHasherFailure = 'busy' | 'too-long' | 'stopped';
