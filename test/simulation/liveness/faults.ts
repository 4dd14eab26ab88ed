/** The permanent faults that the availability simulations inject. */
import type { SeededRandom } from '../../support/seeded-random.ts';
import type { Cluster } from '../cluster.ts';
import type { Machine } from '../machine.ts';

const foreverMs = 1e9;
const pick = <T>(random: SeededRandom, list: readonly T[]): T => list[random.u32() % list.length] as T;
const peersOf = (machine: Machine): Machine[] => machine.cluster.machines.filter((m) => m !== machine);

function slowLinks(machine: Machine, random: SeededRandom): void {
  // Limit the bandwidth to between 2 and 10 Mbit/s.
  const limits = { bytesPerMs: pick(random, [250, 500, 1250]), extraDelayMs: pick(random, [10, 40, 150]) };
  for (const peer of peersOf(machine)) {
    machine.cluster.network.throttle(machine.number, peer.number, limits);
    machine.cluster.network.throttle(peer.number, machine.number, limits);
  }
}

function cutLinks(machine: Machine, peers: readonly Machine[], direction: 'in' | 'out' | 'both'): void {
  for (const peer of peers) {
    if (direction !== 'in') machine.cluster.network.cut(machine.number, peer.number, true);
    if (direction !== 'out') machine.cluster.network.cut(peer.number, machine.number, true);
  }
}

const memberFaults = {
  'slow disk': (m, random) => (m.disk.faults.latencyMinMs = pick(random, [400, 800, 1100, 2000, 4000, 9000])),
  'hung disk': (m) => (m.disk.faults.latencyMinMs = foreverMs),
  'frozen process': (m) => (m.pausedUntil = foreverMs),
  'receives nothing': (m) => cutLinks(m, peersOf(m), 'in'),
  'sends nothing': (m) => cutLinks(m, peersOf(m), 'out'),
  isolated: (m) => cutLinks(m, peersOf(m), 'both'),
  'partial partition': (m, random) => {
    const peers = peersOf(m);
    const cut = Array.from({ length: peers.length / 2 }, () => pick(random, peers));
    cutLinks(m, cut, 'both');
  },
  'slow links': slowLinks,
} satisfies Record<string, (machine: Machine, random: SeededRandom) => unknown>;

export type MemberFault = keyof typeof memberFaults;

/** Injects one fault into each member of a random minority. The leader is picked first for half of the seeds. */
export function breakMinority(cluster: Cluster, random: SeededRandom): Map<Machine, MemberFault> {
  const faults = new Map<Machine, MemberFault>();
  let kinds = Object.keys(memberFaults) as MemberFault[];
  let machine = random.float() < 0.5 ? (cluster.leader() as Machine) : pick(random, cluster.machines);
  while (faults.size < (cluster.machines.length - 1) / 2) {
    const kind = pick(random, kinds);
    memberFaults[kind](machine, random);
    faults.set(machine, kind);
    // Never combine a partial partition with a disk fault. Availability is not guaranteed if the leader's only quorum
    // includes a faulty disk (docs/reference/guarantees.md).
    if (kind === 'partial partition') kinds = kinds.filter((k) => !k.endsWith('disk'));
    if (kind.endsWith('disk')) kinds = kinds.filter((k) => k !== 'partial partition');
    machine = pick(random, peersOf(machine));
  }
  return faults;
}

/** Slows all disks, all links, or both. Returns a description. */
export function slowEverything(cluster: Cluster, random: SeededRandom): string {
  const what = pick(random, ['disks', 'disks', 'links', 'disks and links']);
  const syncMs = pick(random, [400, 600, 800, 1100, 1500]);
  for (const machine of cluster.machines) {
    if (what !== 'disks') slowLinks(machine, random);
    if (what === 'links') continue;
    // Vary the latency and its onset, since real shared storage does not slow down equally on all machines.
    const latency = { latencyMinMs: syncMs * (0.8 + 0.4 * random.float()), latencyMeanMs: syncMs / 10 };
    cluster.world.after(random.float() * 300, () => Object.assign(machine.disk.faults, latency));
  }
  return what === 'links' ? 'slow links' : `slow ${what}, ${syncMs} ms per sync`;
}
