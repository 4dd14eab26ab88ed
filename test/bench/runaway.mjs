// `runaway.mjs LOAD URL`: overloads a member with the named workload, for noisy.mjs. To save CPU time, responses are
// not decoded. Stops after 12 s, and prints the number of completed calls.
import { frame, openSession, rawCall } from './raw-grpc.mjs';

const durationMs = 12_000;
const [name, url] = process.argv.slice(2);

const shared = openSession(url);
const call = (method, body, session = shared) => rawCall(session, method, body);
const repeat = (method, body) => () => call(method, body);

const allKeys = { 1: 'noisy/', 2: 'noisy0' };
const hundredPuts = (n) => Array.from({ length: 100 }, (_, i) => ({ 2: { 1: `noisy/${n}/${i}`, 2: 'v'.repeat(100) } }));
const loads = {
  fill: { callers: 4, calls: 500, next: (n) => call('KV/Txn', frame({ 2: hundredPuts(n) })) },
  lists: { callers: 100, calls: 10_000, next: repeat('KV/Range', frame(allKeys)) },
  // The numbered RangeRequest fields select the newest key: limit 1 (field 3), descending (5), by mod revision (6).
  'sorted-lists': { callers: 100, calls: 10_000, next: repeat('KV/Range', frame({ ...allKeys, 3: 1, 5: 2, 6: 3 })) },
  'large-puts': { callers: 50, calls: 1000, next: repeat('KV/Put', frame({ 1: 'large', 2: 'v'.repeat(1e6) })) },
  'old-watches': { callers: 500, calls: 500, next: repeat('Watch/Watch', frame({ 1: { ...allKeys, 3: 1 } })) },
  connections: {
    callers: 500,
    calls: 20_000,
    async next() {
      const session = openSession(url);
      await call('KV/Range', frame({ 1: 'key' }), session);
      session.destroy();
    },
  },
};

const { callers, calls, next } = loads[name];
let [started, completed] = [0, 0];
async function runCaller() {
  for (; started < calls; completed++) await next(started++);
}
const deadline = new Promise((resolve) => setTimeout(resolve, name === 'fill' ? 10 * durationMs : durationMs));
await Promise.race([Promise.all(Array.from({ length: callers }, runCaller)), deadline]);
console.log(String(completed));
process.exit(0);
