// Replays minimized simulations that once violated an invariant. Each is listed with the behaviour that it checks.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { Plan } from './knobs.ts';
import { runSimulation } from './simulation.ts';

const plans: Readonly<Record<string, string>> = {
  'removal-after-swap': 'a store replaced by a snapshot does not delete the new store’s segments',
  'removed-while-joining': 'a member removed during start-up does not wait forever for its first message',
  'second-segment-alone': 'a new store makes its first segment durable before it creates the second',
  'added-by-a-sole-voter': 'a cluster regains quorum when the response to adding a second voter is lost',
  'everything-deleted': 'compacting a store whose keys are all deleted raises no false CORRUPT alarm',
  'untold-survivor': 'the last voter recovers if it was down when the removed leader left',
  'told-too-early': 'the last voter persists the leader’s removal before it lets the leader exit',
  'removed-and-ahead': 'a removed voter with a longer log does not block the last voter’s election',
};

for (const [name, what] of Object.entries(plans)) {
  it(`${name}: ${what}`, async () => {
    const plan = JSON.parse(readFileSync(join(import.meta.dirname, `../data/simulation/${name}.json`), 'utf8')) as Plan;
    const { failure } = await runSimulation(plan);
    expect(failure).toBeUndefined();
  }, 600_000);
}
