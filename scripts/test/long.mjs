// `npm run test:long [-- --part NAME …] [--list]`: runs the tests that are too long for CI, which takes many hours.
// Needs root on Debian, set up by `bash .ci/setup`. Runs every part even if one fails, and names what it skipped.
// --list prints the names of the parts as JSON.
import { flagsOf, misuse } from '../lib/flags.mjs';
import { top } from '../lib/project.mjs';
import { finishSteps, runStep } from './steps.mjs';
import { listTestFiles } from './test-files.mjs';

/** A test file with the tag `slow` or `long` belongs to the first part that its path starts with. */
const fileParts = {
  drill: 'test/system/robustness/drill.test',
  chaos: 'test/system/robustness/chaos/',
  faults: 'test/system/robustness/',
  cli: 'test/system/cli/',
  etcd: 'test/system/etcd/',
  system: 'test/system/',
  integration: 'test/',
};
const longFiles = listTestFiles('test')
  .filter(({ tags }) => tags.includes('slow') || tags.includes('long'))
  .map(({ path }) => path);
const findPart = (file) => Object.keys(fileParts).find((name) => file.startsWith(fileParts[name]));
// One file at a time, since some long forms check latency and memory.
const listCommands = (part) =>
  longFiles.filter((file) => findPart(file) === part).map((file) => `TSETCD_FULL=1 npm test --silent ${file}`);

/** The other groups of command lines differ from etcd on purpose, or depend on timing. */
const identicalGroups = 'usage util-usage bad-values member-urls leases endpoints nospace access tls cluster get write';
const etcdTests = 'node scripts/test/etcd-tests.mjs';
const parts = {
  robustness: [`${etcdTests} --suite robustness --rounds 25`, `${etcdTests} --suite robustness --fault ^compact`],
  compiled: ['node scripts/test/compiled.mjs --long'],
  'previous-release': ['npm run --silent test:release'],
  simulator: [
    'TSETCD_FULL=1 npm test --silent test/simulation/seeds',
    ...[
      '--seeds 2000',
      '--bugs --seeds 2000',
      '--liveness --seeds 200',
      '--all-slow --seeds 200',
      '--fencing --seeds 10000',
      '--fencing --rows',
    ].map((flags) => `npm run --silent sim -- ${flags}`),
  ],
  ...Object.fromEntries(Object.keys(fileParts).map((part) => [part, listCommands(part)])),
  differential: [
    `node test/system/cli/differential.ts --seeds 1,2,3 ${identicalGroups}`,
    'node test/system/etcd/config-differential.mjs',
  ],
  'drill-faults': ['node test/system/robustness/drill/faults.mjs'],
  containers: ['TSETCD_FULL=1 node scripts/test/containers.mjs --long'],
  installs: ['node scripts/test/install.mjs --matrix'],
  'upstream-proxy': [`${etcdTests} --proxy`],
  upstream: [
    `${etcdTests} --last-release "$PWD/.cache/reference/bin/etcd-3.6"`,
    'node test/system/kubernetes/run.mjs',
    'TSETCD_RUNBOOKS=etcd npm test --silent test/system/runbooks/runbooks',
    'node scripts/reference.mjs rust && TSETCD_FULL=1 npm test --silent test/system/clients/clients',
  ],
};

const flags = flagsOf(import.meta.filename, {
  part: { type: 'string', multiple: true, default: Object.keys(parts) },
  list: { type: 'boolean' },
});
for (const name of flags.part) if (!Object.hasOwn(parts, name)) misuse(import.meta.filename, `unknown part ${name}`);
if (flags.list) console.log(JSON.stringify(Object.keys(parts)));
else {
  process.chdir(top);
  process.env.TSETCD_REQUIRE_REFERENCE = '1';
  const results = [await runStep('node scripts/build.mjs --missing')];
  for (const command of flags.part.flatMap((name) => parts[name])) results.push(await runStep(command));
  for (const name of Object.keys(parts)) if (!flags.part.includes(name)) console.log(`Not run: ${name}`);
  for (const { command, failed, skipped } of results) {
    if (skipped > 0) console.log(`Skipped ${skipped}, named above: ${command}`);
    if (failed > 0) console.log(`Failed: ${command}`);
  }
  finishSteps(results);
}
