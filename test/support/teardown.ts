/** Registers teardown callbacks. `teardown-setup.ts` runs them after each test or test file, newest first. */
const leftByFile = new Set<() => unknown>();
/** Undefined between tests, and in the hooks that run once for a file. */
let leftByTest: (() => unknown)[] | undefined;

/** Returns `end`, which is called at the end of the test file if nobody has called it before. */
export function atFileEnd<T>(end: () => T): () => T {
  const once = (): T => {
    leftByFile.delete(once);
    return end();
  };
  leftByFile.add(once);
  return once;
}

/** Calls `end` at the end of the running test. Outside of a test, at the end of the file. */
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
