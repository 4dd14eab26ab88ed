// Runs each workload alternately on the previous release and on the release candidate, and reports the metrics that got
// worse.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { median } from '../bench/loads.mjs';
import { runIsolated } from '../bench/outages/faulty-cluster.mjs';
import { loads } from './loads.mjs';

/**
 * For each metric, computes the highest acceptable value from the previous release's value. The margins allow for
 * measurement noise.
 */
const tolerated = {
  failed: (before) => 1.5 * before,
  p99Ms: (before) => 1.5 * before + 250,
  peakMemoryMiB: (before) => 1.25 * before,
};
/** Lock calls block until the lock is free, so they are measured separately, with the same margins. */
Object.assign(tolerated, { lockFailed: tolerated.failed, lockP99Ms: tolerated.p99Ms });

export async function compareLoads({ previous, candidate, only, rounds }) {
  const result = { unchanged: 0, differences: [] };
  for (const load of Object.keys(loads).filter((name) => only.test(name))) {
    const runs = [];
    for (let round = 0; round < rounds; round++)
      runs.push([await measure(load, previous), await measure(load, candidate)]);
    const medians = (metric) => [0, 1].map((side) => Math.round(median(runs.map((run) => run[side][metric]))));
    for (const metric of Object.keys(runs[0][0])) {
      // A lock call that fails ends early, so a release that fails more of them seems faster.
      if (metric === 'lockP99Ms' && medians('lockFailed')[0] > medians('lockFailed')[1]) continue;
      const [before, value] = medians(metric);
      const name = `${load} ${metric}`;
      const detail = `${before} → ${value}, ratio ${(value === before ? 1 : value / before).toFixed(2)}`;
      console.log(`${name}: ${detail}`);
      if (value <= tolerated[metric](before)) result.unchanged++;
      else result.differences.push(`${name}: ${detail}`);
    }
  }
  return result;
}

async function measure(name, release) {
  const dir = mkdtempSync(join(tmpdir(), 'tsetcd-load-'));
  try {
    return await runIsolated(new URL('measure-load.mjs', import.meta.url), [name, release, dir]);
  } finally {
    rmSync(dir, { recursive: true });
  }
}
