// Client workloads that run while a fault is injected. Each `start…` function takes the members' endpoints, and
// resolves with a function that stops the workload and returns its metrics.
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { connect } from '../../../dist/client.js';
import { LightClient } from '../light-client.mjs';
import { bin } from '../members.mjs';

/** Starts four low-traffic clients that use our library: one with all endpoints, and one for each single endpoint. */
export async function startLibraryClients(endpoints) {
  const clients = [endpoints, ...endpoints.map((one) => [one])].map((known) => new LightClient(known));
  for (const client of clients) await client.start();
  return async () => {
    const results = await Promise.all(clients.map((client) => client.stop()));
    const total = (field) => results.reduce((sum, result) => sum + result[field], 0);
    return {
      putGapSeconds: results[0].putGapMs / 1000,
      watchGapSeconds: results[0].watchGapMs / 1000,
      failedPercent: (100 * total('failed')) / total('calls'),
      leasesLost: total('leasesLost'),
    };
  };
}

/** Starts a low-traffic client that uses etcd's Go library, with all endpoints. */
export async function startGoClient(endpoints) {
  const child = spawn(join(bin, 'lightclient'), endpoints, { stdio: ['pipe', 'pipe', 'ignore'] });
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  if ((await lines.next()).done) throw new Error('the Go client did not start');
  return async () => {
    child.stdin.end();
    const { putGapMs, watchGapMs, failed, calls, leasesLost } = JSON.parse((await lines.next()).value);
    return {
      goPutGapSeconds: putGapMs / 1000,
      goWatchGapSeconds: watchGapMs / 1000,
      goFailedPercent: (100 * failed) / calls,
      goLeasesLost: leasesLost,
    };
  };
}

/**
 * Keeps 1,500 leases with a 10 s TTL alive. The client connects to the first member, and can fail over to the others.
 */
export async function startManyLeases(endpoints) {
  const client = connect({ endpoints: endpoints[0], transport: 'builtin' });
  let lost = 0;
  const keepOne = async () => (client.keepLease((await client.grantLease(10)).ID, 10).onLost = () => lost++);
  for (let batch = 0; batch < 15; batch++) await Promise.all(Array.from({ length: 100 }, keepOne));
  client.endpoints = endpoints;
  return () => {
    const metrics = { leasesLostOf1500: lost };
    client.close();
    return metrics;
  };
}

/** Writes five values of 1 MB at once, over one connection. Resolves when each has succeeded or failed. */
export async function writeLargeValues(endpoint) {
  const client = connect({ endpoints: endpoint, transport: 'builtin', requestTimeoutMs: 8000 });
  await Promise.allSettled(Array.from({ length: 5 }, (_, i) => client.put(`large/${i}`, Buffer.alloc(1e6))));
  client.close();
}
