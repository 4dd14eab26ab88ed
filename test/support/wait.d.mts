type Probe<T> = () => T | undefined | false | Promise<T | undefined | false>;

/** Lets time pass. To wait for something to happen, use `until`. */
export function sleep(ms: number): Promise<void>;

/** Resolves after the I/O of this turn of the event loop, when all pending promise callbacks have run. */
export function nextTurn(): Promise<void>;

/** Polls until `probe` returns something other than `undefined` or `false`, and returns that. Throws after `timeoutMs` (30 s). */
export function until<T>(what: string, probe: Probe<T>, timeoutMs?: number): Promise<T>;
export function until<T>(probe: Probe<T>, timeoutMs?: number): Promise<T>;
