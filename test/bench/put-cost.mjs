// `npm run bench -- put-cost`: measures the cost per put on the warmed-up leader of three members, with all 1,000
// clients connected to the leader.
import { readFileSync, statSync } from 'node:fs';
import { load } from './loads.mjs';

const loadFlags = '--clients=1000 --conns=100 --key-size=16 --val-size=256 --sequential-keys --key-space-size=1000000';
/**
 * Matches a line of `--trace-gc` output, capturing the heap size before and after the collection, and the pause time.
 */
const collectionLine = /(?<beforeMB>[\d.]+) \(\S+\) -> (?<afterMB>[\d.]+) \(\S+\) MB,.*? (?<pauseMs>[\d.]+) \//g;

/** @param count  scales an operation count down for quick runs */
export const putCost = (count) => ({
  members: 3,
  nodeFlags: ['--trace-gc'],
  async run(cluster) {
    const { endpoint, log } = await cluster.findLeader();
    const put = (n) =>
      load(cluster, n, 'benchmark', ['put', `--endpoints=${endpoint}`, `--total=${n}`, ...loadFlags.split(' ')]);
    await put(count(60_000));
    const [total, logOffset] = [count(100_000), statSync(log).size];
    const metrics = await put(total);
    if (cluster.kind !== 'tsetcd') return metrics;
    let [garbageBytes, pauseUs] = [0, 0];
    for (const { groups } of readFileSync(log, 'latin1').slice(logOffset).matchAll(collectionLine)) {
      garbageBytes += ((groups.beforeMB - groups.afterMB) * 2 ** 20) / total;
      pauseUs += (groups.pauseMs * 1000) / total;
    }
    if (pauseUs === 0) throw new Error('the leader logged no garbage collection; this workload needs bin/tsetcd');
    return { ...metrics, garbageBytes, gcPausePercent: (100 * pauseUs) / metrics.mainThreadUs };
  },
});
