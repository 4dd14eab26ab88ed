// Decides what `npm run check -- --quick` runs for a list of changed files.
import { posix } from 'node:path';

const isTest = (path) => /^test\/.*\.test\.ts$/.test(path);
const isSystemTest = (path) => path.startsWith('test/system/');

/**
 * @param changed  paths relative to the project, deleted ones included
 * @param tests  the paths of all test files
 * @param read  returns the text of a file, or undefined if it does not exist
 * @returns `code` to lint; `present` files to check for formatting; `tests` to run, and whether one `needsBuild`; the
 *   changed `systemTests`, and the sources and test helpers that are `untested` because no test mirrors their path
 */
export function planQuickCheck({ changed, tests, read }) {
  const present = changed.filter((path) => read(path) !== undefined);
  const code = present.filter((path) => /\.([cm]?js|tsx?)$/.test(path));
  const selected = new Set([
    ...present.filter((path) => isTest(path) && !isSystemTest(path)),
    ...changed.flatMap((path) => findMirroredTests(path, tests)),
  ]);
  return {
    present,
    code,
    tests: [...selected],
    needsBuild: [...selected].some((path) => usesBuiltProgram(path, read)),
    systemTests: present.filter((path) => isTest(path) && isSystemTest(path)),
    untested: code.filter((path) => !isTest(path) && findMirroredTests(path, tests).length === 0),
  };
}

/** For `src/PATH.ts`: `PATH.test.ts` and `PATH-TOPIC.test.ts`, in `test/unit` and `test/integration`. */
function findMirroredTests(source, tests) {
  const [, path] = /^src\/(.+)\.tsx?$/.exec(source) ?? [];
  if (path === undefined) return [];
  const stems = [`test/unit/${path}`, `test/integration/${path}`];
  return tests.filter((test) => stems.some((stem) => test === `${stem}.test.ts` || test.startsWith(`${stem}-`)));
}

/** Whether a test, or a helper that it imports, names the executable or `dist`. Unit tests never start either. */
function usesBuiltProgram(test, read) {
  if (test.startsWith('test/unit/')) return false;
  const files = new Set([test]);
  for (const file of files) {
    const text = read(file) ?? '';
    if (/bin\/tsetcd|['/]dist['/]/.test(text)) return true;
    for (const [, name] of text.matchAll(/(?:from |import\()'(\.[^']+)'/g)) {
      const imported = posix.join(posix.dirname(file), name);
      if (!imported.startsWith('src/')) files.add(imported);
    }
  }
  return false;
}
