// `npm run test:release [-- --previous COMMIT] [--candidate COMMIT] [--part NAME …] [--only RE] [--rounds N]`
// Compares this checkout, or the commit --candidate, with the previous release. Builds are kept in .cache/releases.
// Exits with status 1 for any difference that test/release/accepted.yaml does not explain, or an unused entry there.
// The parts:
//   surface  exported types, flags, routes, metric names and chart values
//   tests    its unchanged tests of the command line and the library, its examples and its runbook scripts
//   clients  its library and command line against the candidate's server, and the reverse
//   setups   the packed library in users' projects
//   upgrade  a rolling upgrade and downgrade under load
//   loads    ordinary loads, also against 0.2.0, as medians of N rounds (default: 3); needs root, iproute2 and a C compiler
// --only selects test files and loads by name.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { flagsOf, misuse } from '../../scripts/lib/flags.mjs';
import { buildCheckout, buildRelease, lastRelease } from '../../scripts/lib/release.mjs';
import { compareLoads } from './compare-loads.mjs';
import { crossClients, runPreviousTests, runSetups } from './previous-tests.mjs';
import { runRollingUpgrade } from './rolling-upgrade.mjs';
import { compareSurface } from './surface.mjs';
import { checkEntries, judgeDifferences } from './verdict.mjs';

/**
 * The commit of version 0.2.0. Performance is also compared with this version, so that a regression in one release
 * cannot become the new baseline.
 */
const loadBaseline = '15ac1c8d';

/**
 * The checks that `--part` selects. Each returns a count of `unchanged` items, and a list of `differences` for
 * `judgeDifferences`.
 */
const parts = {
  surface: compareSurface,
  tests: runPreviousTests,
  clients: crossClients,
  setups: runSetups,
  upgrade: runRollingUpgrade,
  loads: compareLoads,
};

const flags = flagsOf(import.meta.filename, {
  previous: { type: 'string' },
  candidate: { type: 'string' },
  part: { type: 'string', multiple: true, default: Object.keys(parts) },
  only: { type: 'string', default: '' },
  rounds: { type: 'string', default: '3' },
});
for (const name of flags.part) if (!Object.hasOwn(parts, name)) misuse(import.meta.filename, `unknown part ${name}`);
if (!/^[1-9]\d*$/.test(flags.rounds)) misuse(import.meta.filename, '--rounds must be a positive integer');
for (const name of Object.keys(process.env)) if (/^(ETCD|ETCDCTL|TSETCD)_/.test(name)) delete process.env[name];

const entries = parse(readFileSync(join(import.meta.dirname, 'accepted.yaml'), 'utf8')) ?? [];
checkEntries(entries);
for (const { part, release, name } of entries)
  if (!Object.hasOwn(parts, part) || !listReleases(part).includes(release))
    throw new Error(`accepted.yaml: no run compares the part ${part} with ${release}: ${name}`);
const comparison = {
  candidate: flags.candidate === undefined ? buildCheckout() : buildRelease(flags.candidate),
  only: new RegExp(flags.only),
  rounds: Number(flags.rounds),
};
const isComplete = flags.only === '';
let [passed, failed] = [0, 0];
for (const part of flags.part)
  for (const release of flags.previous === undefined ? listReleases(part) : [flags.previous]) {
    console.log(`\n== ${part}, against ${release}`);
    const { unchanged, differences } = await parts[part]({ ...comparison, previous: buildRelease(release) });
    const { accepted, rejected, unused } = judgeDifferences(
      entries.filter((entry) => entry.part === part && entry.release === release),
      differences.map((difference) => (typeof difference === 'string' ? { name: difference } : difference)),
    );
    const failures = rejected.map((difference) => `DIFFERENT: ${describe(difference)}`);
    if (isComplete) failures.push(...unused.map(({ name }) => `UNUSED in accepted.yaml: ${name}`));
    if (isComplete && unchanged === 0) failures.push('DIFFERENT: nothing passed');
    for (const difference of accepted) console.log(`accepted: ${describe(difference)}`);
    for (const failure of failures) console.log(failure);
    console.log(`== ${part}: ${unchanged} unchanged, ${differences.length} different`);
    passed += unchanged;
    failed += failures.length;
  }
console.log(`\n${passed} passed, ${failed} failed`);
process.exit(failed > 0 || passed === 0 ? 1 : 0);

/**
 * Returns the earlier releases to compare with in the check named `part`. `setups` covers all releases in a single run.
 */
function listReleases(part) {
  return part === 'loads' ? [lastRelease, loadBaseline] : [lastRelease];
}

function describe({ name, detail }) {
  return detail === undefined ? name : `${name}: ${detail}`;
}
