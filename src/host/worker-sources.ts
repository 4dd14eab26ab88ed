/**
 * The code of the worker threads, by name. The build embeds it in the program, because worker files may be unavailable
 * at run time: a user's bundle has none, and a rebuild may replace them while a member is running. `scripts/build.mjs`
 * replaces this module by a generated one. This version is for tests, and reads the files of the last build.
 */
import { existsSync } from 'node:fs';

export const embeddedWorkerSources: Readonly<Record<string, string>> = {};

/** @throws Error when there is no build yet */
export function workerFileUrl(name: string): URL {
  const url = new URL(`../../dist/workers/${name}.cjs`, import.meta.url);
  if (!existsSync(url)) throw new Error(`worker ${name} is not built: run npm run build`);
  return url;
}
