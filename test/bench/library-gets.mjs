// Compares the get rate of our client library, on both of its transports, with npm's `etcd3` and with plain grpc-js
// (`bare`).
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { node, top } from './members.mjs';

/** The clients take turns of this length, so that a change in the machine's speed affects them equally. */
const turnMs = 200;
/** V8 needs about this many calls to optimize grpc-js. */
const warmUpCalls = 15_000;

export function startCaller(name, endpoint, checkout = top) {
  const child = fork(join(top, 'test/bench/library-caller.mjs'), [name, endpoint, checkout], { execPath: node });
  const exited = new AbortController();
  child.on('exit', () => exited.abort());
  const takeTurn = async () => {
    child.send(turnMs);
    const [result] = await once(child, 'message', { signal: exited.signal });
    return result;
  };
  return { name, child, takeTurn, turns: [] };
}

export async function measureCallers(callers, seconds) {
  try {
    for (const { takeTurn } of callers) for (let calls = 0; calls < warmUpCalls;) calls += (await takeTurn()).calls;
    for (let ms = 0; ms < 1000 * seconds; ms += turnMs)
      for (const { turns, takeTurn } of callers) turns.push(await takeTurn());
  } finally {
    for (const { child } of callers) child.kill();
  }
  return callers.map(({ name, turns }) => {
    const sum = (field) => turns.reduce((total, turn) => total + turn[field], 0);
    return { name, rate: (1000 * sum('calls')) / sum('ms'), cpuUs: sum('cpuUs') / sum('calls') };
  });
}

export async function libraryGets({ endpoints }, { seconds = 3 }) {
  const callers = ['etcd3', 'bare', 'grpc-js', 'builtin'].map((name) => startCaller(name, endpoints));
  const metrics = {};
  for (const { name, rate, cpuUs } of await measureCallers(callers, seconds)) {
    Object.assign(metrics, { [`${name} rate`]: rate, [`${name} cpuUs`]: cpuUs });
    if (name !== 'etcd3') metrics[`${name} / etcd3`] = rate / metrics['etcd3 rate'];
  }
  return metrics;
}
