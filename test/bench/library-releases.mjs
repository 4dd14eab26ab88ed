// Compares this checkout's library with that of other built checkouts, in one run against three etcd members.
//
//     node test/bench/library-releases.mjs rate SECONDS CHECKOUT...    gets per second on each transport
//     node test/bench/library-releases.mjs idle CLIENTS CHECKOUT...    the cluster's load from clients with one idle watch
//     node test/bench/library-releases.mjs defrag SYNC_MS CHECKOUT...  items lost while a slow follower defragments (root)
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { sleep } from '../support/wait.mjs';
import { measureCallers, startCaller } from './library-gets.mjs';
import { Cluster, top } from './members.mjs';

const idleSeconds = 24;
const defragmentations = 20;
const load = (checkout) => import(pathToFileURL(join(checkout, 'dist/client.js')));
const [what, amount, ...others] = process.argv.slice(2);
const checkouts = [top, ...others];
const cluster = new Cluster('etcd', { members: 3, dir: tmpdir() });

async function rate() {
  await cluster.members[0].ask('kv/put', { key: btoa('key'), value: btoa('value') });
  for (const transport of ['grpc-js', 'builtin']) {
    const results = await measureCallers(
      checkouts.map((checkout) => startCaller(transport, cluster.endpoints, checkout)),
      Number(amount),
    );
    for (const [i, result] of results.entries())
      console.log(
        `${transport} ${checkouts[i]}: ${result.rate.toFixed(0)}/s, ${result.cpuUs.toFixed(0)} µs of CPU each; ours / this = ${(results[0].rate / result.rate).toFixed(2)}`,
      );
  }
}

async function countCalls() {
  const texts = await Promise.all(cluster.members.map(async ({ url }) => (await fetch(`${url}/metrics`)).text()));
  return [...texts.join('\n').matchAll(/^grpc_server_started_total\S* (\S+)/gm)].reduce(
    (sum, [, count]) => sum + Number(count),
    0,
  );
}

async function idle() {
  for (const checkout of checkouts) {
    const { connect } = await load(checkout);
    // Use the built-in transport, because grpc-js is too slow for thousands of clients in one process. Version 0.1.0
    // has only grpc-js.
    const { version } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8'));
    const options = version === '0.1.0' ? {} : { transport: 'builtin' };
    const clients = [];
    while (clients.length < Number(amount)) {
      const batch = Array.from({ length: 50 }, () => connect({ endpoints: cluster.endpoints, ...options }));
      clients.push(...batch);
      await Promise.all(batch.map((client) => client.watch('key').ready));
    }
    await sleep(4000);
    const [calls, cpu] = [await countCalls(), cluster.cpu()];
    await sleep(1000 * idleSeconds);
    const [callRate, cores] = [((await countCalls()) - calls) / idleSeconds, (cluster.cpu() - cpu) / idleSeconds];
    console.log(`${checkout}: ${callRate.toFixed(0)} calls/s, ${cores.toFixed(3)} cores`);
    for (const client of clients) client.close();
  }
}

/**
 * Enqueues and dequeues items on six queues until `signal` aborts. Prints the number of lost items, which were neither
 * received nor left in a queue.
 */
async function consume(checkout, signal) {
  const { connect, Queue } = await load(checkout);
  const steady = connect(cluster.members[0].endpoint);
  let [added, received] = [0, 0];
  const runConsumer = async (_, i) => {
    const queue = new Queue(connect(cluster.endpoints), `${checkout}:${i}`);
    for (; !signal.aborted; added++, await sleep(100 * i)) {
      await new Queue(steady, `${checkout}:${i}`).enqueue('job');
      await queue.dequeue().then(
        () => received++,
        ({ message }) => console.log(`${checkout}: ${message}`),
      );
    }
    queue.client.close();
  };
  await Promise.all(Array.from({ length: 6 }, runConsumer));
  console.log(`${checkout}: ${added - received - (await steady.list(`${checkout}:`)).length} of ${added} items lost`);
  steady.close();
}

async function defrag() {
  const [follower, slowSync] = [cluster.members[2], join(cluster.dir, 'slow-sync')];
  execFileSync('cc', ['-o', slowSync, join(top, 'test/bench/outages/slow-sync.c')]);
  await follower.stop('SIGTERM');
  const command = follower.command.bind(follower);
  // Delay only the syncs of `db.tmp`, which defragmentation writes. Clients would avoid a member that is always slow.
  follower.command = (...args) => ['env', 'SLOW_SYNC_FILE=db.tmp', slowSync, amount, ...command(...args)];
  await cluster.startOne(follower);
  const done = new AbortController();
  const consumers = checkouts.map((checkout) => consume(checkout, done.signal));
  for (let i = 0; i < defragmentations; i++) {
    await sleep(3000);
    const beganMs = Date.now();
    const { status } = await fetch(`${follower.url}/v3/maintenance/defragment`, { method: 'POST', body: '{}' });
    console.log(`defragmentation: status ${status} after ${Date.now() - beganMs} ms`);
  }
  done.abort();
  await Promise.all(consumers);
}

try {
  await cluster.start();
  await { rate, idle, defrag }[what]();
} finally {
  await cluster.remove();
}
