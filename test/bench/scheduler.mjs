// `npm run bench -- scheduler`: measures how much large writes delay a "light client" that sends only small requests,
// and how much the server's write scheduler slows the large writes. The three members' peer connections pass through
// relays on 127.0.0.1.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { sleep } from '../support/wait.mjs';
import { Link } from './outages/link.mjs';
import { frame, openSession, rawCall } from './raw-grpc.mjs';

/** The same as etcdctl's default command timeout. */
const smallDeadlineMs = 5000;
const largeDeadlineMs = 60_000;
const times = (count, make) => Array.from({ length: count }, (_, i) => make(i));
const putOf = (bytes) => frame({ 1: `key/${bytes}`, 2: 'v'.repeat(bytes) });
const smallPut = putOf(1);
const countOk = (results) => results.filter(({ ok }) => ok).length;
const percentile = (results, share) =>
  results.map(({ ms }) => ms).sort((a, b) => a - b)[Math.floor(results.length * share)];

/** Runs a cluster whose peer links can be slowed, and records the outcomes of the small requests sent to it. */
class Scenario {
  links = [];
  #shape = {};
  #cleanups = [];
  #smallCalls = [];
  #timers = [];

  async start(cluster, flags) {
    for (const member of cluster.members) {
      await member.takePorts();
      const port = Number(new URL(member.peer).port);
      const relay = createServer({ noDelay: true }, (caller) => this.#relay(caller, port));
      await once(relay.listen(0, '127.0.0.1'), 'listening');
      this.#cleanups.push(() => relay.close());
      Object.assign(member, { flags, listenPeer: member.peer, peer: `http://127.0.0.1:${relay.address().port}` });
    }
    await cluster.start();
    this.leader = await cluster.findLeader();
    this.followers = cluster.members.filter((member) => member !== this.leader);
    // Warm up the leader. Otherwise the slowest measured calls would simply be the first ones.
    const [session] = await this.connect(this.leader, 1);
    for (let i = 0; i < 200; i++) await rawCall(session, 'KV/Put', smallPut);
  }

  #relay(caller, port) {
    const ends = [caller, connect({ host: '127.0.0.1', port, noDelay: true })];
    for (const [from, to] of [ends, ends.toReversed()]) {
      const link = Object.assign(new Link({ isExact: false }), this.#shape);
      this.links.push(link);
      void link.relay(
        from,
        to.on('error', () => {}),
      );
    }
  }

  /** Sets the round-trip time, and the bandwidth of each direction of each peer connection. */
  shape({ roundTripMs = 0, mbitPerSecond = Infinity }) {
    this.#shape = { delayMs: roundTripMs / 2, mbitPerSecond };
    for (const link of this.links) Object.assign(link, this.#shape);
  }

  async connect(member, count) {
    const sessions = times(count, () => openSession(member.url));
    this.#cleanups.push(() => sessions.forEach((session) => session.destroy()));
    await Promise.all(sessions.map((session) => rawCall(session, 'KV/Put', smallPut)));
    return sessions;
  }

  /** Sends a small request, and records its outcome for the benchmark's results. */
  callSmall(session, method = 'KV/Put', body = smallPut) {
    const call = rawCall(session, method, body, smallDeadlineMs);
    this.#smallCalls.push(call);
    return call;
  }

  every(ms, action) {
    this.#timers.push(setInterval(action, ms));
  }

  async measure(load) {
    const { raftTerm } = await this.leader.status();
    let leaderPeakMB = 0;
    this.every(50, () => {
      const [, kB = 0] = /RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${this.leader.pid}/status`, 'utf8')) ?? [];
      leaderPeakMB = Math.max(leaderPeakMB, kB / 1024);
    });
    const metrics = await load(this);
    this.#timers.forEach(clearInterval);
    const small = await Promise.all(this.#smallCalls);
    const newTerms = (await this.leader.status()).raftTerm - raftTerm;
    if (small.length === 0) return { newTerms, leaderPeakMB, ...metrics };
    const light = {
      failed: small.length - countOk(small),
      p50Ms: percentile(small, 0.5),
      p99Ms: percentile(small, 0.99),
    };
    return { newTerms, ...light, leaderPeakMB, ...metrics };
  }

  close() {
    this.#timers.forEach(clearInterval);
    for (const cleanup of this.#cleanups) cleanup();
  }
}

/**
 * Sends 40 concurrent puts of 500 kB while the peer links are limited to 10 Mbit/s. If `connections` is 1, 40 small
 * puts are also sent on that connection.
 */
const burst = (connections, via) => async (scenario) => {
  const member = via === 'follower' ? scenario.followers[0] : scenario.leader;
  const [light, ...sessions] = await scenario.connect(member, 1 + connections);
  scenario.shape({ mbitPerSecond: 10 });
  scenario.every(500, () => scenario.callSmall(light));
  const body = putOf(500_000);
  const large = times(40, (i) => {
    const put = rawCall(sessions[i % connections], 'KV/Put', body, largeDeadlineMs);
    if (connections === 1) void sleep(25 * i).then(() => rawCall(sessions[0], 'KV/Put', smallPut));
    return put;
  });
  const [results] = await Promise.all([Promise.all(large), sleep(17_000)]);
  return { largeServed: countOk(results) };
};

/** 50 callers put 1 MB values back to back for six seconds. */
const bulk =
  ({ connections, roundTripMs, hasLightClient }) =>
  async (scenario) => {
    const [light, ...sessions] = await scenario.connect(scenario.leader, 1 + connections);
    scenario.shape({ roundTripMs });
    if (hasLightClient) scenario.every(25, () => scenario.callSmall(light));
    const [body, results, startMs] = [putOf(1e6), [], performance.now()];
    const runCaller = async (i) => {
      while (performance.now() < startMs + 6000)
        results.push(await rawCall(sessions[i % connections], 'KV/Put', body, largeDeadlineMs));
    };
    await Promise.all(times(50, runCaller));
    return { mbPerSecond: (1000 * countOk(results)) / (performance.now() - startMs) };
  };

/**
 * Resets the peer connections while a follower forwards five large puts. Another client then writes through that
 * follower.
 */
async function lostWrites(scenario) {
  const [light, heavy] = await scenario.connect(scenario.followers[0], 2);
  for (const link of scenario.links) link.cut();
  times(5, () => rawCall(heavy, 'KV/Put', putOf(1e6), largeDeadlineMs));
  await sleep(400);
  for (const link of scenario.links) link.reset();
  await sleep(1000);
  for (let i = 0; i < 10; i++) await scenario.callSmall(light);
}

/**
 * Simulates a proxy: one connection to a distant follower carries both 90 kB puts (1.8 MB/s) and the measured small
 * puts.
 */
async function mixedConnection(scenario) {
  const [mixed, other] = await scenario.connect(scenario.followers[0], 2);
  scenario.shape({ roundTripMs: 250 });
  const body = putOf(90_000);
  scenario.every(1000, () => rawCall(other, 'KV/Put', smallPut));
  scenario.every(50, () => rawCall(mixed, 'KV/Put', body));
  scenario.every(100, () => scenario.callSmall(mixed));
  await sleep(8000);
}

/** The leader loses its quorum, and 60 clients retry puts of 1 MB with a deadline of a second. */
async function noQuorum(scenario) {
  const sessions = await scenario.connect(scenario.leader, 60);
  await Promise.all(scenario.followers.map((member) => member.stop('SIGKILL')));
  await sleep(3000);
  const body = putOf(1e6);
  for (let i = 0; i < 8; i++)
    await Promise.all([sleep(1000), ...sessions.map((s) => rawCall(s, 'KV/Put', body, 1000))]);
}

/** 50 concurrent transactions put a key. Their failure branch, which never runs, counts 70,000 keys. */
async function unusedBranch(scenario) {
  const [session] = await scenario.connect(scenario.leader, 1);
  const hundredPuts = (n) => frame({ 2: times(100, (i) => ({ 2: { 1: `many/${n}/${i}`, 2: 'v' } })) });
  for (let n = 0; n < 700; n += 20) await Promise.all(times(20, (i) => rawCall(session, 'KV/Txn', hundredPuts(n + i))));
  scenario.shape({ roundTripMs: 100 });
  const txn = frame({ 2: { 2: { 1: 'key', 2: 'v' } }, 3: { 1: { 1: 'many/', 2: 'many0', 9: 1 } } });
  await Promise.all(times(50, () => scenario.callSmall(session, 'KV/Txn', txn)));
}

function workload(load, { flags = [], nodeFlags } = {}) {
  async function run(cluster) {
    const scenario = new Scenario();
    try {
      await scenario.start(cluster, flags);
      return await scenario.measure(load);
    } finally {
      scenario.close();
    }
  }
  return { members: 3, bare: true, nodeFlags, run };
}

const patient = { flags: ['--election-timeout=3000'] };
const memoryLimit = { nodeFlags: ['--import=data:text/javascript,process.constrainedMemory=()=>256*2**20'] };
const bulkLoads = [60, 150].flatMap((roundTripMs) => [
  [`bulk-${roundTripMs}ms-1`, workload(bulk({ connections: 1, roundTripMs }))],
  [`bulk-${roundTripMs}ms-40`, workload(bulk({ connections: 40, roundTripMs }))],
  [`bulk-${roundTripMs}ms-light`, workload(bulk({ connections: 40, roundTripMs, hasLightClient: true }))],
]);

export const scheduler = Object.fromEntries(
  [
    ['burst-40', workload(burst(40, 'leader'))],
    ['burst-1', workload(burst(1, 'leader'))],
    ['burst-follower', workload(burst(40, 'follower'))],
    ['light-1', workload(bulk({ connections: 1, hasLightClient: true }))],
    ['light-50', workload(bulk({ connections: 50, hasLightClient: true }))],
    ['lost-writes', workload(lostWrites, patient)],
    ['mixed-connection', workload(mixedConnection, patient)],
    ['no-quorum', workload(noQuorum, memoryLimit)],
    ['unused-branch', workload(unusedBranch, patient)],
    ...bulkLoads,
  ].map(([name, row]) => [`scheduler-${name}`, row]),
);
