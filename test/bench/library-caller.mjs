// `library-caller.mjs CLIENT ENDPOINT CHECKOUT`, a child process of library-gets.mjs. The parent sends a duration in
// ms. This process then runs 100 concurrent loops of gets on one client, and replies with the number of calls, the
// elapsed time and its CPU time.
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { top } from './members.mjs';

const [name, endpoint, checkout] = process.argv.slice(2);
const { connect } = await import(pathToFileURL(join(checkout, 'dist/client.js')));

function createGet() {
  if (name === 'etcd3') {
    const { Etcd3 } = createRequire(join(top, '.cache/reference/node/'))('etcd3');
    const client = new Etcd3({ hosts: endpoint });
    return () => client.get('key').string();
  }
  if (name === 'bare') return createBareGet();
  const client = connect({ endpoints: endpoint, transport: name });
  return () => client.getText('key');
}

/**
 * Returns a get function that calls grpc-js without encoding, decoding, deadline, retry or stack trace. No library
 * built on grpc-js can be faster.
 */
function createBareGet() {
  const { Client, credentials } = createRequire(import.meta.url)('@grpc/grpc-js');
  const options = { 'grpc.enable_channelz': 0, 'grpc.enable_retries': 0 };
  const client = new Client(endpoint.replace('http://', ''), credentials.createInsecure(), options);
  const request = Buffer.from('\x0a\x03key');
  const same = (bytes) => bytes;
  Error.stackTraceLimit = 0;
  return () =>
    new Promise((resolve, reject) => {
      const respond = (error, response) => (error ? reject(error) : resolve(response));
      client.makeUnaryRequest('/etcdserverpb.KV/Range', same, same, request, respond);
    });
}

async function measure(get, durationMs) {
  const [startMs, cpuBefore] = [performance.now(), process.cpuUsage()];
  let calls = 0;
  const runCaller = async () => {
    for (; performance.now() < startMs + durationMs; calls++) if (!(await get())) throw new Error('the key is missing');
  };
  await Promise.all(Array.from({ length: 100 }, runCaller));
  const { user, system } = process.cpuUsage(cpuBefore);
  return { calls, ms: performance.now() - startMs, cpuUs: user + system };
}

const get = createGet();
process.on('message', (durationMs) => void measure(get, durationMs).then((result) => process.send(result)));
process.on('disconnect', () => process.exit());
