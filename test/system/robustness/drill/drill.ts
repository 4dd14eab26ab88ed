/**
 * A drill is a randomized test: it starts a cluster, may inject a failure, and then runs operator commands. After each
 * command, it checks that no acknowledged write is lost, no serving member has stopped, and fault tolerance has not
 * dropped, unless the command warned about it.
 */
import { installSocketGuard } from '../../../support/socket-guard.ts';
import { random } from '../../../support/random.ts';
import { recordDial } from './dials.ts';
import { Load } from './load.ts';
import { operatorActions } from './operator.ts';
import { etcdProgram } from './etcd.ts';
import { type Program, type Machine, DrillCluster } from './drill-cluster.ts';
import type { RandomInt, Outcome } from './run-command.ts';

export interface Result {
  readonly seed: number;
  readonly steps: readonly string[];
  /** A description of the violation, or undefined if the drill passed. */
  readonly fault: string | undefined;
  /** Set if `fault` cannot be caused by a timeout, so the seed need not be rerun with a slower clock. */
  readonly isCertain?: boolean;
  /**
   * The failures (with their steps) of earlier attempts at this seed. They might have been timeouts, so the seed was
   * rerun with a slower clock.
   */
  readonly doubtful?: readonly string[];
  /** Set if the drill hung. Its worker process cannot be reused. */
  readonly isStuck?: boolean;
}

const commandsMax = 2;
/** The ports used by earlier test clusters in this process. Late attempts to reconnect to them are tolerated. */
const former = new Set<number>();

/** Only one seed in this many uses real etcd members, because they are slow. */
const etcdEvery = 32;

export const hasEtcd = (seed: number): boolean =>
  etcdProgram !== undefined && (seed % etcdEvery === 0 || process.env['TSETCD_DRILL_ETCD'] !== undefined);

/**
 * Picks the server implementations with a separate generator, so that a seed's other choices do not depend on whether
 * etcd is installed.
 */
function programsOf(seed: number): readonly Program[] {
  if (!hasEtcd(seed)) return ['tsetcd'];
  const next = random(~seed);
  return ([['etcd', 'tsetcd'], ['tsetcd', 'tsetcd', 'etcd'], ['etcd', 'etcd', 'tsetcd'], ['etcd']] as const)[
    Math.floor(next() * 4)
  ] as readonly Program[];
}

/**
 * Runs the randomized test for one seed. Each step is appended to `steps` as it begins, so that the caller can report
 * where a test hangs.
 */
export async function drill(seed: number, only: readonly string[] | undefined, steps: string[]): Promise<Result> {
  const next = random(seed);
  const randomInt: RandomInt = (n) => Math.floor(next() * n);
  const start = performance.now();
  const note = (text: string): void =>
    void steps.push(`${((performance.now() - start) / 1000).toFixed(1).padStart(5)} s  ${text}`);
  const members = [1, 1, 2, 3, 3, 3, 3, 4, 5][randomInt(9)] ?? 3;
  const hidden = randomInt(4) === 0;
  const users = randomInt(3) === 0;
  const tls = (['none', 'none', 'none', 'good', 'peers end soon'] as const)[randomInt(5)] ?? 'none';
  const programs = programsOf(seed);
  const options = { members, hidden, users, tls, programs };
  note(
    `${members} members${users ? ', with users' : ''}${tls === 'none' ? '' : `, with certificates${tls === 'good' ? '' : ', of which those between members end tomorrow'}`}${hidden ? ', which tell clients addresses that lead nowhere' : ''}${programs.includes('etcd') ? `; they run ${programs.join(', ')} in turn` : ''}`,
  );
  const ports: number[] = [];
  // Block connections to ports outside this drill, so that no command can reach an unrelated server.
  const sockets = installSocketGuard(ports, recordDial);
  const cluster = await DrillCluster.open(options, ports).catch((error: unknown) => {
    sockets.restore();
    throw error;
  });
  const load = new Load(cluster);
  try {
    await cluster.settled();
    await accident(cluster, randomInt, note);
    // Wait for more writes, so that a partitioned member is missing some.
    await load.waitForWrites(3);
    const wanted = Object.entries(operatorActions).filter(([name]) => only === undefined || only.includes(name));
    for (let n = 1 + randomInt(commandsMax); n > 0; n--) {
      const [, action] = wanted[randomInt(wanted.length)] ?? [];
      if (action === undefined) throw new Error('nothing to do');
      const before = { ...cluster.health, up: cluster.up };
      const outcome = await action({
        cluster,
        randomInt,
        note,
        acknowledged: load.acknowledged,
        waitForWrites: (n) => load.waitForWrites(n),
      });
      await cluster.refresh();
      const stranger = sockets.refused.find((address) => !former.has(Number(address.split(':').at(-1))));
      if (stranger !== undefined)
        return { seed, steps, fault: `a command asks ${stranger}, which is none of this cluster`, isCertain: true };
      const fault = outcome.fault ?? (await changed(cluster, before, outcome)) ?? (await lost(cluster, load));
      if (fault !== undefined) return { seed, steps, fault };
    }
    return { seed, steps, fault: undefined };
  } finally {
    note('over');
    await load.stop();
    note('load stopped');
    await cluster.close();
    note('closed');
    sockets.restore();
    for (const port of ports) former.add(port);
  }
}

async function accident(cluster: DrillCluster, randomInt: RandomInt, note: (text: string) => void): Promise<void> {
  const drawn = (['none', 'stop', 'stop', 'cut', 'cut', 'data', 'all'] as const)[randomInt(7)];
  // The test network cannot identify an etcd member's TLS connections, so stop a member instead of partitioning it.
  const isHidden = cluster.options.tls !== 'none' && cluster.options.programs.includes('etcd');
  const kind = drawn === 'cut' && isHidden ? 'stop' : drawn;
  const machine = cluster.machines[randomInt(cluster.machines.length)];
  if (machine === undefined || kind === 'none' || cluster.machines.length === 1) return;
  if (kind === 'cut') {
    note(`${machine.name} is cut off from the others, and serves clients`);
    cluster.cut(machine);
  } else if (kind === 'all') {
    note('all members are stopped');
    await Promise.all(cluster.machines.map((s) => cluster.stop(s)));
  } else {
    note(`${machine.name} is stopped${kind === 'data' ? ', and its data is lost' : ''}`);
    await cluster.stop(machine);
    if (kind === 'data') cluster.loseData(machine);
  }
  await cluster.settled();
}

interface Before {
  readonly up: readonly Machine[];
  readonly spare: number;
}

async function changed(
  cluster: DrillCluster,
  before: Before,
  { mayStop = [], mayReduceTolerance = false }: Outcome,
): Promise<string | undefined> {
  const ended = before.up.find((s) => s.fatal !== undefined && !mayStop.includes(s));
  if (ended !== undefined) return `${ended.name} served, and has ended: ${ended.fatal?.message}`;
  if (mayReduceTolerance || cluster.health.spare >= before.spare) return undefined;
  await cluster.settled(before.spare);
  const { spare, fit, voters } = cluster.health;
  if (spare >= before.spare) return undefined;
  return `${before.spare < 0 ? 'no' : before.spare} members could fail before, and now ${spare < 0 ? 'the cluster takes no writes' : spare}: ${fit.length} of ${voters} voters take part`;
}

/** Reports any acknowledged write that is missing. Failed reads are retried while the cluster has a leader. */
async function lost(cluster: DrillCluster, load: Load): Promise<string | undefined> {
  for (let tries = 0; cluster.leader !== undefined && cluster.health.spare >= 0; tries++)
    try {
      return await missing(cluster, load, cluster.leader);
    } catch (error) {
      if (tries > 3) return `the cluster has a leader and answers no read: ${(error as Error).message}`;
      await cluster.settled();
    }
  return undefined;
}

async function missing(cluster: DrillCluster, load: Load, leader: Machine): Promise<string | undefined> {
  const wanted = [...load.acknowledged];
  const client = cluster.client([leader]);
  try {
    const { kvs } = await client.get('w/', { prefix: true, keysOnly: true });
    const there = new Set(kvs.map((kv) => Buffer.from(kv.key).toString()));
    const gone = wanted.filter((key) => !there.has(key));
    return gone.length === 0
      ? undefined
      : `${gone.length} of ${wanted.length} acknowledged writes are lost: ${gone.slice(0, 3).join(', ')}, …`;
  } finally {
    await client.close();
  }
}
