// A light client that shows what small requests suffer beside heavy work. It sends 100 puts and 100 gets per second,
// whether or not earlier ones were answered, so a stall counts once for each request that it delays.
import { frame, openSession, rawCall } from './raw-grpc.mjs';

const intervalMs = 10;
const deadlineMs = 60_000;
const requests = {
  put: ['KV/Put', frame({ 1: 'probe', 2: 'v' })],
  get: ['KV/Range', frame({ 1: 'probe' })],
};

/**
 * Starts the client. Returns a function that stops it, and resolves with the p99 and the longest wait of each kind of
 * request, in ms. A request that failed counts with the time until its failure.
 */
export async function startPacedClient(url) {
  const session = openSession(url);
  await rawCall(session, ...requests.get, deadlineMs);
  const calls = { put: [], get: [] };
  const startMs = performance.now();
  const timer = setInterval(() => {
    // A timer that fires late must not lower the rate.
    while (calls.put.length * intervalMs < performance.now() - startMs)
      for (const kind of Object.keys(calls)) calls[kind].push(rawCall(session, ...requests[kind], deadlineMs));
  }, intervalMs);

  return async () => {
    clearInterval(timer);
    const metrics = { failed: 0 };
    for (const [kind, pending] of Object.entries(calls)) {
      const results = (await Promise.all(pending)).sort((a, b) => a.ms - b.ms);
      metrics[`${kind} p99 ms`] = results[Math.ceil(results.length * 0.99) - 1]?.ms;
      metrics[`${kind} max ms`] = results.at(-1)?.ms;
      metrics.failed += results.filter(({ ok }) => !ok).length;
    }
    session.destroy();
    return metrics;
  };
}
