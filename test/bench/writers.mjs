// `node test/bench/writers.mjs ENDPOINTS CLIENTS PAUSE_MS`: generates the same write load as the Go tool's `load
// writers` (test/reference/load), using our client library.
import { connect, EtcdError } from '../../dist/client.js';
import { sleep } from '../support/wait.mjs';

const [endpoints, clients, pauseMs] = [process.argv[2].split(','), Number(process.argv[3]), Number(process.argv[4])];
const errors = {};
let done = 0;
let longestMs = 0;
let over = false;

async function write(client, name) {
  await sleep((pauseMs * name) / clients);
  for (let i = 0; !over; i++) {
    const begun = performance.now();
    try {
      await client.put(`writers/${name}`, String(i));
      done++;
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      const text = `${error.unsent ? 'not processed: ' : ''}${error.message}`;
      errors[text] = (errors[text] ?? 0) + 1;
    }
    longestMs = Math.max(longestMs, Math.round(performance.now() - begun));
    await sleep(pauseMs);
  }
}

const all = Array.from({ length: clients }, () => connect({ endpoints, requestTimeoutMs: 30_000 }));
// Connections are made before anything is measured.
await Promise.all(
  all.map(async (client, name) => {
    while (!(await client.put(`writers/${name}`, '').catch(() => undefined))) await sleep(pauseMs);
  }),
);
const writers = all.map(write);
console.log('ready');
process.stdin.on('end', () => (over = true)).resume();
await Promise.all(writers);
console.log(JSON.stringify({ done, errors, longestMs }));
for (const client of all) client.close();
