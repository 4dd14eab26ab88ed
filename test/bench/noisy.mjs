// `npm run bench -- noisy`: measures the effect on a low-traffic client when another process overloads the same member,
// the leader.
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { LightClient } from './light-client.mjs';

const runLoad = (...args) =>
  promisify(execFile)(process.execPath, [fileURLToPath(new URL('runaway.mjs', import.meta.url)), ...args]);

async function measure(load, cluster) {
  const leader = await cluster.findLeader();
  const { raftTerm } = await leader.status();
  await runLoad('fill', leader.url);
  const client = new LightClient([leader.endpoint]);
  await client.start(50);
  const runawayCalls = Number((await runLoad(load, leader.url)).stdout);
  const { p99Ms, failed, leasesLost } = await client.stop();
  return { p99Ms, failed, leasesLost, newTerms: (await leader.status()).raftTerm - raftTerm, runawayCalls };
}

export const noisy = Object.fromEntries(
  ['lists', 'sorted-lists', 'large-puts', 'old-watches', 'connections'].map((load) => [
    `noisy-${load}`,
    { members: 3, run: (cluster) => measure(load, cluster) },
  ]),
);
