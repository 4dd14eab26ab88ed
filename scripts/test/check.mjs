// `npm run check`: runs all checks that need only Node. Runs every step even if one fails, and prints the total at the
// end. With `-- --changed[=COMMIT]`, it leaves out the tests that import no changed file. `-- --quick[=COMMIT]`
// runs quick-check.mjs instead.
import { buildIfStale } from '../build.mjs';
import { alwaysRun, changedFlag, quickFlag } from './changed-files.mjs';
import { runQuickCheck } from './quick-check.mjs';
import { finishSteps, runStep } from './steps.mjs';

const runScript = (name, options) => runStep(`npm run --silent ${name}`, options);

export async function runCheck(args) {
  const flag = args.join(' ');
  const [isQuick, commit] = quickFlag.exec(flag) ?? [];
  if (isQuick) return runQuickCheck(commit);
  if (flag !== '' && !changedFlag.test(flag)) {
    console.error(`unknown argument ${flag}; use --quick[=COMMIT] or --changed[=COMMIT]`);
    process.exit(2);
  }
  await buildIfStale();
  const tests =
    flag === ''
      ? ['test', 'test -- --windows-disk', 'test:integration']
      : [`test -- ${alwaysRun.join(' ')}`, `test -- "${flag}"`];
  const results = await Promise.all(['lint', 'typecheck'].map((script) => runScript(script, { buffered: true })));
  for (const script of tests) results.push(await runScript(script));
  finishSteps(results);
}
