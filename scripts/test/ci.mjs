// The steps of `.ci/run`, in three stages. `check` is `npm run check` (lint, types, `npm test`, integration tests).
// `system` has the shorter system tests, and the signal matrix with another shell. `packages` has the packages, the
// images, the compiled executable, and three robustness scenarios.
// The arguments are the duration of the set-up in seconds, and a stage; by default, all run.
import { exec } from 'node:child_process';
import { finishSteps, runStep } from './steps.mjs';

const setupSeconds = Number(process.argv[2] ?? 0);
const isSelected = (stage) => (process.argv[3] ?? stage) === stage;
const containers = 'node scripts/test/containers.mjs';

async function testPackages() {
  const install = await runStep('node scripts/test/install.mjs', { buffered: true });
  return [install, await runStep('node scripts/test/executable.mjs', { buffered: true })];
}

/** Builds the images with the CPU time that the tests leave. If that fails, their own step builds again and reports why. */
const buildImages = () =>
  new Promise((resolve) =>
    exec(`nice -n 19 ${containers} --no-tests </dev/null >/dev/null 2>&1`, (error) => resolve(error === null)),
  );

// The reference programs are all installed, so a test that misses one fails instead of being skipped.
process.env.TSETCD_REQUIRE_REFERENCE = '1';
const areImagesBuilt = isSelected('packages') && buildImages();
const results = [{ command: 'bash .ci/setup', seconds: setupSeconds }];
if (isSelected('check')) results.push(await runStep('npm run --silent check'));
if (isSelected('packages')) {
  // These steps mostly wait for npm, so they run beside the next one.
  const packaging = testPackages();
  results.push(await runStep((await areImagesBuilt) ? `${containers} --no-build` : containers));
  // `npm pack` rebuilds dist/, in which some system tests keep files.
  results.push(...(await packaging));
}
if (isSelected('system')) {
  results.push(await runStep('npm test --silent -- --system-short'));
  results.push(await runStep('node scripts/test/shells.mjs'));
}
if (isSelected('packages')) {
  results.push(await runStep('node scripts/test/compiled.mjs'));
  // Alone, since the suite requires a minimum request rate: crashes before a WAL write and in a compaction, and a kill.
  results.push(await runStep("node scripts/test/etcd-tests.mjs --suite robustness --run '^Issue(14370|15220|19179)$'"));
}

console.log(`== all steps: ${Math.round(setupSeconds + process.uptime())} s`);
finishSteps(results);
