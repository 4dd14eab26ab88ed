// Decides what `npm run check -- --quick` runs for a list of changed files.
import { createTestFinder, listImports } from './nearest-tests.mjs';

const isTest = (path) => /^test\/.*\.test\.ts$/.test(path);
const isSystemTest = (path) => path.startsWith('test/system/');

/** These compare the generated man pages, command reference and summaries with the commands and flags. */
const helpTests = ['test/integration/commands/man.test.ts', 'test/integration/commands/command-tree.test.ts'];
const mayOutdateHelp = (path) => /^(src\/(commands|server\/config)\/.*\.ts$|man\/|docs\/commands\/)/.test(path);

/**
 * @param changed  paths relative to the project, deleted ones included
 * @param tests  the paths of all test files
 * @param sources  the paths of all source files
 * @param read  returns the text of a file, or undefined if it does not exist
 * @returns `code` to lint; `present` files to check for formatting; `tests` to run, and whether one `needsBuild`; the
 *   changed `systemTests`, and the sources and test helpers that are `untested` by these
 */
export function planQuickCheck({ changed, tests, sources, read }) {
  const findTests = createTestFinder({
    tests: tests.filter((path) => /^test\/(unit|integration)\//.test(path)),
    sources,
    read,
  });
  const present = changed.filter((path) => read(path) !== undefined);
  const code = present.filter((path) => /\.([cm]?js|tsx?)$/.test(path));
  const selected = new Set([
    ...present.filter((path) => isTest(path) && !isSystemTest(path)),
    ...changed.flatMap(findTests),
    ...(changed.some(mayOutdateHelp) ? helpTests.filter((path) => tests.includes(path)) : []),
  ]);
  return {
    present,
    code,
    tests: [...selected],
    needsBuild: [...selected].some((path) => usesBuiltProgram(path, read)),
    systemTests: present.filter((path) => isTest(path) && isSystemTest(path)),
    untested: code.filter((path) => !isTest(path) && findTests(path).length === 0),
  };
}

/** Whether a test, or a helper that it imports, names the executable or `dist`. Unit tests never start either. */
function usesBuiltProgram(test, read) {
  if (test.startsWith('test/unit/')) return false;
  const files = new Set([test]);
  for (const file of files) {
    if (/bin\/tsetcd|['/]dist['/]/.test(read(file) ?? '')) return true;
    for (const imported of listImports(file, read)) if (!imported.startsWith('src/')) files.add(imported);
  }
  return false;
}
