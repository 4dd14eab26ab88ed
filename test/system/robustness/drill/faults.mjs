/**
 * Reintroduces known bugs into the bundle, one at a time, and reports which of them the drill detects.
 *
 *   node test/system/robustness/drill/faults.mjs               all of them
 *   node test/system/robustness/drill/faults.mjs backup join   those whose names have these prefixes
 *
 * Each gets 300 drills (2,000 with TSETCD_FULL=1), starting at seed TSETCD_SEED (1).
 */
import { drills } from './drills.mjs';
import { faults } from './known-faults.mjs';

const count = process.env['TSETCD_FULL'] === '1' ? 2000 : 300;
const first = Number(process.env.TSETCD_SEED ?? 1);
const wanted = process.argv.slice(2);
let missed = 0;
for (const { name, commands, changes, shows, gone } of faults.filter(
  (f) => wanted.length === 0 || wanted.some((w) => f.name.startsWith(w)),
)) {
  if (gone !== undefined) {
    console.log(`${name}\n  cannot be put back: ${gone}`);
    continue;
  }
  const found = [];
  let tried = 0;
  await drills({
    count,
    first,
    commands,
    changes,
    stop: (result) => result.fault !== undefined && shows.test(result.fault),
    onResult: ({ seed, fault }) => {
      tried++;
      if (fault !== undefined) found.push({ seed, fault, isIt: shows.test(fault) });
    },
  });
  const it = found.find((f) => f.isIt);
  if (it === undefined) missed++;
  console.log(`${name}\n  ${it === undefined ? `not found in ${tried} drills` : `seed ${it.seed}: ${it.fault}`}`);
  for (const other of found.filter((f) => !f.isIt).slice(0, 3))
    console.log(`  also seed ${other.seed}: ${other.fault}`);
}
process.exitCode = missed === 0 ? 0 : 1;
