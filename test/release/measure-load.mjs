// `measure-load.mjs LOAD RELEASE DIR`: runs one load with a release's members and library. Prints its metrics as JSON.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { FaultyCluster } from '../bench/outages/faulty-cluster.mjs';
import { loads } from './loads.mjs';

const [name, release, dir] = process.argv.slice(2);
const library = await import(pathToFileURL(join(release, 'dist/client.js')));
const cluster = new FaultyCluster('tsetcd', dir);
for (const member of cluster.members) member.program = join(release, 'bin/tsetcd');
await cluster.start();

const latencies = [];
let failed = 0;
await loads[name]({
  cluster,
  library,
  connect: (...members) =>
    library.connect({ endpoints: members.map((i) => cluster.members[i].endpoint), requestTimeoutMs: 15_000 }),
  countFailure: () => failed++,
  async measure(request) {
    const startMs = performance.now();
    await request.catch(() => failed++);
    latencies.push(performance.now() - startMs);
  },
});

const readPeakMiB = ({ pid }) => Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))[1]) / 1024;
const p99Ms = latencies.sort((a, b) => a - b)[Math.floor(0.99 * latencies.length)];
console.log(JSON.stringify({ failed, p99Ms, peakMemoryMiB: Math.max(...cluster.members.map(readPeakMiB)) }));
process.exit(0);
