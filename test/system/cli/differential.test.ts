// Compares our CLI with etcd's tools on a sample of command lines. `npm run test:long` uses a larger sample, and
// differential.mjs runs them all.
import { afterAll, describe, expect, it } from 'vitest';
import { differences, referencePrograms } from './differential.ts';
import { cases } from './differential-cases.ts';
import { ourPrograms, Replayer } from './replay.ts';

const programs = referencePrograms();
if (process.env['TSETCD_REQUIRE_REFERENCE'] === '1' && programs === undefined)
  throw new Error('the reference programs are not installed');

/** The groups of differential-cases.ts that are sampled. Together they contain about 250 command lines. */
const sampled = ['leases', 'members', 'get', 'write', 'txn'];

describe.runIf(programs !== undefined)('the CLI behaves like the real etcd tools', { timeout: 300_000 }, () => {
  const theirs = new Replayer(programs ?? ourPrograms);
  const ours = new Replayer(ourPrograms);
  afterAll(() => {
    theirs.close();
    ours.close();
  });
  for (const one of cases({ seeds: [11], count: 30 }).filter((c) => sampled.includes(c.group)))
    it.concurrent(`${one.group}: ${one.scenario.name}`, async () => {
      expect(await differences(theirs, ours, one)).toEqual([]);
    });
});
