// Benchmarks the set-up that the manual recommends: three members, mutual TLS for clients and peers, authentication,
// and a non-root user. The loads run in order on the same members, so memory use is cumulative. Only the large puts
// get new members: in a virtual machine, their cost depends on how much memory a server has touched before.
import { once } from 'node:events';
import { join } from 'node:path';
import { connect, createSecureContext } from 'node:tls';
import { sleep } from '../support/wait.mjs';
import { last, tool } from './loads.mjs';

const etcdctlAsRoot = (members, endpoints, ...words) =>
  tool('etcdctl', [
    `--endpoints=${endpoints}`,
    ...members.tlsFlags('root'),
    '--dial-timeout=30s',
    '--command-timeout=60s',
    ...words,
  ]);

async function enableAuth(members) {
  for (const line of [
    'user add root:root-password',
    'user grant-role root root',
    'user add app:app-password',
    'role add app',
    // The trailing space produces an empty last argument, so the permission starts at the empty key.
    'role grant-permission app readwrite --from-key ',
    'user grant-role app app',
    'auth enable',
    'put key value',
  ])
    await etcdctlAsRoot(members, members.endpoints, ...line.split(' '));
}

const loadsOnNewMembers = ['put-10kB', 'put-200kB'];

async function replaceMembers(members) {
  await members.stop('SIGKILL');
  await members.dropData();
  await members.start();
  await enableAuth(members);
}

/** Runs etcd's load generator, which exits with status 0 even if requests fail. */
async function benchmark(members, line) {
  const { out } = await tool('benchmark', [
    `--endpoints=${members.endpoints}`,
    ...members.tlsFlags('app'),
    '--precise',
    ...line.split(' '),
  ]);
  const failures = /Error distribution.{0,300}/s.exec(out);
  if (failures !== null) throw new Error(failures[0]);
  return { rate: last(/Requests\/sec:\s+([\d.e+-]+)/, out), p99ms: last(/\b99% in ([\d.e+-]+) secs/, out) * 1000 };
}

/** Calls `operation` `total` times, from `callers` concurrent loops. */
async function repeat({ total, callers = 1 }, operation) {
  const begun = performance.now();
  let started = 0;
  const loop = async () => {
    while (started < total) await operation(started++);
  };
  await Promise.all(Array.from({ length: callers }, loop));
  return { rate: (1000 * total) / (performance.now() - begun), operations: total };
}

function openConnections(members, total) {
  const secureContext = createSecureContext(members.tlsOptions('app'));
  return repeat({ total, callers: 10 }, async (i) => {
    const { hostname: host, port } = new URL(members.members[i % members.members.length].url);
    const socket = connect({ host, port, secureContext }, () => socket.write('GET /version HTTP/1.0\r\n\r\n'));
    let response = '';
    socket.on('data', (part) => (response += part));
    await once(socket, 'close');
    if (!/^HTTP\S+ 200/.test(response)) throw new Error(`unexpected response: ${response}`);
  });
}

function loadsFor(members, count) {
  const first = members.members[0].url;
  const keys = '--key-size=16 --key-space-size=100000';
  const calls = (conns, clients, total, line) => async () => ({
    ...(await benchmark(members, `--conns=${conns} --clients=${clients} ${line} --total=${count(total)}`)),
    operations: count(total),
  });
  const commands =
    (total, endpoints, ...words) =>
    () =>
      repeat({ total }, () => etcdctlAsRoot(members, endpoints, ...words));
  // Report only the rate. The watch latencies that etcd's `benchmark` prints measure only its internal queue.
  const watch = (conns, watchersEach, puts) => async () => {
    const streams = `--conns=${conns} --clients=${conns} watch --streams=${conns} --watch-per-stream=${watchersEach}`;
    const { rate } = await benchmark(
      members,
      `${streams} --watched-key-total=1 --put-rate=0 --put-total=${count(puts)}`,
    );
    return { rate, operations: conns * watchersEach * count(puts) };
  };
  return {
    idle: () => sleep(count(5000)),
    'first-put-1': calls(1, 1, 1000, `put ${keys} --val-size=1000`),
    'first-put-300': calls(30, 300, 20_000, `put ${keys} --val-size=256`),
    'put-300': calls(30, 300, 30_000, `put ${keys} --val-size=256`),
    'put-10': calls(10, 10, 5000, `put ${keys} --val-size=1000`),
    'put-1': calls(1, 1, 1000, `put ${keys} --val-size=1000`),
    'put-paced': calls(3, 3, 400, `put ${keys} --val-size=1000 --rate=100`),
    'get-300': calls(30, 300, 40_000, 'range key'),
    'get-1': calls(1, 1, 2000, 'range key'),
    list: calls(10, 10, 600, 'range \x01 \uffff --limit=500'),
    txn: calls(10, 100, 6000, `txn-put ${keys} --txn-ops=8 --val-size=256`),
    stm: calls(10, 50, 3000, 'stm --keys=1000 --keys-per-txn=4'),
    lock: calls(10, 10, 400, 'stm --stm-locker=lock-client'),
    keepalive: calls(30, 300, 15_000, 'lease-keepalive'),
    watch: watch(10, 50, 600),
    connect: () => openConnections(members, count(600)),
    login: commands(12, first, '--user=app:app-password', 'get', 'key'),
    snapshot: commands(1, first, 'snapshot', 'save', join(members.dir, 'snapshot.db')),
    hashkv: commands(1, members.endpoints, 'endpoint', 'hashkv'),
    'watch-stream': watch(1, 1000, 300),
    'watch-5000': watch(500, 10, 200),
    'put-10kB': calls(10, 50, 5000, `put ${keys} --val-size=10000`),
    'put-200kB': calls(10, 10, 300, `put ${keys} --val-size=200000`),
    // A member frees memory after 20 to 25 s without work.
    rest: () => sleep(count(30_000)),
  };
}

/**
 * Starts to count CPU time. The returned function gives that of all members, of the busiest one and, for tsetcd, of the
 * busiest main thread, in ms.
 */
function countCpu(members) {
  const [allBefore, mainBefore] = [members.memberCpu(), members.mainThreadCpu()];
  const usedMs = (after, before) => after.map((seconds, i) => 1000 * (seconds - before[i]));
  return () => {
    const [all, main] = [usedMs(members.memberCpu(), allBefore), usedMs(members.mainThreadCpu(), mainBefore)];
    return {
      cpuMs: all.reduce((sum, ms) => sum + ms),
      busiestMemberMs: Math.max(...all),
      ...(main.length > 0 ? { mainThreadMs: Math.max(...main) } : {}),
    };
  };
}

/** @param count  scales an operation count down for quick runs */
export const secure = (count) => ({
  members: 3,
  tls: true,
  users: ['root', 'app'],
  setup: enableAuth,
  async run(members, { loads: wanted }) {
    const loads = loadsFor(members, count);
    const names = Object.keys(loads);
    const unknown = wanted?.find((name) => !names.includes(name));
    if (unknown !== undefined) throw new Error(`unknown load "${unknown}"; choose from ${names.join(',')}`);
    const metrics = { failedLoads: 0 };
    let isUsed = false;
    for (const name of wanted ?? names) {
      try {
        if (loadsOnNewMembers.includes(name) && isUsed) await replaceMembers(members);
        isUsed = true;
        const readCpu = countCpu(members);
        const measured = {
          ...(await loads[name]()),
          ...readCpu(),
          MB: members.memory().rssAnonMB,
        };
        for (const [metric, value] of Object.entries(measured)) metrics[`${name} ${metric}`] = value;
      } catch (error) {
        console.error(`secure ${members.members[0].program ?? members.kind} ${name}: ${error.message}`);
        metrics.failedLoads++;
        process.exitCode = 1;
      }
    }
    return metrics;
  },
});
