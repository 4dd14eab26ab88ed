// Tests that the simulator detects each injected bug. For a long run from seed 1: `npm run sim -- --bugs --seeds 2000`.
import { expect, it } from 'vitest';
import { findBug, bugs } from './bugs.ts';
import { generatePlan } from './knobs.ts';
import { runSimulation } from './simulation.ts';

/**
 * A seed that finds each bug. After a change to the server, it may no longer do so. The search then continues with the
 * following seeds, which is slower: replace the seed with the one that `npm run sim -- --bug NAME` reports.
 */
const found: Readonly<Record<string, number>> = {
  'acknowledge-before-sync': 11,
  'apply-before-durable': 11,
  'vote-forgotten': 1,
  'term-not-synced': 6,
  'commit-of-an-older-term': 12,
  'commit-without-a-majority': 1,
  'read-without-a-quorum': 35,
  'read-from-an-earlier-round': 3,
  'read-before-applied': 3,
  'lease-revoked-by-a-deposed-leader': 19,
  'lease-shortened-by-a-new-leader': 11,
  'lease-renewed-by-a-follower': 1,
  'leases-lost-in-a-snapshot': 7,
  'watch-skips-at-a-compaction': 48,
  'watch-skips-at-a-snapshot': 2,
  'progress-too-early': 3,
  'index-outside-the-transaction': 1,
  'snapshot-on-a-volatile-store': 6,
  'snapshot-acknowledged-before-sync': 11,
  'store-committed-before-sync': 60,
  'index-lost-for-good': 3,
  'dead-rows-come-back': 2,
  'refused-change-counts': 1,
  'ghost-voter': 1,
  'forgetful-member-goes-on': 135,
  'older-copy-starts-again': 1,
  'failed-sync-forgotten': 2,
  'later-format-not-known': 1,
  'reader-given-up': 2,
  'change-answered-before-commit': 35,
  'housekeeping-needs-room': 2,
  'bad-sector-under-the-index': 2,
  'snapshot-above-the-log': 17,
  'log-kept-for-a-refusing-member': 2,
  'unreadable-row-stays-alive': 29,
  'proposed-twice': 1,
};
const seedsMax = 400;

it('every injected bug has a recorded simulator seed', () => {
  expect(Object.keys(found).sort()).toEqual(bugs.map((b) => b.name).sort());
});

for (const [name, first] of Object.entries(found)) {
  const bug = findBug(name);
  it(`the simulator detects the injected bug ${name} (${bug.rule})`, async () => {
    for (let s = first; s < first + seedsMax; s++) {
      const { failure } = await runSimulation(generatePlan(s), { bug });
      // A TypeError means that the injection no longer fits the code that it patches.
      if (failure !== undefined) return expect(failure).not.toContain('TypeError');
    }
    expect.fail(`not found from seed ${first} to ${first + seedsMax - 1}`);
  }, 600_000);
}
