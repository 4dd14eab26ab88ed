/** Uses every long-lived object of the library on one client, and keeps making calls that share one signal. */
import * as lib from '../../../src/client/index.ts';
import { rows } from '../../support/recovery/rows.ts';
import { sleep } from '../../support/wait.mjs';

const options = JSON.parse(process.argv[2]!) as lib.ConnectOptions;
const client = lib.connect(options);
const { signal } = new AbortController();
const ttlSeconds = 3600;
const session = await lib.Session.create(client, { ttlSeconds });
const cell = { client, admin: client, session, ttlSeconds, signal, endpoints: client.endpoints, run: undefined! };
// The results keep the objects reachable.
const started = await Promise.all(
  Object.values(rows).map((row, i) => row.start({ ...cell, name: `${process.pid}-${i}` })),
);
console.log('ready');

const call = { signal, timeoutMs: 1000 };
const calls = [
  () => client.get('key', call),
  () => client.put('key', 'value', call),
  () => client.keepLeaseOnce(session.lease, call),
  async () => {
    const watcher = client.watch('key', { signal });
    await sleep(1000);
    watcher.cancel();
  },
];
while (started.length > 0) for (const next of calls) await Promise.all([next().catch(() => undefined), sleep(500)]);
