// Defines the faults that `npm run bench -- outages` injects. Member 0 is the leader when a fault begins.
// Select faults by name or prefix: `npm run bench -- outages-hung outages-regions`.
import { sleep } from '../../support/wait.mjs';
import { outageRoundsMin } from '../results/tables.mjs';
import { runIsolated } from './faulty-cluster.mjs';
import { writeLargeValues } from './loads.mjs';

const hangMs = 600_000;
const everyone = [0, 1, 2];

function spreadOverRegions(cluster, mbitPerSecond) {
  cluster.shape(0, 1, 30, mbitPerSecond);
  cluster.shape(1, 2, 120, mbitPerSecond);
  cluster.shape(0, 2, 150, mbitPerSecond);
}

/** Writes 20 MB at once. Over a slow link the calls time out, but the entries are still replicated. */
function writeBurst({ members: [leader] }) {
  const value = Buffer.alloc(500_000).toString('base64');
  const put = (_, i) => leader.ask('kv/put', { key: btoa(`burst/${i}`), value });
  return Promise.allSettled(Array.from({ length: 40 }, put));
}

/**
 * Resets all peer connections while a follower forwards large writes, so that these writes are lost. The leader does
 * not change.
 */
async function resetUnderLargeWrites({ links, members }) {
  links[1][0].cut();
  const writes = writeLargeValues(members[1].endpoint);
  await sleep(400);
  for (const link of links.flat()) link.reset();
  await writes;
}

/**
 * The faults by name. `inject` causes the fault, and may return extra metrics. The fault ends once `inject` has
 * returned and `seconds` (default: 20) have passed.
 */
export const faults = {
  'slow-leader-disk': { inject: (c) => c.delaySyncs([0], 400) },
  // This sync delay is just below the threshold that triggers a leadership transfer.
  'slower-leader-disk': { inject: (c) => c.delaySyncs([0], 700) },
  'hung-leader-disk': { inject: (c) => c.delaySyncs([0], hangMs) },
  'hung-follower-disk': { inject: (c) => c.delaySyncs([2], hangMs) },
  'all-disks-slow': { inject: (c) => c.delaySyncs(everyone, 1100) },
  'all-disks-hung': { inject: (c) => c.delaySyncs(everyone, hangMs), seconds: 15 },
  'partial-partition': { inject: ({ links }) => [links[0][2], links[2][0]].forEach((link) => link.cut()) },
  'leader-receives-nothing': { inject: ({ links }) => [links[1][0], links[2][0]].forEach((link) => link.cut()) },
  'black-holed-connections': { inject: ({ links }) => links.flat().forEach((link) => link.blackHole()) },
  'reset-under-large-writes': { inject: (c) => resetUnderLargeWrites(c).then(() => resetUnderLargeWrites(c)) },
  'frozen-leader': { inject: ({ members }) => void members[0].child.kill('SIGSTOP') },
  regions: { inject: (c) => spreadOverRegions(c) },
  'burst-over-slow-links': {
    seconds: 40,
    async inject(c) {
      spreadOverRegions(c, 10);
      await writeBurst(c);
    },
  },
  'catch-up-over-slow-link': {
    async inject(c) {
      await c.members[2].stop('SIGTERM');
      await writeBurst(c);
      for (const i of [0, 1]) c.shape(i, 2, 80, 10);
      const startMs = performance.now();
      await c.startMember(2);
      return { catchUpSeconds: (performance.now() - startMs) / 1000 };
    },
  },
  'rolling-restart': {
    async inject(c) {
      for (const i of everyone) {
        await c.members[i].stop('SIGTERM');
        await c.startMember(i);
        await sleep(2000);
      }
    },
  },
};

export const outages = Object.fromEntries(
  Object.keys(faults).map((name) => [
    `outages-${name}`,
    {
      bare: true,
      rounds: outageRoundsMin,
      mostlyWaits: true,
      run: ({ kind, dir, members }) =>
        runIsolated(new URL('measure.mjs', import.meta.url), [name, kind, dir], members[0].program),
    },
  ]),
);
