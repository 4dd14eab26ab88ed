// Checks random backup operations against a model of what must be restorable. TSETCD_FULL=1 takes 10 to 20 CPU minutes;
// TSETCD_SEED repeats one simulation.
// @module-tag long
import { expect, it } from 'vitest';
import { manifestFileName, parseBackupFileName, readBackupCatalog } from '../../../src/backup/catalog.ts';
import { planChainRetention } from '../../../src/backup/retention/chain-retention.ts';
import { groupSegmentsByChain } from '../../../src/backup/continuous/chain.ts';
import { retainedBackupNames, sortNewestFirst } from '../../../src/backup/retention/retention.ts';
import { backupHistoryId } from '../../../src/backup/lineage/fingerprint.ts';
import { BackupSimulation, type InjectedBugs, BackupLostError } from '../../support/backup/backup-simulation.ts';
import { bucketKinds, faultKinds, FaultSimulation, jobKinds } from '../../support/backup/fault-simulation.ts';

const steps = process.env['TSETCD_FULL'] === '1' ? 100_000 : 1000;
const stepsEach = 250;
/** A multiplier for the duration of each simulated step, with which one simulation covers more than a year. */
const yearPace = 16;
const seed = Number(process.env['TSETCD_SEED'] ?? 1);

it(`backups lose no restorable state in ${steps} random steps`, { timeout: 30_000 + steps * 50 }, async () => {
  const counts = {
    runs: 0,
    removed: 0,
    continued: 0,
    segments: 0,
    passwordReloads: 0,
    keyReloads: 0,
    restores: 0,
    replays: 0,
    ambiguousTimes: 0,
  };
  for (let world = seed; world < seed + steps / stepsEach; world++) {
    const backups = new BackupSimulation(world, {}, world % 4 === 0 ? yearPace : 1);
    for (let i = 0; i < stepsEach; i++)
      await backups.step().catch((error: unknown) => {
        throw new Error(`TSETCD_SEED=${world}, step ${i}:\n${backups.log.slice(-40).join('\n')}`, { cause: error });
      });
    for (const name of Object.keys(counts) as (keyof typeof counts)[]) counts[name] += backups.counts[name];
    if (world % 4 === 0) expect(backups.days).toBeGreaterThan(365);
  }
  if (process.env['TSETCD_FULL'] === '1') process.stdout.write(`${JSON.stringify(counts)}\n`);
  // Check that each kind of event occurred often enough for the test to be meaningful.
  expect(counts.runs).toBeGreaterThan(steps / 10);
  expect(counts.segments).toBeGreaterThan(steps / 50);
  expect(Math.min(counts.passwordReloads, counts.keyReloads)).toBeGreaterThan(steps / 100);
  expect(counts.restores).toBeGreaterThan(steps / 200);
  expect(counts.replays).toBeGreaterThan(0);
  expect(counts.removed).toBeGreaterThan(steps / 50);
  expect(counts.continued).toBeGreaterThan(steps / 50);
  // Even with skewed clocks, at most about 1% of restores may be refused because their `--at` time is ambiguous.
  expect(counts.ambiguousTimes).toBeLessThanOrEqual(1 + counts.restores / 100);
});

const variations = jobKinds.flatMap((job) => bucketKinds.map((bucket) => ({ job, bucket })));
/** Seeds per variation. Each variation has its own, so the long form runs 102. */
const faultSeeds = process.env['TSETCD_FULL'] === '1' ? 17 : 1;

it.each(variations)(
  'a backup job restores what it claims, despite storage faults and a cut-off source: $job, $bucket',
  { timeout: 60_000 + faultSeeds * 60_000 },
  async (variation) => {
    let lostReplies = 0;
    for (let world = seed; world < seed + faultSeeds; world++) {
      const simulation = new FaultSimulation(world * variations.length + variations.indexOf(variation), variation);
      await simulation.run(faultKinds).catch((error: unknown) => {
        throw new Error(`TSETCD_SEED=${world}:\n${simulation.log.slice(-40).join('\n')}`, { cause: error });
      });
      const { counts } = simulation;
      expect(counts.refusedRestores).toBeGreaterThan(0);
      if (variation.job === 'periodic') expect(counts.leaderlessBackups).toBeGreaterThan(0);
      lostReplies += counts.lostReplies;
    }
    expect(lostReplies).toBeGreaterThanOrEqual(Math.floor(faultSeeds / 2));
  },
);

it('continuous backup runs for a simulated year with credentials rotated weekly', { timeout: 120_000 }, async () => {
  const backups = new BackupSimulation(seed);
  await backups.recordUnattended(53);
  expect(backups.days).toBeGreaterThan(365);
  expect(backups.counts).toMatchObject({ passwordReloads: 53, keyReloads: 53, restores: 1 });
});

it("continuous backup does not append another cluster's changes to an empty chain", async () => {
  const backups = new BackupSimulation(1);
  await backups.replaceIdleCluster();
  expect(backups.counts.restores).toBe(1);
});

it.each(['password', 'key'] as const)(
  'the backup model detects a %s that is never reloaded',
  { timeout: 120_000 },
  async (readsOnce) => {
    await expect(new BackupSimulation(1, { readsOnce }).recordUnattended(2)).rejects.toBeInstanceOf(BackupLostError);
  },
);

/** Injected bugs that lose backups. The simulation must detect each of them. */
const faults: Readonly<Record<string, InjectedBugs>> = {
  'retention orders backups by timestamp only': {
    mayPruneNewBackup: true,
    functions: {
      expiredBackups: (all, rules) =>
        all.filter(
          (one) =>
            !retainedBackupNames(
              all.map(({ name, timeMs }) => ({ name, timeMs })),
              rules,
            ).has(one.name),
        ),
    },
  },
  'retention confuses clusters with the same id': {
    functions: {
      expiredBackups: (all, rules) =>
        [...new Set(all.map((one) => one.clusterId))].flatMap((id) => {
          const of = all.filter((one) => one.clusterId === id);
          const stay = retainedBackupNames(of, rules);
          return of.filter((one) => !stay.has(one.name));
        }),
    },
  },
  'a backup replaces all earlier ones of its history': {
    functions: {
      expiredBackups: (all, rules) =>
        [...new Set(all.map(backupHistoryId))].flatMap((id) => {
          const of = all.filter((one) => backupHistoryId(one) === id);
          const stay = retainedBackupNames(of, rules);
          return of.filter((one) => !stay.has(one.name));
        }),
    },
  },
  'retention deletes change segments that are still needed': {
    functions: {
      planChainRetention: (entries, files, rules) => {
        const plan = planChainRetention(entries, files, rules);
        const lines = new Set(entries.map((one) => one.line));
        return {
          ...plan,
          expired: [...groupSegmentsByChain(files)].flatMap(([line, pieces]) => (lines.has(line) ? pieces : [])),
        };
      },
    },
  },
  'a full backup is pruned while differentials need it': { functions: { filterRemovableBackups: (gone) => [...gone] } },
  'cleanup deletes a backup that lost its manifest': {
    clear: (storage, nowMs) => {
      for (const [name, { changedMs }] of storage.files) {
        const { backupId: stem = '', kind } = parseBackupFileName(name) ?? {};
        if (kind === 'db' && !storage.files.has(manifestFileName(stem)) && nowMs - changedMs > 600_000)
          storage.files.delete(name);
      }
    },
  },
  'one unreadable manifest fails the whole listing': {
    functions: {
      readBackupCatalog: async (storage, files) => {
        for (const { name } of await storage.list()) if (name.endsWith('.json')) await storage.read(name);
        return readBackupCatalog(storage, files);
      },
    },
  },
  'the newest backup is pruned': {
    mayPruneNewBackup: true,
    functions: { expiredBackups: (all) => sortNewestFirst(all).slice(0, 1) },
  },
};

it.each(Object.entries(faults))(
  'the backup model detects an injected bug: %s',
  { timeout: 600_000 },
  async (_what, fault) => {
    const found = async (): Promise<unknown> => {
      for (let world = 1; world <= 60; world++) {
        const backups = new BackupSimulation(world, { ...fault, skipsRestores: true });
        try {
          for (let i = 0; i < stepsEach; i++) await backups.step();
        } catch (error) {
          return error;
        }
      }
      return undefined;
    };
    expect(await found()).toBeInstanceOf(BackupLostError);
  },
);

it('a continuous backup without storage reports only the stored revision, and repeats that every ten minutes', async () => {
  const simulation = new FaultSimulation(1, { job: 'continuous', bucket: 'plain' });
  const { storedRevision, lines } = await simulation.runCutOffWithoutStorage(1300);
  const state = `bucket is still not writable, and the backup ends at revision ${storedRevision}`;
  expect(lines.filter((line) => line.includes('revision'))).toEqual([
    `receiving changes again: ${state}`,
    state,
    state,
  ]);
});
