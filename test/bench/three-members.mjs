// Workloads for three-member clusters, with few or many clients, and with or without a warm-up. Each workload has a
// plaintext variant and a variant with client and peer TLS.
import { bench, etcdctl, put } from './loads.mjs';

const fromTenClients = (members, total, command, ...flags) =>
  bench(members, total, command, '--clients=10', '--conns=10', `--total=${total}`, ...flags);
const read = (members, total) => fromTenClients(members, total, 'range', 'key');
const putKilobyte = (members, total) =>
  fromTenClients(members, total, 'put', '--key-size=16', '--val-size=1000', '--key-space-size=100000');

/** @param count  scales an operation count down for quick runs */
export function threeMembers(count) {
  const workloads = {
    'three-range-10': {
      setup: (members) => etcdctl(members, 'put', 'key', 'v'.repeat(256)),
      warm: (members) => read(members, count(30_000)),
      run: (members) => read(members, count(20_000)),
    },
    'three-put-10': {
      warm: (members) => putKilobyte(members, count(15_000)),
      run: (members) => putKilobyte(members, count(10_000)),
    },
    'three-put-1000': {
      async run(members) {
        const first = await put(members, count(40_000), 1000, 100);
        await put(members, count(20_000), 1000, 100);
        const warm = await put(members, count(80_000), 1000, 100);
        return { ...warm, firstRate: first.rate, firstP99ms: first.p99ms, firstServerCpuUs: first.serverCpuUs };
      },
    },
  };
  return Object.fromEntries(
    Object.entries(workloads).flatMap(([name, workload]) => [
      [name, { ...workload, members: 3 }],
      [`tls-${name}`, { ...workload, members: 3, tls: true }],
    ]),
  );
}
