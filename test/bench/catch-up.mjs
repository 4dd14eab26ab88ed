// `npm run bench -- catch-up`: measures how fast one of three members catches up while the leader handles 2,000 puts/s.
// `s` is the time from process start until the member lags by less than half a second of puts. `put` is the p99 put
// latency during that time, in ms.
import { createConnection } from 'node:net';
import { join } from 'node:path';
import { buildSync } from 'esbuild';
import { sleep } from '../support/wait.mjs';
import { library, quantile, tool } from './loads.mjs';
import { top } from './members.mjs';

const putsPerSecond = 2000;
const keysPut = 10_000;
const connections = 8;
/** How long the load runs before the measurement. A cluster also refuses to add members in its first five seconds. */
const settleMs = 10_000;
const lookMs = 20;
const catchUpMsMax = 180_000;

async function leaderOf({ members }) {
  const states = await Promise.all(members.map((m) => m.status()));
  return members[states.findIndex(({ header, leader }) => header.member_id === leader)];
}

const puts = (member, total) =>
  tool('benchmark', [
    ...['put', `--endpoints=${member.endpoint}`, `--total=${total}`, '--conns=20', '--clients=200'],
    ...['--key-size=16', '--val-size=256', '--key-space-size=50000'],
  ]);

let connectHttp2;

/** Loads the CLI's HTTP/2 transport. With grpc-js, generating the puts would use a whole CPU core. */
async function loadConnections() {
  const entryPoints = [join(top, 'src/wire/client/http2-channel.ts')];
  const [{ text }] = buildSync({
    entryPoints,
    bundle: true,
    write: false,
    platform: 'node',
    format: 'esm',
  }).outputFiles;
  ({ connectHttp2 } = await import(`data:text/javascript,${encodeURIComponent(text)}`));
}

const clientOf = ({ endpoint }) =>
  library().connect({
    endpoints: [endpoint],
    requestTimeoutMs: catchUpMsMax,
    reachTimeoutMs: catchUpMsMax,
    connectTimeoutMs: catchUpMsMax,
    connect: connectHttp2,
  });

/** Sends puts at a fixed rate, without waiting for the responses to earlier puts. */
class SteadyPuts {
  #done = [];
  #open = new Set();
  #failure;
  #clients;
  #timer;

  constructor(leader) {
    this.#clients = Array.from({ length: connections }, () => clientOf(leader));
    const begun = performance.now();
    const value = 'v'.repeat(256);
    let sent = 0;
    this.#timer = setInterval(() => {
      for (const due = ((performance.now() - begun) / 1000) * putsPerSecond; sent < due; sent++) {
        const at = performance.now();
        const put = this.#clients[sent % connections]
          .put(`load/${sent % keysPut}`, value)
          .then(
            () => this.#done.push({ at, ms: performance.now() - at }),
            (error) => (this.#failure ??= error),
          )
          .then(() => this.#open.delete(put));
        this.#open.add(put);
      }
    }, 2);
  }

  async stop() {
    clearInterval(this.#timer);
    await Promise.all(this.#open);
    await Promise.all(this.#clients.map((client) => client.close()));
  }

  /** Returns the p99 latency of the puts that started at `from` or later. @throws if any put has failed */
  p99Since(from) {
    if (this.#failure !== undefined) throw this.#failure;
    const times = this.#done.filter(({ at }) => at >= from).map(({ ms }) => ms);
    return quantile(times, 0.99);
  }
}

const listens = ({ endpoint }) =>
  new Promise((resolve) => {
    const [host, port] = endpoint.split(':');
    const socket = createConnection({ host, port }, () => resolve(!!socket.destroy())).on('error', () =>
      resolve(false),
    );
  });

async function untilCaughtUp(member, leader) {
  const end = performance.now() + catchUpMsMax;
  const look = async () => {
    if (!member.alive || performance.now() > end) throw new Error(`${member.name} did not catch up`);
    await sleep(lookMs);
  };
  // Wait for the port first: a client whose connection is refused backs off, which would distort the measurement.
  while (!(await listens(member))) await look();
  const clients = [clientOf(member), clientOf(leader)];
  try {
    for (; ; await look()) {
      const own = await clients[0].status();
      if (own.raftAppliedIndex > (await clients[1].status()).raftAppliedIndex - putsPerSecond / 2) return;
    }
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
}

/**
 * Measures catch-up while the leader handles puts. `prepare` runs first and is not timed. `begin` then starts or
 * resumes the lagging member, and returns that member.
 */
async function besidePuts(leader, begin, prepare) {
  const load = new SteadyPuts(leader);
  let begun, s;
  try {
    await sleep(settleMs);
    await prepare?.();
    begun = performance.now();
    await untilCaughtUp(await begin(), leader);
    s = (performance.now() - begun) / 1000;
  } finally {
    await load.stop();
  }
  return { s, put: load.p99Since(begun) };
}

/** Defines a three-member workload. `run` receives the leader and one follower (`away`). */
const ofThree = (run) => ({
  members: 3,
  async run(m, options) {
    await loadConnections();
    const leader = await leaderOf(m);
    return run({ m, leader, away: m.members.find((other) => other !== leader), ...options });
  },
});

/** Returns the catch-up workloads by name. `count` scales an operation count down for quick runs. */
export const catchUp = (count) => ({
  'catch-up-behind': ofThree(async ({ m, leader, away }) => {
    await away.stop('SIGKILL');
    await puts(leader, count(50_000));
    return besidePuts(leader, () => m.spawnOne(away));
  }),
  // Like catch-up-behind, but the follower is paused instead of restarted, so its code is already JIT-compiled.
  'catch-up-paused': ofThree(async ({ leader, away }) => {
    await puts(leader, count(50_000));
    away.child.kill('SIGSTOP');
    await puts(leader, count(50_000));
    return besidePuts(leader, () => {
      away.child.kill('SIGCONT');
      return away;
    });
  }),
  // Measures start-up alone under the same load: the follower restarts at once, so it has no backlog.
  'catch-up-start-alone': ofThree(({ m, leader, away }) =>
    besidePuts(
      leader,
      () => m.spawnOne(away),
      () => away.stop('SIGTERM'),
    ),
  ),
  'catch-up-empty': ofThree(async ({ m, leader, keys }) => {
    await tool('load', ['-endpoints', leader.endpoint, 'fill', '-keys', String(keys)]);
    // Write more entries, so that the raft log extends beyond the last snapshot taken while the store was filled.
    await puts(leader, count(20_000));
    return besidePuts(leader, async () => (await m.addLearner()).learner);
  }),
});
