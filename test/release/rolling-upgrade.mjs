// Upgrades three members one at a time, and downgrades them again, under writes, a watch and a lease.
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Cluster } from '../bench/members.mjs';
import { until } from '../support/wait.mjs';

const putsPerStep = 300;

export async function runRollingUpgrade({ previous, candidate }) {
  const { connect } = await import(pathToFileURL(join(previous, 'dist/client.js')));
  const cluster = new Cluster('tsetcd', { members: 3, dir: tmpdir(), program: join(previous, 'bin/tsetcd') });
  try {
    await cluster.start();
    const client = connect(cluster.endpoints);
    const load = await startLoad(client);
    for (const release of [candidate, previous])
      for (const [i, member] of cluster.members.entries()) {
        await load.progress();
        // One member is killed, so that each release also recovers the other's WAL.
        await member.stop(i === 1 ? 'SIGKILL' : 'SIGTERM');
        member.program = join(release, 'bin/tsetcd');
        await cluster.startOne(member);
      }
    const { acknowledged, watched } = await load.stop();
    const found = { 'the watch': watched };
    for (const { name, endpoint } of cluster.members) {
      client.endpoints = [endpoint];
      found[name] = new Set((await client.list('key/')).map(({ value }) => String(value)));
    }
    client.close();
    console.log(`${acknowledged.length} puts were acknowledged`);
    const differences = Object.entries(found)
      .filter(([, keys]) => !acknowledged.every((key) => keys.has(key)))
      .map(([name]) => `${name} lacks acknowledged puts`);
    return { unchanged: Object.keys(found).length - differences.length, differences };
  } finally {
    await cluster.remove();
  }
}

/** Writes keys whose value equals their name. They share one lease, so losing the lease would delete them. */
async function startLoad(client) {
  const [acknowledged, watched] = [[], new Set()];
  const { ID: lease } = await client.grantLease(10);
  client.keepLease(lease, 10);
  const watcher = client.watch('key/', { prefix: true });
  await watcher.ready;
  const follow = async () => {
    for await (const { events } of watcher) for (const { kv } of events) watched.add(String(kv.value));
  };
  follow().catch(({ message }) => console.log(`the watch ended: ${message}`));
  let count = 0;
  const timer = setInterval(() => {
    const key = `key/${count++}`;
    client.put(key, key, { lease }).then(
      () => acknowledged.push(key),
      () => {},
    );
  }, 5);
  return {
    progress: (goal = acknowledged.length + putsPerStep) => until('further puts', () => acknowledged.length >= goal),
    async stop() {
      await this.progress();
      clearInterval(timer);
      const result = { acknowledged: [...acknowledged], watched };
      await client.put('key/last', 'last');
      await until('the last event', () => watched.has('last'));
      return result;
    },
  };
}
