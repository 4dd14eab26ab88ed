/** Runs the accidents: each seed has one, in turn. */
import { rules } from '../../../src/server/fencing/decide.ts';
import { guardGlobals } from '../guard.ts';
import { accidents } from './accidents.ts';
import { Stage } from './stage.ts';

type Trace = ((line: string) => void) | undefined;
type RowName = { [S in keyof typeof rules]: keyof (typeof rules)[S] }[keyof typeof rules];

const names = Object.keys(accidents) as (keyof typeof accidents)[];
const accidentOf = (seed: number): keyof typeof accidents => names[(seed - 1) % names.length] as keyof typeof accidents;

/** For each row of the decision table, the accident that fails without it. */
const neededBy: Record<RowName, keyof typeof accidents> = {
  emptied: 'emptied: joins as an existing member',
  replaced: 'forced: while cut off, and started again after it was replaced',
  copied: 'copied: starts beside the original',
  'outdated-rescue': 'copied: the rescued directory, after the member has run with the copy',
  'others-serve': 'forced: while the others serve, and again when they are stopped',
  'quorum-possible': 'forced: while another one needs only this one',
  'others-ran': 'forced: while the others serve, and again when they are stopped',
  'silent-peer': 'emptied: meets a peer that is too busy to answer',
  'known-as-served': 'emptied: starts before the others',
  'former-member': 'restored: a former member returns as an etcd',
  'foreign-leader': 'emptied: the majority, which has a leader',
  'emptied-voter': 'emptied: an etcd votes',
  'foreign-write': 'emptied: the majority, which has no leader',
  'unverifiable-write': 'emptied: the majority, and the former data is compacted',
  'unaware-voter': 'emptied: the majority, with an etcd',
  'alone-by-choice': 'restored: the founder alone, and the former members return',
  'alone-by-mistake': 'emptied: the founder of a cluster that has grown',
  'diverged-peer': 'forced: an etcd, and later the majority has a long outage',
  'has-leader': 'forced: an etcd, and later the majority has a long outage',
  'minority-notice': 'forced: an etcd, and the majority returns slowly',
  'forced-while-led': 'forced: just after the majority has started',
  'possibly-forced': 'forced: an etcd, and the majority returns slowly',
  removed: 'forced: after the majority was lost, which then returns',
  'lacks-backup': 'restored: two, after the third has started empty',
  'leader-lacks-backup': 'restored: one, after the others have started empty',
  'minority-restored': 'restored: one, beside an empty etcd',
  'other-backup': 'restored: from two backups with the same revision',
};
/** How many seeds of that accident are tried. Most rows fail at the first; some need a certain leader. */
const seedsPerRowMax = 8;

/** @returns the first broken rule */
async function runAccident(seed: number, trace?: Trace): Promise<string | undefined> {
  const stage = new Stage(seed);
  const { world } = stage;
  if (trace !== undefined) world.trace = (line) => trace(`${(world.now / 1000).toFixed(3).padStart(9)} ${line}`);
  const unguard = guardGlobals((what) => world.fail(`the server used ${what}`));
  const rejected = (reason: unknown): void => world.fail(`unhandled rejection: ${String(reason)}`);
  process.on('unhandledRejection', rejected);
  await accidents[accidentOf(seed)](stage).catch((error: unknown) => world.fail(String(error)));
  process.removeListener('unhandledRejection', rejected);
  unguard();
  return world.failure;
}

/** @returns how many seeds have failed */
export async function runAccidents(from: number, seeds: number, trace: Trace): Promise<number> {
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

/** Runs each accident. Then switches off each row in turn, and looks for a seed that passes with it and fails without. @returns the number of problems */
export async function switchOffRows(): Promise<number> {
  // These seeds need not be run with each row again.
  let missed = await runAccidents(1, names.length, undefined);
  const rows = Object.values(rules).flatMap((table) => Object.entries<{ when: unknown }>(table));
  for (const [name, row] of rows) {
    const { when } = row;
    const first = names.indexOf(neededBy[name as RowName]) + 1;
    let found: string | undefined;
    for (let i = 0; i < seedsPerRowMax && found === undefined; i++) {
      const seed = first + i * names.length;
      row.when = () => false;
      const failure = await runAccident(seed);
      row.when = when;
      if (failure !== undefined && (i === 0 || (await runAccident(seed)) === undefined))
        found = `seed ${seed}: ${failure.slice(0, 100)}`;
    }
    if (found === undefined) missed++;
    console.log(`${name}: ${found ?? 'NOT NEEDED'}`);
  }
  return missed;
}
