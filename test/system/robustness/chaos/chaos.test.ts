// Runs mixed requests against three members while they are killed, paused and partitioned, in pure tsetcd clusters and
// in clusters mixed with etcd. The default run injects a few faults once each. For ten minutes per cluster:
// TSETCD_FULL=1 TSETCD_CHAOS_KINDS=etcd+tsetcd+tsetcd,etcd+etcd+tsetcd npm test
// test/system/robustness/chaos/chaos.test.ts
// To repeat chosen faults: TSETCD_CHAOS_FAULTS='deafen leader*20,kill leader*20'
// @module-tag long
import { describe, expect, it } from 'vitest';
import type { ServerKind } from '../../../support/cluster.ts';
import { referenceProgram } from '../../../support/member.ts';
import { runExperiment, type Fault, quantile } from './experiment.ts';
import { runSeed as seed } from '../../../support/run-seed.ts';

const seconds = process.env['TSETCD_FULL'] === '1' ? 600 : 0;
const mixed = referenceProgram('etcd') === undefined ? '' : ',etcd+tsetcd+tsetcd,etcd+etcd+tsetcd';
/**
 * The clusters to test. Each is written as one implementation (`tsetcd`), or as one per member (`etcd+tsetcd+tsetcd`).
 */
const clusters = (process.env['TSETCD_CHAOS_KINDS'] ?? `tsetcd${mixed}`).split(',');
const some: readonly Fault[] = ['kill leader', 'pause leader', 'isolate leader', 'kill all'];
/** The faults for mixed clusters. They test that tsetcd and etcd agree on elections, committed writes and catch-up. */
const someMixed: readonly Fault[] = ['kill leader', 'isolate leader', 'kill all'];
const chosen = process.env['TSETCD_CHAOS_FAULTS']?.split(',').flatMap((f) => {
  const [fault, times] = f.split('*');
  return Array.from({ length: Number(times ?? 1) }, () => fault as Fault);
});
const electionMs = 1000;

describe(`a cluster under faults (seed ${seed})`, () => {
  it.each(clusters)(
    'keeps a consistent history and recovers its leader with %s members',
    async (cluster) => {
      const [first, second, third] = cluster.split('+') as [ServerKind, ServerKind?, ServerKind?];
      const r = await runExperiment({
        kinds: [first, second ?? first, third ?? first],
        seed,
        seconds,
        clients: seconds === 0 ? 32 : 96,
        rate: seconds === 0 ? 500 : 800,
        ...(seconds === 0 ? { faults: chosen ?? (second === undefined ? some : someMixed) } : {}),
      });
      const ms = (share: number): string => quantile(r.leaderless, share).toFixed(0);
      console.log(
        `${cluster}, seed ${seed}: ${r.seconds.toFixed(0)} s, ${[...r.faults].map(([f, n]) => `${f} ${n}`).join(', ')}; ` +
          `${(r.operations / r.seconds).toFixed(0)} requests/s (${((100 * r.answered) / r.operations).toFixed(1)} % answered), ${r.revisions} revisions; ` +
          `without a leader: ${r.leaderless.length} times, median ${ms(0.5)}, p95 ${ms(0.95)}, longest ${ms(1)} ms ` +
          `(${[...r.leaderlessBy].map(([f, times]) => `${f} ${times.map((t) => t.toFixed(0)).join(' ')}`).join('; ')}); ` +
          `errors ${JSON.stringify([...r.errors])}`,
      );
      expect(r.problems).toEqual([]);
      expect(r.answered).toBeGreaterThan(r.operations / 2);
      expect(r.leaderless.length).toBeGreaterThan(0);
      // These limits apply only to tsetcd. etcd runs for comparison, and can be without a leader for up to 3.2 s after
      // the fault 'deafen leader'.
      if (seconds > 0 && cluster === 'tsetcd') {
        expect(r.answered / r.seconds).toBeGreaterThan(200);
        expect(quantile(r.leaderless, 0.95)).toBeLessThan(3000);
        expect(quantile(r.leaderless, 1)).toBeLessThan(10 * electionMs);
      }
    },
    240_000 + seconds * 2000 + (chosen?.length ?? 0) * 20_000,
  );
});
