// `npm run test:release [-- --previous COMMIT] [--candidate COMMIT] [--part NAME …] [--only RE] [--rounds N]`
// Lets the previous release judge this checkout, or the commit --candidate. Builds are kept in .cache/releases.
// Exits with status 1 for any difference that test/release/accepted.yaml does not explain. The parts:
//   surface  exported types, flags, routes, metric names and chart values
//   tests    its unchanged tests of the command line and the library, its examples and its runbook scripts
//   clients  its library and command line against the candidate's server, and the reverse
//   setups   the packed library in users' projects
//   upgrade  a rolling upgrade and downgrade under load
//   loads    ordinary loads on both releases, as medians of N rounds (default: 3); needs root, iproute2 and strace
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

/** Each part returns the number of things that it found `unchanged`, and its `differences` as lines of text. */
const parts = {
  surface: compareSurface,
  tests: runPreviousTests,
  clients: crossClients,
  setups: runSetups,
  upgrade: runRollingUpgrade,
  loads: compareLoads,
};

const flags = flagsOf(import.meta.filename, {
  previous: { type: 'string', default: lastRelease },
  candidate: { type: 'string' },
  part: { type: 'string', multiple: true, default: Object.keys(parts) },
  only: { type: 'string', default: '' },
  rounds: { type: 'string', default: '3' },
});
for (const name of flags.part) if (!Object.hasOwn(parts, name)) misuse(import.meta.filename, `unknown part ${name}`);
if (!/^[1-9]\d*$/.test(flags.rounds)) misuse(import.meta.filename, '--rounds must be a positive integer');
for (const name of Object.keys(process.env)) if (/^(ETCD|ETCDCTL|TSETCD)_/.test(name)) delete process.env[name];

const comparison = {
  previous: buildRelease(flags.previous),
  candidate: flags.candidate === undefined ? buildCheckout() : buildRelease(flags.candidate),
  only: new RegExp(flags.only),
  rounds: Number(flags.rounds),
};
const accepted =
  flags.previous === lastRelease ? parse(readFileSync(join(import.meta.dirname, 'accepted.yaml'), 'utf8')) : [];
let [passed, failed] = [0, 0];
for (const name of flags.part) {
  console.log(`\n== ${name}`);
  const { unchanged, differences } = await parts[name](comparison);
  if (flags.only === '' && unchanged === 0) differences.push('nothing passed');
  for (const difference of differences) {
    const isAccepted = accepted?.some((entry) => entry.differences.some((text) => difference.includes(text)));
    console.log(`${isAccepted ? 'accepted' : 'DIFFERENT'}: ${difference}`);
    if (!isAccepted) failed++;
  }
  console.log(`== ${name}: ${unchanged} unchanged, ${differences.length} different`);
  passed += unchanged;
}
console.log(`\n${passed} passed, ${failed} failed`);
process.exit(failed > 0 || passed === 0 ? 1 : 0);
