/** Runs the fencing scenarios in rotation, one per seed. */
import { rules } from '../../../src/server/fencing/decide.ts';
import { guardGlobals } from '../guard.ts';
import { fencingScenarios } from './scenarios.ts';
import { FencingHarness } from './harness.ts';

type Trace = ((line: string) => void) | undefined;
type RowName = { [S in keyof typeof rules]: keyof (typeof rules)[S] }[keyof typeof rules];

const names = Object.keys(fencingScenarios) as (keyof typeof fencingScenarios)[];
const accidentOf = (seed: number): keyof typeof fencingScenarios =>
  names[(seed - 1) % names.length] as keyof typeof fencingScenarios;

/** For each fencing rule in src/server/fencing/decide.ts, a seed that fails if the rule is disabled. */
const failingSeeds: Record<RowName, number> = {
  emptied: 1,
  replaced: 26,
  copied: 10,
  'restored-alone': 31,
  'still-removed': 21,
  'outdated-rescue': 11,
  'others-serve': 19,
  'quorum-possible': 20,
  'others-ran': 19,
  'silent-peer': 3,
  'known-as-served': 2,
  'former-directory': 34,
  'disputed-directory': 35,
  'former-member': 13,
  'unconfirmed-service': 30,
  'foreign-leader': 28,
  'emptied-voter': 4,
  'foreign-write': 6,
  'unverifiable-write': 27,
  'unaware-voter': 8,
  'alone-by-choice': 14,
  'alone-by-mistake': 9,
  'diverged-peer': 29,
  'has-leader': 25,
  'minority-notice': 24,
  'forced-while-led': 22,
  'possibly-forced': 24,
  removed: 21,
  'lacks-backup': 15,
  'leader-lacks-backup': 16,
  'minority-restored': 17,
  'other-backup': 18,
};
/** How many seeds are tried per disabled rule. The recorded seed may stop failing when the server's code changes. */
const seedsPerRowMax = 4;

/** Runs the scenario that `seed` selects. Returns the first invariant violation, if any. */
async function runAccident(seed: number, trace?: Trace): Promise<string | undefined> {
  const harness = new FencingHarness(seed);
  const { world } = harness;
  if (trace !== undefined) world.trace = (line) => trace(`${(world.now / 1000).toFixed(3).padStart(9)} ${line}`);
  const unguard = guardGlobals((what) => world.fail(`the server used ${what}`));
  const rejected = (reason: unknown): void => world.fail(`unhandled rejection: ${String(reason)}`);
  process.on('unhandledRejection', rejected);
  await fencingScenarios[accidentOf(seed)](harness).catch((error: unknown) => world.fail(String(error)));
  process.removeListener('unhandledRejection', rejected);
  unguard();
  return world.failure;
}

/** @returns how many seeds have failed */
export async function runFencingScenarios(from: number, seeds: number, trace: Trace): Promise<number> {
  let failed = 0;
  for (let seed = from; seed < from + seeds; seed++) {
    const failure = await runAccident(seed, trace);
    if (failure === undefined) continue;
    failed++;
    console.log(`seed ${seed} (${accidentOf(seed)}): ${failure}`);
  }
  console.log(`${seeds} seeds, ${failed} failed`);
  return failed;
}

/**
 * Checks that every fencing rule is needed. After running all scenarios, it disables each rule in turn, and looks for a
 * seed that fails only without that rule.
 * @returns the number of failed scenarios plus the number of rules for which no such seed was found
 */
export async function disableEachRow(): Promise<number> {
  let problems = await runFencingScenarios(1, names.length, undefined);
  const rows = Object.values(rules).flatMap((table) => Object.entries<{ when: unknown }>(table));
  for (const [name, row] of rows) {
    const { when } = row;
    let found: string | undefined;
    for (let i = 0; i < seedsPerRowMax && found === undefined; i++) {
      const seed = failingSeeds[name as RowName] + i * names.length;
      row.when = () => false;
      const failure = await runAccident(seed);
      row.when = when;
      // The seed must also pass with the rule enabled. Seeds up to `names.length` were already run that way above.
      if (failure !== undefined && (seed <= names.length || (await runAccident(seed)) === undefined))
        found = `seed ${seed} (${accidentOf(seed)}): ${failure.slice(0, 100)}`;
    }
    if (found === undefined) problems++;
    console.log(`${name}: ${found ?? 'NO SEED FAILS'}`);
  }
  return problems;
}
