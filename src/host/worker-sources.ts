/**
 * The code of the workers, by name. It is part of the program, so that no file is needed at run
 * time: a user's bundle has none, and a build may replace files under a running member.
 * `scripts/build.mjs` replaces this module by a generated one; the version here, for tests, reads
 * the files of the last build.
 */
import { existsSync } from 'node:fs';

export const embeddedWorkerSources: Readonly<Record<string, string>> = {};

/** @throws Error when there is no build yet */
export function workerFileUrl(name: string): URL {
  const url = new URL(`../../dist/workers/${name}.cjs`, import.meta.url);
  if (!existsSync(url)) throw new Error(`worker ${name} is not built: run npm run build`);
  return url;
}
