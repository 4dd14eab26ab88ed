// Benchmarks the client library in a separate process, and prints the results as JSON:
// `node --expose-gc library.mjs cluster STARTS` or `node --expose-gc library.mjs view ENDPOINT KEYS`.
import { createHook } from 'node:async_hooks';
import { op, connect } from '../../dist/client.js';
import { sleep } from '../support/wait.mjs';

const opsPerTxn = 100;
const median = (values) => values.toSorted((a, b) => a - b)[values.length >> 1];

async function heapMb() {
  for (let i = 0; i < 3; i++) await sleep(20).then(globalThis.gc);
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return (heapUsed + arrayBuffers) / 2 ** 20;
}

/**
 * Repeatedly starts, uses and closes a three-member test cluster. Every tenth cluster also listens on TCP. Exits with
 * status 1 if a timer or socket leaks.
 */
async function cluster(starts) {
  const importedAt = performance.now();
  const { startCluster } = await import('../../dist/testing.js');
  const importMs = performance.now() - importedAt;
  const startMs = [];
  const cycle = async () => {
    const began = performance.now();
    const started = await startCluster({ members: 3, listen: startMs.length % 10 === 9 });
    startMs.push(performance.now() - began);
    const view = await started.client.view('');
    await view.waitFor((await started.client.put('a', '1', { ttl: 60 })).header.revision);
    await started.close();
  };
  const warmUp = Math.ceil(starts / 10);
  for (let i = 0; i < warmUp; i++) await cycle();
  const before = await heapMb();
  // Track open timers and sockets with an async hook, because `getActiveResourcesInfo` omits unref'd timers.
  const open = new Set();
  const hook = createHook({
    init: (id, type) => /^(Timeout|TCP)/.test(type) && open.add(id),
    destroy: (id) => open.delete(id),
  }).enable();
  for (let i = 0; i < starts; i++) await cycle();
  for (let i = 0; i < 3; i++) await new Promise(setImmediate);
  hook.disable();
  if (open.size > 0) process.exitCode = 1;
  return {
    importMs,
    firstStartMs: startMs[0],
    startMs: median(startMs.slice(0, warmUp)),
    handlesLeft: open.size,
    grownMb: (await heapMb()) - before,
  };
}

/**
 * Measures a view (the client's live copy of a prefix): loads JSON values, then changes every key in transactions of
 * 100 puts.
 */
async function view(endpoint, keys) {
  const [writer, reader] = [connect(endpoint), connect(endpoint)];
  const writeAll = async (version) => {
    let [next, revision] = [0, 0];
    const put = (i) => op.putJson(`view/${i}`, { id: i, version, text: 'x'.repeat(64) });
    const loop = async () => {
      while (next < keys) {
        const ops = Array.from({ length: Math.min(opsPerTxn, keys - next) }, () => put(next++));
        const { header } = await writer
          .txn()
          .then(...ops)
          .commit();
        revision = Math.max(revision, header.revision);
      }
    };
    await Promise.all(Array.from({ length: 8 }, loop));
    return revision;
  };
  await writeAll(1);
  const began = performance.now();
  let changed = 0;
  const live = await reader.view('view/', {
    parse: JSON.parse,
    onChange: ({ changes }) => (changed += changes.length),
  });
  const loaded = performance.now();
  await live.waitFor(await writeAll(2));
  if (changed !== keys || live.size !== keys) throw new Error(`${changed} changes of ${keys} have arrived`);
  const changesPerSecond = (1000 * keys) / (performance.now() - loaded);
  for (const client of [writer, reader]) client.close();
  return { loadMs: loaded - began, changesPerSecond };
}

const [what, first, second] = process.argv.slice(2);
console.log(JSON.stringify(await (what === 'cluster' ? cluster(Number(first)) : view(first, Number(second)))));
