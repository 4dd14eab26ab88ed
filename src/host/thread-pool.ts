/** Sizes the runtime's thread pool, which looks up names and writes the store and the log. */
import { loadBunLibc } from './platform/bun.ts';
import { isCompiled } from './platform/runtime.ts';

/** With a hanging disk, writes may block up to five threads. Node's default is four, and Bun's is one per core. */
const poolThreads = 8;

/** Has no effect once the pool was used, or if the user has chosen a size. */
export function enlargeThreadPool(): void {
  process.env.UV_THREADPOOL_SIZE ??= String(poolThreads);
  // Bun reads the size from the C library's environment, which an assignment to `process.env` does not change.
  if (isCompiled) loadBunLibc().setenv(Buffer.from('UV_THREADPOOL_SIZE\0'), Buffer.from(`${poolThreads}\0`), 0);
}
