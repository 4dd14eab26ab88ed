/**
 * Generates a simulation's plan from a seed: its settings (`Knobs`) and its fault schedule. A plan is plain data, so
 * that a failing one can be minimized.
 */
import type { SeededRandom } from '../support/seeded-random.ts';
import { SeededRandom as Seeded } from '../support/seeded-random.ts';
import type { LinkFaults } from './network.ts';
import type { DiskFaults } from './sim-disk.ts';
import type { StorageSizes } from '../../src/server/server-types.ts';

export interface Knobs {
  members: number;
  tickMs: number;
  electionTicks: number;
  /** How long the workload and the faults last. */
  durationMs: number;
  clients: number;
  keys: number;
  valueBytesMax: number;
  /** A client's mean delay between two requests. */
  thinkMs: number;
  /** The probability that a request is a read. */
  reads: number;
  /** The number of watch clients. */
  watchers: number;
  leaseClients: number;
  compactions: boolean;
  network: LinkFaults;
  disk: Partial<DiskFaults>;
  drift: number;
  lookMs: number;
  flags: string[];
  sizes: StorageSizes;
  /**
   * Whether a machine stays up after a failed sync, keeping unsynced data in its page cache. Otherwise it loses power.
   */
  staysUp?: boolean;
  /** Whether a leader sends a snapshot by copying its store files, instead of sending each key version. */
  storeFiles?: boolean;
  /** Enables the fencing checks. It also disables the invariant checker, since members' histories may then differ. */
  fencing?: boolean;
}

export const faultKinds = [
  'power',
  'kill',
  'blackout',
  'pause',
  'partition',
  'clog',
  'reset',
  'fullDisk',
  'failedSync',
  'slowDisk',
  'diskCrash',
  'wallJump',
  'stop',
  'crashPoints',
  'members',
  'lostIndex',
  'laterFormat',
  'sickFiles',
  'takeOver',
  'downToOne',
  'emptied',
  'olderCopy',
  'refusesSnapshots',
  'readError',
] as const;
/** The relative frequency of each fault kind; 1 by default. */
const weights: Partial<Record<FaultKind, number>> = {
  partition: 4,
  pause: 2,
  power: 2,
  blackout: 2,
  members: 3,
  crashPoints: 2,
  diskCrash: 2,
};
export type FaultKind = (typeof faultKinds)[number];

/**
 * For each fault kind, the fraction of seeds that include it. Each kind has its own random generator, so adding a kind
 * does not change the other faults of a seed.
 */
export type FaultProbabilities = Partial<Record<FaultKind, number>>;
const rareKinds: FaultProbabilities = {
  lostIndex: 0.1,
  takeOver: 0.1,
  laterFormat: 0.05,
  sickFiles: 0.1,
  downToOne: 0.05,
  emptied: 0.05,
  olderCopy: 0.05,
  refusesSnapshots: 0.1,
  readError: 0.15,
};
/** The fraction of seeds that run long enough to purge old files, with minimal retention. */
const longShare = 0.03;
const longMs = 100_000;
/** The fraction of seeds in which machines do not lose power after a failed sync. */
const staysUpShare = 0.75;
/** The fraction of seeds in which a leader sends snapshots by copying its store files. */
const storeFilesShare = 0.8;
/** The fraction of seeds in which lagging members catch up from the leader's WAL, if it still has the entries. */
const prefersLogShare = 0.5;
/** The fraction of seeds in which the key index is split into several trees, as in a very large store. */
const indexRunsShare = 0.25;
/** The fraction of seeds in which a compaction reads only the writes since the previous one, as in a large store. */
const unhashedShare = 0.4;

export interface Fault {
  readonly at: number;
  readonly kind: FaultKind;
  /** The index of the affected machine, or −1 for the leader. */
  readonly target: number;
  /** The duration of the fault, or the machine's downtime. */
  readonly ms: number;
  /** Random bits that select the variant of the fault. */
  readonly dice: number;
}

export interface Plan {
  readonly seed: number;
  readonly knobs: Knobs;
  readonly faults: readonly Fault[];
}

/** The fault kinds from which every seed picks a subset. */
const commonKinds = faultKinds.slice(0, faultKinds.indexOf('members') + 1);

const pick = <T>(random: SeededRandom, list: readonly T[]): T => list[random.u32() % list.length] as T;

/** @param also  overrides the probabilities of some fault kinds, to test those kinds more often */
export function generatePlan(seed: number, also: FaultProbabilities = {}): Plan {
  const random = new Seeded(Math.imul(seed + 1, 0x2545f491) ^ 0x1b873593);
  const chance = (p: number): boolean => random.float() < p;
  const tickMs = pick(random, [20, 50, 100]);
  const durationMs = pick(random, [2_000, 4_000, 8_000]);
  const snapshotCount = pick(random, [10, 10, 30, 100]);
  const catchup = pick(random, [5, 5, 20, 5000]);
  const knobs: Knobs = {
    members: pick(random, [1, 3, 3, 3, 3, 3, 3, 3, 5, 5]),
    tickMs,
    electionTicks: 10,
    durationMs,
    clients: 2 + (random.u32() % 5),
    keys: pick(random, [1, 3, 6, 12, 30]),
    valueBytesMax: pick(random, [16, 16, 200, 3000]),
    thinkMs: pick(random, [20, 50, 100]),
    reads: pick(random, [0.2, 0.4, 0.6]),
    watchers: random.u32() % 4,
    leaseClients: random.u32() % 3,
    compactions: chance(0.7),
    network: {
      delayMinMs: pick(random, [0, 0.2, 1, 5]),
      delayMeanMs: pick(random, [0.2, 1, 5, 20]),
      loss: chance(0.5) ? 0 : random.float() * 0.2,
      duplicate: chance(0.5) ? 0 : random.float() * 0.3,
      inOrder: chance(0.5),
    },
    disk: chance(0.2) ? {} : { latencyMinMs: random.float() * 2, latencyMeanMs: pick(random, [0.5, 3, 20]) },
    drift: chance(0.5) ? 0 : 0.01,
    lookMs: chance(0.7) ? 0 : pick(random, [0.1, 0.5, 2]),
    flags: [
      `--heartbeat-interval=${tickMs}`,
      `--election-timeout=${tickMs * 10}`,
      `--snapshot-count=${snapshotCount}`,
      `--snapshot-catchup-entries=${catchup}`,
      `--pre-vote=${chance(0.8)}`,
      `--backend-batch-interval=${pick(random, ['10ms', '100ms', '1s'])}`,
      `--backend-batch-limit=${pick(random, [1, 20, 10_000])}`,
      `--compaction-batch-limit=${pick(random, [1, 10, 1000])}`,
      `--compaction-sleep-interval=${pick(random, ['1ms', '10ms', '100ms'])}`,
      `--watch-progress-notify-interval=${pick(random, ['100ms', '500ms', '10m'])}`,
      '--corrupt-check-time=3s',
      '--compact-hash-check-time=2s',
      `--feature-gates=CompactHashCheck=true,InitialCorruptCheck=${chance(0.5)}`,
      // Usually off, since the strict check allows a change only after all members were connected for five seconds.
      `--strict-reconfig-check=${chance(0.2)}`,
    ],
    sizes: {
      walSegmentBytes: pick(random, [4, 16, 128]) * 1024,
      store: {
        segmentBytes: pick(random, [4, 16, 64]) * 1024,
        cacheBytes: 4 << 20,
        checkpointBytes: pick(random, [2, 8, 32]) * 1024,
      },
      logCutEntries: pick(random, [1, 5, 20]),
      raftMessageBytes: pick(random, [1, 300, 1 << 20]),
    },
  };
  const faults = drawFaults(random, knobs);
  const plan: Plan = { seed, knobs, faults: withRareFaults(seed, knobs, faults, { ...rareKinds, ...also }) };
  const length = new Seeded(Math.imul(seed + 1, 0x9e3779b1) ^ 0x7f4a7c15);
  const isLong = length.float() < longShare;
  knobs.staysUp = length.float() < staysUpShare;
  knobs.storeFiles = length.float() < storeFilesShare;
  if (length.float() < prefersLogShare) knobs.sizes = { ...knobs.sizes, prefersLog: true };
  if (length.float() < indexRunsShare) {
    const { sizes } = knobs;
    knobs.sizes = { ...sizes, store: { ...sizes.store, indexRunBytes: pick(length, [200, 1000, 5000]) } };
  }
  if (length.float() < unhashedShare) knobs.sizes = { ...knobs.sizes, hashedKeysMax: -1 };
  return isLong ? extendPlan(plan) : plan;
}

function withRareFaults(
  seed: number,
  knobs: Knobs,
  faults: readonly Fault[],
  shares: FaultProbabilities,
): readonly Fault[] {
  const scaleMs = knobs.tickMs * knobs.electionTicks * 3;
  const more: Fault[] = [];
  for (const [kind, share] of Object.entries(shares) as [FaultKind, number][]) {
    const random = new Seeded(Math.imul(seed + 1, 0x85ebca6b) ^ Math.imul(faultKinds.indexOf(kind) + 1, 0xc2b2ae35));
    if (random.float() >= share) continue;
    for (let left = 1 + (random.u32() % 3); left > 0; left--) {
      more.push({
        at: Math.round(200 + random.float() * (knobs.durationMs - 200)),
        kind,
        target: random.float() < 0.4 ? -1 : random.u32() % 16,
        ms: Math.round(20 + random.float() * scaleMs),
        dice: random.u32(),
      });
    }
  }
  return [...faults, ...more].sort((a, b) => a.at - b.at);
}

/**
 * Lengthens a simulation so that old files are purged several times. It also lowers the request rate, and uses small
 * WAL segments, so that there are files to purge.
 */
export function extendPlan(plan: Plan): Plan {
  const { knobs, seed } = plan;
  const stretch = longMs / knobs.durationMs;
  const flags = knobs.flags.filter((f) => !/^--(snapshot-count|max-wals|max-snapshots)=/.test(f));
  return {
    seed,
    knobs: {
      ...knobs,
      durationMs: longMs,
      clients: 2,
      thinkMs: 700,
      watchers: Math.min(1, knobs.watchers),
      leaseClients: 0,
      flags: [
        ...flags,
        '--snapshot-count=10',
        `--max-wals=${1 + (seed % 2)}`,
        `--max-snapshots=${1 + ((seed >> 1) % 2)}`,
      ],
      sizes: { ...knobs.sizes, walSegmentBytes: 4096 },
    },
    faults: plan.faults.map((f) => ({ ...f, at: Math.round(f.at * stretch) })),
  };
}

/** Picks a subset of the fault kinds, then schedules random faults of those kinds. */
function drawFaults(random: SeededRandom, knobs: Knobs): Fault[] {
  const none = random.float() < 0.05;
  const chosen = commonKinds.filter(() => random.float() < 0.45 && !none);
  const kinds = chosen.flatMap((kind) => new Array<FaultKind>(weights[kind] ?? 1).fill(kind));
  const faults: Fault[] = [];
  if (kinds.length === 0) return faults;
  const meanGapMs = pick(random, [300, 700, 1500]);
  // Depending on the seed, faults are shorter or longer than an election timeout.
  const scaleMs = knobs.tickMs * knobs.electionTicks * pick(random, [0.5, 2, 6]);
  for (
    let at = 200 + random.float() * meanGapMs;
    at < knobs.durationMs;
    at -= Math.log(1 - random.float()) * meanGapMs
  ) {
    faults.push({
      at: Math.round(at),
      kind: pick(random, kinds),
      target: random.float() < 0.4 ? -1 : random.u32() % 16,
      ms: Math.round(20 + random.float() * scaleMs),
      dice: random.u32(),
    });
  }
  return faults;
}
