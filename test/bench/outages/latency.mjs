// `latency.mjs TOPOLOGY KIND DIR`: ten writers and ten readers call a follower, with random pauses. Prints their median
// latencies as JSON, along with the theoretical minimum for raft.
import { connect } from '../../../dist/client.js';
import { sleep } from '../../support/wait.mjs';
import { median } from '../loads.mjs';
import { FaultyCluster } from './faulty-cluster.mjs';
import { topologies } from './topologies.mjs';

const [name, kind, dir] = process.argv.slice(2);
const { roundTripMs, syncMs } = topologies[name];
const cluster = new FaultyCluster(kind, dir, syncMs);
await cluster.start();
const client = connect({ endpoints: cluster.members[1].endpoint, transport: 'builtin' });

async function measure(call, seconds, pauseMsMax) {
  const [times, endMs] = [[], performance.now() + 1000 * seconds];
  const runCaller = async () => {
    while (performance.now() < endMs) {
      await sleep(Math.random() * pauseMsMax);
      const startMs = performance.now();
      await call();
      times.push(performance.now() - startMs);
    }
  };
  await Promise.all(Array.from({ length: 10 }, runCaller));
  return median(times);
}
const calls = [() => client.put('key', 'v'), () => client.get('key')];

// Warm up before the links are slowed.
await Promise.all(calls.map((call) => measure(call, 3, 0)));
cluster.shape(0, 1, roundTripMs[0]);
cluster.shape(0, 2, roundTripMs[1]);
cluster.shape(1, 2, roundTripMs[2]);
const [putMs, readMs] = await Promise.all(calls.map((call) => measure(call, 3, 200)));

// Compute the minimum latencies. A put needs a round trip to the leader and a sync on two members. A read needs only
// the round trip, to fetch the commit index.
const commitMs = median([syncMs[0], roundTripMs[0] + syncMs[1], roundTripMs[1] + syncMs[2]]);
console.log(JSON.stringify({ putMs, putLimitMs: roundTripMs[0] + commitMs, readMs, readLimitMs: roundTripMs[0] }));
process.exit(0);
