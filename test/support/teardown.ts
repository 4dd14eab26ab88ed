/** Registers teardown callbacks. `teardown-setup.ts` runs them after each test or test file, newest first. */
const leftByFile = new Set<() => unknown>();
/** The running test's teardown callbacks. It is undefined between tests, and in `beforeAll` and `afterAll`. */
let leftByTest: (() => unknown)[] | undefined;

/** Schedules `end` for the end of the test file. Returns a function that runs it early instead. */
export function atFileEnd<T>(end: () => T): () => T {
  const once = (): T => {
    leftByFile.delete(once);
    return end();
  };
  leftByFile.add(once);
  return once;
}

/** Calls `end` at the end of the running test, or at the end of the file if no test is running. */
export function atTestEnd(end: () => unknown): void {
  if (leftByTest === undefined) atFileEnd(end);
  else leftByTest.push(end);
}

export function beginTest(): void {
  leftByTest ??= [];
}

export async function endTest(): Promise<void> {
  const left = leftByTest ?? [];
  leftByTest = undefined;
  for (const end of left.reverse()) await end();
}

export async function endFile(): Promise<void> {
  for (const end of [...leftByFile].reverse()) await end();
}
