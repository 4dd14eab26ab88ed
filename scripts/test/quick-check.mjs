// `npm run check -- --quick[=COMMIT]`: lints the changed files, checks the source's types, and runs the changed tests
// and those nearest to the changed sources.
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { buildIfStale, buildWorkersIfStale } from '../build.mjs';
import { top } from '../lib/project.mjs';
import { listChangedFiles } from './changed-files.mjs';
import { planQuickCheck } from './quick-plan.mjs';
import { finishSteps, printNames, runStep } from './steps.mjs';
import { listTestFiles } from './test-files.mjs';

const read = (path) =>
  statSync(join(top, path), { throwIfNoEntry: false })?.isFile() ? readFileSync(join(top, path), 'utf8') : undefined;

/** Runs a Node script without a shell, which would interpret the file names. */
const runNode = (name, args, options) => runStep(name, { argv: [process.execPath, ...args], ...options });

export async function runQuickCheck(commit) {
  const tests = listTestFiles('test').map(({ path }) => path);
  const sources = readdirSync(join(top, 'src'), { recursive: true })
    .filter((path) => /\.tsx?$/.test(path))
    .map((path) => `src/${path.replaceAll('\\', '/')}`);
  const plan = planQuickCheck({ changed: listChangedFiles(commit), tests, sources, read });
  const results = await Promise.all([runStep('npm run --silent typecheck', { buffered: true }), ...lint(plan)]);
  if (plan.tests.length > 0) {
    await (plan.needsBuild ? buildIfStale() : buildWorkersIfStale());
    results.push(await runNode(`tests: ${plan.tests.join(' ')}`, ['scripts/test/tiers.mjs', ...plan.tests]));
  }
  printNames('No test was found for these files:', plan.untested);
  printNames('Changed system tests, which `npm test -- FILE` runs:', plan.systemTests);
  console.log(
    `\nRan ${plan.tests.length} of ${tests.length} test files. Left out: lint of unchanged files, test/tidy.test.ts, ` +
      'and other tests that import the changed files.\n`npm run check -- --changed` includes those.',
  );
  finishSteps(results);
}

/** The steps of `npm run lint`, for the changed files only. */
function lint({ code, present }) {
  const promiseRules = ['no-floating-promises', 'no-misused-promises'].flatMap((rule) => ['-D', `typescript/${rule}`]);
  const oxlint = ['node_modules/oxlint/bin/oxlint', '--no-error-on-unmatched-pattern'];
  const steps = [
    ['oxlint', oxlint, code],
    ['oxlint --type-aware', [...oxlint, '--type-aware', '-A', 'all', ...promiseRules], code],
    ['oxfmt', ['node_modules/oxfmt/bin/oxfmt', '--check', '--no-error-on-unmatched-pattern'], present],
  ]
    .filter(([, , files]) => files.length > 0)
    .map(([name, args, files]) => runNode(name, [...args, ...files.map((file) => `./${file}`)], { buffered: true }));
  if (present.some((path) => path.endsWith('.md')))
    steps.push(runStep('node scripts/format-markdown.mjs --check', { buffered: true }));
  return steps;
}
