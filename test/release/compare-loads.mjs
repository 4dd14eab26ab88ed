// Runs each load on both releases in turn, and reports the metrics that got worse.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { median } from '../bench/loads.mjs';
import { runIsolated } from '../bench/outages/faulty-cluster.mjs';
import { loads } from './loads.mjs';

/** The highest value that is no regression, given the previous release's. The margins cover the spread between runs. */
const tolerated = {
  failed: (before) => 1.5 * before,
  p99Ms: (before) => 1.5 * before + 250,
  peakMemoryMiB: (before) => 1.25 * before,
};

export async function compareLoads({ previous, candidate, only, rounds }) {
  const result = { unchanged: 0, differences: [] };
  for (const name of Object.keys(loads).filter((load) => only.test(load))) {
    const runs = [];
    for (let round = 0; round < rounds; round++)
      runs.push([await measure(name, previous), await measure(name, candidate)]);
    for (const [metric, limit] of Object.entries(tolerated)) {
      const [before, after] = [0, 1].map((side) => Math.round(median(runs.map((run) => run[side][metric]))));
      const line = `${name} ${metric}: ${before} → ${after}, ratio ${(after === before ? 1 : after / before).toFixed(2)}`;
      console.log(line);
      if (after <= limit(before)) result.unchanged++;
      else result.differences.push(line);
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
