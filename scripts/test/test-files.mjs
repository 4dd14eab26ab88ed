// The tags that select tests, and the files that have them. Vitest applies tags only after it has loaded a file, so the
// lists spare it the other files.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { top } from '../lib/project.mjs';

/** A file gets a tag with the line `// @module-tag NAME`, and a test with the option `tags: ['NAME']`. */
export const testTags = {
  slow: 'A system test file that takes minutes, which `.ci/run` leaves out.',
  short: 'A test in a slow file that `.ci/run` runs, since it guards against lost data.',
  long: 'A file with long forms behind TSETCD_FULL, which `npm run test:long` runs.',
  first: 'Starts before the other files. Started last, it would still run when everything else is done.',
  'windows-disk': 'A crash test that runs a second time, on disks with the rules of Windows.',
  'builtin-transport': 'A client test that opens connections. It runs a second time, on the builtin transport.',
};

/** The test files under a directory of the project. Each has its `path`, its `text`, and its own and its tests' `tags`. */
export function listTestFiles(dir) {
  return readdirSync(join(top, dir), { recursive: true })
    .filter((name) => name.endsWith('.test.ts'))
    .map((name) => {
      const text = readFileSync(join(top, dir, name), 'utf8');
      const tags = [...text.matchAll(/(?:^\/\/ @module-tag |\btags: \[')([\w-]+)/gm)].map(([, tag]) => tag);
      return { path: `${dir}/${name.replaceAll('\\', '/')}`, text, tags };
    });
}
