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

/** The outcomes of one kind of request. */
class Requests {
  failed = 0;
  latencies = [];

  measure = async (request) => {
    const startMs = performance.now();
    await request.catch(() => this.failed++);
    this.latencies.push(performance.now() - startMs);
  };

  get p99Ms() {
    return this.latencies.toSorted((a, b) => a - b)[Math.floor(0.99 * this.latencies.length)];
  }
}

const [requests, locks] = [new Requests(), new Requests()];
await loads[name]({
  cluster,
  library,
  connect: (...members) =>
    library.connect({ endpoints: members.map((i) => cluster.members[i].endpoint), requestTimeoutMs: 15_000 }),
  countFailure: () => requests.failed++,
  measure: requests.measure,
  measureLock: locks.measure,
});

const readPeakMiB = ({ pid }) => Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))[1]) / 1024;
console.log(
  JSON.stringify({
    ...(requests.latencies.length > 0 && { failed: requests.failed, p99Ms: requests.p99Ms }),
    ...(locks.latencies.length > 0 && { lockFailed: locks.failed, lockP99Ms: locks.p99Ms }),
    peakMemoryMiB: Math.max(...cluster.members.map(readPeakMiB)),
  }),
);
process.exit(0);
