// Tests raft's safety properties under seeded random schedules. A failure prints its seed.
// @module-tag long
import { expect, test } from 'vitest';
import { RandomCluster, type Options } from './random-cluster.ts';

const firstSeed = Number(process.env['TSETCD_SEED'] ?? 1);
const lastSeed = firstSeed + (process.env['TSETCD_FULL'] === '1' ? 1000 : 60) - 1;
const steps = 5000;

function optionsOf(seed: number): Options {
  return {
    checkQuorum: seed % 2 === 0,
    preVote: seed % 3 !== 0,
    crashes: seed % 8 !== 0,
    voters: 1 + (seed % 5),
    lossPercent: (seed % 4) * 6,
    confChanges: seed % 7 !== 0,
  };
}

test(
  `a cluster stays safe and recovers under random schedules (seeds ${firstSeed} to ${lastSeed})`,
  { timeout: 600_000 },
  () => {
    let committed = 0;
    let reads = 0;
    let elections = 0;
    let stranded = 0;
    for (let seed = firstSeed; seed <= lastSeed; seed++) {
      const cluster = new RandomCluster(seed, optionsOf(seed));
      try {
        for (let i = 0; i < steps; i++) cluster.step();
        if (!cluster.heal()) stranded++;
      } catch (error) {
        throw new Error(`seed ${seed}: ${String(error)}`, { cause: error });
      }
      committed += cluster.committed;
      reads += cluster.answeredReads;
      elections += cluster.elections;
    }
    const seeds = lastSeed - firstSeed + 1;
    // The safety checks are meaningful only if the clusters made progress.
    expect(committed).toBeGreaterThan(50 * seeds);
    expect(reads).toBeGreaterThan(seeds);
    expect(elections).toBeGreaterThan(seeds);
    expect(stranded).toBeLessThanOrEqual(seeds / 50);
    console.log(
      `${seeds} schedules: ${committed} entries committed, ${reads} reads answered, ${elections} terms led, ${stranded} stranded by a removed leader`,
    );
  },
);
