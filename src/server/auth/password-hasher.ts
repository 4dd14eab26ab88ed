/** Hashes passwords off the event loop. The server uses a worker thread; the simulator uses a fast substitute. */
export interface PasswordHasher {
  /** Computes the bcrypt hash of a password, in the form `$2a$cost$…`. */
  hash(password: string, cost: number, done: (failure: PasswordHasherFailure | undefined, hash: string) => void): void;
  /** Checks a password against a bcrypt hash. A malformed `hash` counts as a mismatch. */
  compare(
    password: string,
    hash: string,
    done: (failure: PasswordHasherFailure | undefined, matches: boolean) => void,
  ): void;
  close(): void;
  /** Number of completed jobs, and of jobs rejected because the queue was full, since startup. */
  readonly stats?: { readonly served: number; readonly refused: number };
}

/** `busy`: too many jobs are queued; `too-long`: more than bcrypt's 72 bytes; `stopped`: the worker has exited. */
export type PasswordHasherFailure = 'busy' | 'too-long' | 'stopped';
