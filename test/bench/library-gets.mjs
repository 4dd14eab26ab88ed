// `library-gets.mjs grpc-js|builtin|etcd3 ENDPOINTS SECONDS`: gets from 100 callers through one client, after a warm-up
// of the same length. Prints the rate and this process's CPU time per call as JSON.
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { connect } from '../../dist/client.js';
import { top } from './members.mjs';

const [transport, endpoints, seconds] = process.argv.slice(2);

function createGet() {
  if (transport !== 'etcd3') {
    const client = connect({ endpoints, transport });
    return () => client.getText('key');
  }
  const { Etcd3 } = createRequire(join(top, '.cache/reference/node/'))('etcd3');
  const client = new Etcd3({ hosts: endpoints.split(',') });
  return () => client.get('key').string();
}

async function measure(get) {
  const [startMs, cpuBefore] = [performance.now(), process.cpuUsage()];
  let calls = 0;
  const runCaller = async () => {
    for (; performance.now() < startMs + 1000 * seconds; calls++)
      if (!(await get())) throw new Error('the key is missing');
  };
  await Promise.all(Array.from({ length: 100 }, runCaller));
  const { user, system } = process.cpuUsage(cpuBefore);
  return { rate: (1000 * calls) / (performance.now() - startMs), cpuUs: (user + system) / calls };
}

const get = createGet();
await measure(get);
console.log(JSON.stringify(await measure(get)));
process.exit(0);
