/**
 * A violated invariant: a bug in this program, not an operating error. The member stops with exit
 * code 22.
 */
export class InvariantError extends Error {
  readonly code = 'invariant';
  readonly values: Readonly<Record<string, unknown>>;

  constructor(what: string, values: Readonly<Record<string, unknown>>) {
    super(`invariant broken: ${what}`);
    this.values = values;
  }
}

/**
 * Throws when `condition` is false. `what` describes the condition that should be true. Also active
 * in production. Code that runs for every request tests the condition itself, so that `values` is not allocated.
 */
export function invariant(
  condition: boolean,
  what: string,
  values?: Readonly<Record<string, unknown>>,
): asserts condition {
  if (!condition) throw new InvariantError(what, values ?? {});
}

/** Returns a value that must exist. */
export function mustExist<T>(value: T | undefined | null, what: string): T {
  if (value === undefined || value === null) throw new InvariantError(what, {});
  return value;
}
