// `measure.mjs FAULT KIND DIR`: injects one fault while client workloads run, and prints the clients' metrics as JSON.
import { sleep } from '../../support/wait.mjs';
import { faults } from './faults.mjs';
import { FaultyCluster } from './faulty-cluster.mjs';
import { startGoClient, startLibraryClients, startManyLeases } from './loads.mjs';

const recoveryMs = 4000;
const [name, kind, dir] = process.argv.slice(2);
const { inject, seconds = 20 } = faults[name];
const cluster = new FaultyCluster(kind, dir);
await cluster.start();
const readTerm = async () => Number((await cluster.members[1].status()).raftTerm);
const endpoints = cluster.members.map((m) => m.endpoint);
const stops = [];
for (const start of [startManyLeases, startGoClient, startLibraryClients]) stops.push(await start(endpoints));
await sleep(1000);
const termBefore = await readTerm();

const [metrics] = await Promise.all([inject(cluster), sleep(seconds * 1000)]);
cluster.heal();
await sleep(recoveryMs);

const results = await Promise.all(stops.toReversed().map((stop) => stop()));
console.log(JSON.stringify(Object.assign({}, ...results, { newTerms: (await readTerm()) - termBefore }, metrics)));
process.exit(0);
