// `npm run test:release [-- --previous COMMIT] [--candidate COMMIT] [--part NAME …] [--only RE] [--rounds N]`
// Compares this checkout, or the commit --candidate, with the previous release. Builds are kept in .cache/releases.
// Exits with status 1 if anything got worse. The parts:
//   setups   the packed library in users' projects
//   upgrade  a rolling upgrade and downgrade under load
//   loads    ordinary loads, also against 0.2.0, as medians of N rounds (default: 3); needs root, iproute2 and a C compiler
// --only selects loads by name.
import { flagsOf, misuse } from '../../scripts/lib/flags.mjs';
import { buildCheckout, buildRelease, lastRelease } from '../../scripts/lib/release.mjs';
import { compareLoads } from './compare-loads.mjs';
import { runRollingUpgrade } from './rolling-upgrade.mjs';
import { runSetups } from './setups.mjs';

/**
 * The commit of version 0.2.0. Performance is also compared with this version, so that a regression in one release
 * cannot become the new baseline.
 */
const loadBaseline = '15ac1c8d';

/** The checks that `--part` selects. Each returns a count of `unchanged` items, and its `differences` as texts. */
const parts = {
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

const comparison = {
  candidate: flags.candidate === undefined ? buildCheckout() : buildRelease(flags.candidate),
  only: new RegExp(flags.only),
  rounds: Number(flags.rounds),
};
let [passed, failed] = [0, 0];
for (const part of flags.part)
  for (const release of flags.previous === undefined ? listReleases(part) : [flags.previous]) {
    console.log(`\n== ${part}, against ${release}`);
    const { unchanged, differences } = await parts[part]({ ...comparison, previous: buildRelease(release) });
    if (unchanged === 0 && flags.only === '') differences.push('nothing passed');
    for (const difference of differences) console.log(`DIFFERENT: ${difference}`);
    console.log(`== ${part}: ${unchanged} unchanged, ${differences.length} different`);
    passed += unchanged;
    failed += differences.length;
  }
console.log(`\n${passed} passed, ${failed} failed`);
process.exit(failed > 0 || passed === 0 ? 1 : 0);

/** Returns the earlier releases that the check named `part` compares with. */
function listReleases(part) {
  return part === 'loads' ? [lastRelease, loadBaseline] : [lastRelease];
}
