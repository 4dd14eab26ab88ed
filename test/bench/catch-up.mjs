// Members that catch up while the leader of three takes 2,000 puts a second: `npm run bench -- catch-up`. `s` is the time from the start of the
// process until it has caught up; `put` and `get` are the p99 of other calls meanwhile, in ms.
import { beside, library, tool } from './loads.mjs';
import { sleep } from './members.mjs';

const putsPerSecond = 2000;
/** The puts end by themselves after this time. */
const secondsMax = 180;
/** Time for the puts before the measurement. Members also take no new one in their first five seconds. */
const settleMs = 5000;
const probeMs = 10;

async function leaderOf({ members }) {
  const states = await Promise.all(members.map((m) => m.status()));
  return members[states.findIndex(({ header, leader }) => header.member_id === leader)];
}

const puts = (member, total, flags, signal) =>
  tool(
    'benchmark',
    ['put', `--endpoints=${member.endpoint}`, `--total=${total}`, '--key-size=16', '--val-size=256', '--key-space-size=50000', ...flags],
    signal,
  );

/** `prepare` runs under the same load, but is not measured. */
async function besidePuts(leader, work, prepare) {
  const end = new AbortController();
  const client = library().connect({ endpoints: [leader.endpoint] });
  const load = puts(leader, putsPerSecond * secondsMax, ['--conns=8', '--clients=200', `--rate=${putsPerSecond}`], end.signal);
  try {
    await client.get('probe');
    await Promise.race([load, sleep(settleMs)]);
    await prepare?.();
    return await beside(client, probeMs, async () => void (await work()));
  } finally {
    end.abort();
    await client.close();
  }
}

/** Workloads by name, as in workloads.mjs. */
export const catchUp = (count) => ({
  // Until the member is healthy, which takes a linearizable read.
  'catch-up-behind': {
    members: 3,
    async run(m) {
      const leader = await leaderOf(m);
      const away = m.members.find((other) => other !== leader);
      await away.stop('SIGKILL');
      await puts(leader, count(50_000), ['--conns=20', '--clients=200']);
      return besidePuts(leader, () => m.startOne(away));
    },
  },
  // The same without a start: the process was paused, and has compiled its code before.
  'catch-up-paused': {
    members: 3,
    async run(m) {
      const leader = await leaderOf(m);
      const away = m.members.find((other) => other !== leader);
      const load = () => puts(leader, count(50_000), ['--conns=20', '--clients=200']);
      await load();
      away.child.kill('SIGSTOP');
      await load();
      return besidePuts(leader, () => {
        away.child.kill('SIGCONT');
        return away.untilHealthy();
      });
    },
  },
  // What the start alone takes under that load: the member has missed nothing when its process begins.
  'catch-up-start-alone': {
    members: 3,
    async run(m) {
      const leader = await leaderOf(m);
      const away = m.members.find((other) => other !== leader);
      return besidePuts(
        leader,
        () => m.startOne(away),
        () => away.stop('SIGTERM'),
      );
    },
  },
  'catch-up-empty': {
    members: 3,
    async run(m, { keys }) {
      const leader = await leaderOf(m);
      await tool('load', ['-endpoints', leader.endpoint, 'fill', '-keys', String(keys)]);
      // Past the last raft snapshot that the fill has made.
      await puts(leader, count(20_000), ['--conns=20', '--clients=200']);
      return besidePuts(leader, () => m.join());
    },
  },
});
