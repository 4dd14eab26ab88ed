// Runs drills: randomized tests that combine cluster failures with operator commands and mistakes (see drill/drill.ts).
// @module-tag slow
// @module-tag long
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { repoRoot } from '../../support/member.ts';
import type { Result as DrillResult } from './drill/drill.ts';
import { drills } from './drill/drills.mjs';
import { faults } from './drill/known-faults.mjs';

const count = process.env['TSETCD_FULL'] === '1' ? 2000 : 8;
const first = Number(process.env['TSETCD_SEED'] ?? 1);
const isLong = process.env['TSETCD_FULL'] === '1';

it(
  `${count} drills of random failures and operator mistakes find no violation (seed ${first})`,
  { timeout: count * 60_000 },
  async () => {
    const faults: string[] = [];
    const onResult = ({ seed, fault, steps, doubtful = [] }: DrillResult): void => {
      const told = steps.map((s) => `  ${s}`).join('\n');
      if (fault !== undefined) faults.push(`seed ${seed}: ${fault}\n${told}`);
      if (isLong)
        console.log(
          `${seed}: ${fault ?? 'ok'}${fault === undefined ? doubtful.map((d) => `; in a hurry: ${d.split('\n')[0]}`).join('') : ''}`,
        );
      if (process.env['TSETCD_DRILL_TRACE'] !== undefined) console.log([told, ...doubtful].join('\n'));
    };
    await drills({
      count,
      first,
      stop: ({ fault }) => fault !== undefined && process.env['TSETCD_DRILL_STOP'] !== undefined,
      onResult,
    });
    expect(faults.join('\n\n')).toBe('');
  },
);

it('each patch that reintroduces a known bug for the drills still applies to the source', () => {
  const changes = faults.flatMap((f) => f.changes ?? []);
  const stale = changes.filter(([file, was]) => readFileSync(join(repoRoot, file), 'utf8').split(was).length !== 2);
  expect(stale).toEqual([]);
});
