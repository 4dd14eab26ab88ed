// Lists test files. Vitest applies tags only after it has loaded a file, so the lists spare it the other files.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { top } from '../lib/project.mjs';

/** The test files under a directory of the project, each with its `path`, its `text`, and whether it `isSlow`. */
export function listTestFiles(dir) {
  return readdirSync(join(top, dir), { recursive: true })
    .filter((name) => name.endsWith('.test.ts'))
    .map((name) => {
      const text = readFileSync(join(top, dir, name), 'utf8');
      return { path: `${dir}/${name.replaceAll('\\', '/')}`, text, isSlow: /^\/\/ @module-tag slow$/m.test(text) };
    });
}
