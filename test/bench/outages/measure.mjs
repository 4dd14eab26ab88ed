// `measure.mjs FAULT KIND DIR`: runs four light clients through one fault, and prints what they experienced as JSON.
import { sleep } from '../../support/wait.mjs';
import { LightClient } from '../light-client.mjs';
import { faults } from './faults.mjs';
import { FaultyCluster } from './faulty-cluster.mjs';

const recoveryMs = 4000;
const [name, kind, dir] = process.argv.slice(2);
const { inject, seconds = 20 } = faults[name];
const cluster = new FaultyCluster(kind, dir);
await cluster.start();
const readTerm = async () => Number((await cluster.members[1].status()).raftTerm);
const endpoints = cluster.members.map((m) => m.endpoint);
const clients = [endpoints, ...endpoints.map((one) => [one])].map((known) => new LightClient(known));
for (const client of clients) await client.start();
await sleep(1000);
const termBefore = await readTerm();

const [metrics] = await Promise.all([inject(cluster), sleep(seconds * 1000)]);
cluster.heal();
await sleep(recoveryMs);

const results = await Promise.all(clients.map((client) => client.stop()));
const total = (field) => results.reduce((sum, result) => sum + result[field], 0);
console.log(
  JSON.stringify({
    putGapSeconds: results[0].putGapMs / 1000,
    watchGapSeconds: results[0].watchGapMs / 1000,
    failedPercent: (100 * total('failed')) / total('calls'),
    leasesLost: total('leasesLost'),
    newTerms: (await readTerm()) - termBefore,
    ...metrics,
  }),
);
process.exit(0);
