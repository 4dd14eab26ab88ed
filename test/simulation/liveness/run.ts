/**
 * Checks availability while faults last, with the default timeouts. The oracle checks safety as in every other run.
 *
 * - `minority`: a majority stays healthy. Clients are served again within 5 s, and lose no lease.
 * - `all-slow`: every disk or link is slow. The term stays the same, and no lease is lost.
 */
import { KV, Watch } from '../../../src/api/gen/methods.ts';
import { Code } from '../../../src/api/status.ts';
import { type Answer, bytes, Caller } from '../clients.ts';
import { Cluster } from '../cluster.ts';
import { type Knobs, generatePlan } from '../knobs.ts';
import type { Machine } from '../machine.ts';
import { World } from '../world.ts';
import { FailoverClient, leaseTtlMs } from './failover-client.ts';
import { breakMinority, slowEverything } from './faults.ts';

export type LivenessMode = 'minority' | 'all-slow';
type Trace = ((line: string) => void) | undefined;

const servedWithinMs = 5000;
const requestTimeoutMs = 7000;
/** How long the faults last. It is long enough for a lease to expire, even if it was renewed just before them. */
const faultMs = 15_000;

export function healthyKnobs(members: number): Knobs {
  return {
    ...generatePlan(1).knobs,
    members,
    tickMs: 100,
    network: { delayMinMs: 0.2, delayMeanMs: 1, loss: 0, duplicate: 0, inOrder: true },
    disk: { latencyMinMs: 1, latencyMeanMs: 2 },
    drift: 0.01,
    lookMs: 0,
    flags: [],
    sizes: { walSegmentBytes: 1 << 20, store: { segmentBytes: 1 << 20, cacheBytes: 4 << 20 } },
  };
}

/** Runs one availability simulation. Returns a description of its failure, or undefined if it passed. */
export async function runLiveness(mode: LivenessMode, seed: number, trace?: Trace): Promise<string | undefined> {
  const world = new World(seed);
  if (trace !== undefined) world.trace = (line) => trace(`${(world.now / 1000).toFixed(3)} ${line}`);
  const cluster = new Cluster(world, healthyKnobs(seed % 2 === 0 ? 5 : 3), undefined);
  cluster.begin();
  try {
    cluster.bootstrap(cluster.knobs.members);
    await world.runTo(60_000, () => cluster.machines.every((m) => m.process?.channel !== undefined));
    const faults = await (mode === 'minority' ? checkMinority(cluster) : checkAllSlow(cluster));
    return world.failure === undefined ? undefined : `${world.failure}; ${faults}`;
  } finally {
    cluster.end();
  }
}

/** Starts two clients that fail over between all members (`roaming`), and one lease client per member (`pinned`). */
async function startClients({ machines, world }: Cluster, timeoutMs: number) {
  const roaming = [0, 1].map((number) => new FailoverClient({ number, members: machines, timeoutMs, leases: 1 }));
  const pinned = machines.map((m) => new FailoverClient({ number: 2 + m.number, members: [m], timeoutMs, leases: 40 }));
  for (const client of roaming) client.useKeys();
  for (const client of [...roaming, ...pinned]) client.keepLeases();
  await world.runTo(world.now + 500 + (world.random('fault time').float() * leaseTtlMs) / 3);
  return { roaming, pinned };
}

function checkGaps(world: World, clients: readonly FailoverClient[], gapMsMax: number): void {
  for (const [service, gapMs] of clients.flatMap((client) => client.gapsMs()))
    if (gapMs > (service.startsWith('lease') ? leaseTtlMs : gapMsMax))
      world.fail(`${service} was not served for ${Math.round(gapMs)} ms`);
}

async function checkMinority(cluster: Cluster): Promise<string> {
  const { world, machines } = cluster;
  const { roaming, pinned } = await startClients(cluster, 2000);
  const leader = cluster.leader();
  const faults = breakMinority(cluster, world.random('faults'));
  world.trace?.('the faults begin');
  for (const [machine, fault] of faults) if (fault === 'hung disk') expectRefusals(machine);
  await world.runTo(world.now + faultMs);
  // In a partial partition, skip the clients pinned to one member, since a healthy member may not reach the leader.
  const isPartial = [...faults.values()].includes('partial partition');
  const atHealthy = pinned.filter((_, i) => !isPartial && !faults.has(machines[i] as Machine));
  checkGaps(world, [...roaming, ...atHealthy], servedWithinMs);
  return [...faults].map(([m, fault]) => `${m.name}${m === leader ? ' (leader)' : ''}: ${fault}`).join(', ');
}

/** Checks that a member with a hung disk does not let calls hang, even if the client has set no deadline. */
function expectRefusals(machine: Machine): void {
  const { world } = machine.cluster;
  const caller = new Caller(machine.cluster, 10 + machine.number);
  caller.metadata = { hasleader: 'true' };
  const waiting = new Set(['put', 'read', 'watch']);
  const done = (call: string) => (answer: Answer<unknown>) => {
    if ('ok' in answer || answer.error?.code === Code.Unavailable) waiting.delete(call);
  };
  const key = bytes('k00');
  const onEnd = (): void => void waiting.delete('watch');
  caller.stream(machine, Watch.watch, () => {}, onEnd).send({ createRequest: { key } });
  caller.call(machine, KV.put, { key, value: bytes(machine.name) }, done('put'), faultMs);
  world.after(500, () => caller.call(machine, KV.range, { key }, done('read'), faultMs));
  world.after(requestTimeoutMs + 1000, () => {
    if (waiting.size > 0) world.fail(`${machine.name} has not ended these calls: ${[...waiting].join(', ')}`);
  });
}

async function checkAllSlow(cluster: Cluster): Promise<string> {
  const { world, machines } = cluster;
  const { roaming, pinned } = await startClients(cluster, requestTimeoutMs);
  const highestTerm = (): number => Math.max(...machines.map((m) => m.process?.server?.raft.term ?? 0));
  const term = highestTerm();
  const faults = slowEverything(cluster, world.random('faults'));
  await world.runTo(world.now + faultMs);
  if (highestTerm() !== term) world.fail(`the term rose from ${term} to ${highestTerm()}`);
  checkGaps(world, [...roaming, ...pinned], requestTimeoutMs);
  return faults;
}

/** Prints each failing seed. Returns the exit status. */
export async function runLivenessSeeds(
  mode: LivenessMode,
  { from, seeds, trace }: { from: number; seeds: number; trace: Trace },
): Promise<number> {
  let failed = 0;
  for (let seed = from; seed < from + seeds; seed++) {
    const failure = await runLiveness(mode, seed, trace);
    if (failure === undefined) continue;
    failed++;
    console.log(`seed ${seed}: ${failure}`);
  }
  console.log(`${seeds} seeds, ${failed} failed`);
  return Math.min(1, failed);
}
