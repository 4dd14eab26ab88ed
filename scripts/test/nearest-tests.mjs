// Finds the few tests that are closest to a source file, for `npm run check -- --quick`.
import { posix } from 'node:path';

/** The most tests for a source without a mirrored one. A file that hundreds import must not make the check slow. */
const indirectTestsMax = 3;

/**
 * Returns a function from a source's path to its tests. These are the tests at its mirrored path; otherwise those that
 * import it or run its command; otherwise, by the same rules, the tests of the nearest sources that import it.
 * @param tests  the paths of the test files to choose from
 * @param sources  the paths of all source files
 * @param read  returns the text of a file, or undefined if it does not exist
 */
export function createTestFinder({ tests, sources, read }) {
  let importers;
  const findImporters = (path) => (importers ??= indexImporters([...tests, ...sources], read)).get(path) ?? [];
  const findDirectTests = (source) => [
    ...findMirroredTests(source, tests),
    ...findImporters(source).filter((path) => tests.includes(path)),
    ...findCommandTests(source, tests, read),
  ];
  return (source) => {
    const mirrored = findMirroredTests(source, tests);
    if (mirrored.length > 0 || !sources.includes(source)) return mirrored;
    const seen = new Set([source]);
    for (let level = [source]; level.length > 0;) {
      const found = [...new Set(level.flatMap(findDirectTests))];
      const nearness = (test) => countSharedDirectories(source, test);
      if (found.length > 0) return found.sort((a, b) => nearness(b) - nearness(a)).slice(0, indirectTestsMax);
      level = [...new Set(level.flatMap(findImporters))].filter((path) => !seen.has(path));
      for (const path of level) seen.add(path);
    }
    return [];
  };
}

/** The files that a file imports by relative paths. */
export const listImports = (path, read) =>
  [...(read(path) ?? '').matchAll(/(?:from |import[ (])'(\.[^']+)'/g)].map(([, name]) =>
    posix.join(posix.dirname(path), name),
  );

function indexImporters(paths, read) {
  const importers = new Map();
  for (const path of paths)
    for (const imported of listImports(path, read)) importers.set(imported, [...(importers.get(imported) ?? []), path]);
  return importers;
}

/** For `src/PATH.ts`: `PATH.test.ts` and `PATH-TOPIC.test.ts`, in `test/unit` and `test/integration`. */
function findMirroredTests(source, tests) {
  const [, path] = /^src\/(.+)\.tsx?$/.exec(source) ?? [];
  if (path === undefined) return [];
  const stems = [`test/unit/${path}`, `test/integration/${path}`];
  return tests.filter((test) => stems.some((stem) => test === `${stem}.test.ts` || test.startsWith(`${stem}-`)));
}

/** The tests that run a command which the source defines, those with the most command lines first. */
function findCommandTests(source, tests, read) {
  const names = [...(read(source) ?? '').matchAll(/defineCommand\(\{\s*name: '([\w-]+)'/g)].map(([, name]) => name);
  if (names.length === 0) return [];
  // A file with subcommands defines their parent last.
  const commandLine = new RegExp(`[[(,]\\s*['\`]${names.at(-1)}[' ]`, 'g');
  return tests
    .filter((test) => test.includes('/commands/'))
    .map((test) => ({ test, count: read(test)?.match(commandLine)?.length ?? 0 }))
    .filter(({ count }) => count > 0)
    .sort((a, b) => b.count - a.count)
    .map(({ test }) => test);
}

function countSharedDirectories(source, test) {
  const [own, other] = [source.split('/').slice(1), test.split('/').slice(2)];
  return own.findIndex((name, i) => name !== other[i]);
}
