/**
 * One drill: a random cluster, an accident or none, then an operator who types commands. After each command no acknowledged write is lost, no member
 * that served has stopped, and the cluster can lose as many members as before, unless the command said so.
 */
import { onlyOwnSockets } from '../../../support/own-sockets.ts';
import { random } from '../../../support/random.ts';
import { noteDial } from './dials.ts';
import { Load } from './load.ts';
import { deeds } from './operator.ts';
import { etcdProgram } from './etcd.ts';
import { type Program, type Seat, Stage } from './stage.ts';
import type { Dice, Outcome } from './typing.ts';

export interface Result {
  readonly seed: number;
  readonly steps: readonly string[];
  /** What should not have happened. */
  readonly fault: string | undefined;
  /** No lack of time explains it. */
  readonly isCertain?: boolean;
  /** What was found when time ran faster, with its steps, and did not show again. */
  readonly doubtful?: readonly string[];
  /** It has not ended, and its process cannot be used any more. */
  readonly isStuck?: boolean;
}

const commandsMax = 2;
/** Of earlier drills: a connection that was just being retried when its cluster ended is nobody's fault. */
const former = new Set<number>();

/** One cluster in so many has a real etcd among its members, which takes its time. */
const etcdEvery = 32;

export const hasEtcd = (seed: number): boolean =>
  etcdProgram !== undefined && (seed % etcdEvery === 0 || process.env['TSETCD_DRILL_ETCD'] !== undefined);

/** Drawn apart from everything else, so that a seed means the same cluster where there is no etcd. */
function programsOf(seed: number): readonly Program[] {
  if (!hasEtcd(seed)) return ['tsetcd'];
  const next = random(~seed);
  return ([['etcd', 'tsetcd'], ['tsetcd', 'tsetcd', 'etcd'], ['etcd', 'etcd', 'tsetcd'], ['etcd']] as const)[
    Math.floor(next() * 4)
  ] as readonly Program[];
}

/** @param steps  gets each step when it begins, for the report of a drill that hangs */
export async function drill(seed: number, only: readonly string[] | undefined, steps: string[]): Promise<Result> {
  const next = random(seed);
  const dice: Dice = (n) => Math.floor(next() * n);
  const start = performance.now();
  const note = (text: string): void =>
    void steps.push(`${((performance.now() - start) / 1000).toFixed(1).padStart(5)} s  ${text}`);
  const members = [1, 1, 2, 3, 3, 3, 3, 4, 5][dice(9)] ?? 3;
  const hidden = dice(4) === 0;
  const users = dice(3) === 0;
  const tls = (['none', 'none', 'none', 'good', 'peers end soon'] as const)[dice(5)] ?? 'none';
  const programs = programsOf(seed);
  const options = { members, hidden, users, tls, programs };
  note(
    `${members} members${users ? ', with users' : ''}${tls === 'none' ? '' : `, with certificates${tls === 'good' ? '' : ', of which those between members end tomorrow'}`}${hidden ? ', which tell clients addresses that lead nowhere' : ''}${programs.includes('etcd') ? `; they run ${programs.join(', ')} in turn` : ''}`,
  );
  const ports: number[] = [];
  // Whatever a command takes for an endpoint, it reaches nobody else's server.
  const sockets = onlyOwnSockets(ports, noteDial);
  const stage = await Stage.open(options, ports).catch((error: unknown) => {
    sockets.restore();
    throw error;
  });
  const load = new Load(stage);
  try {
    await stage.settled();
    await accident(stage, dice, note);
    // Those that a member which is cut off does not have, too.
    await load.further(3);
    const wanted = Object.entries(deeds).filter(([name]) => only === undefined || only.includes(name));
    for (let n = 1 + dice(commandsMax); n > 0; n--) {
      const [, deed] = wanted[dice(wanted.length)] ?? [];
      if (deed === undefined) throw new Error('nothing to do');
      const before = { ...stage.health, up: stage.up };
      const outcome = await deed({
        stage,
        dice,
        note,
        acknowledged: load.acknowledged,
        further: (n) => load.further(n),
      });
      await stage.look();
      const stranger = sockets.refused.find((address) => !former.has(Number(address.split(':').at(-1))));
      if (stranger !== undefined)
        return { seed, steps, fault: `a command asks ${stranger}, which is none of this cluster`, isCertain: true };
      const fault = outcome.fault ?? (await changed(stage, before, outcome)) ?? (await lost(stage, load));
      if (fault !== undefined) return { seed, steps, fault };
    }
    return { seed, steps, fault: undefined };
  } finally {
    note('over');
    await load.stop();
    note('load stopped');
    await stage.close();
    note('closed');
    sockets.restore();
    for (const port of ports) former.add(port);
  }
}

async function accident(stage: Stage, dice: Dice, note: (text: string) => void): Promise<void> {
  const drawn = (['none', 'stop', 'stop', 'cut', 'cut', 'data', 'all'] as const)[dice(7)];
  // The network between members cannot tell who an etcd is that talks TLS.
  const isHidden = stage.options.tls !== 'none' && stage.options.programs.includes('etcd');
  const kind = drawn === 'cut' && isHidden ? 'stop' : drawn;
  const seat = stage.seats[dice(stage.seats.length)];
  if (seat === undefined || kind === 'none' || stage.seats.length === 1) return;
  if (kind === 'cut') {
    note(`${seat.name} is cut off from the others, and serves clients`);
    stage.cut(seat);
  } else if (kind === 'all') {
    note('all members are stopped');
    await Promise.all(stage.seats.map((s) => stage.stop(s)));
  } else {
    note(`${seat.name} is stopped${kind === 'data' ? ', and its data is lost' : ''}`);
    await stage.stop(seat);
    if (kind === 'data') stage.loseData(seat);
  }
  await stage.settled();
}

interface Before {
  readonly up: readonly Seat[];
  readonly spare: number;
}

async function changed(
  stage: Stage,
  before: Before,
  { mayEnd = [], mayCost = false }: Outcome,
): Promise<string | undefined> {
  const ended = before.up.find((s) => s.fatal !== undefined && !mayEnd.includes(s));
  if (ended !== undefined) return `${ended.name} served, and has ended: ${ended.fatal?.message}`;
  if (mayCost || stage.health.spare >= before.spare) return undefined;
  await stage.settled(before.spare);
  const { spare, fit, voters } = stage.health;
  if (spare >= before.spare) return undefined;
  return `${before.spare < 0 ? 'no' : before.spare} members could fail before, and now ${spare < 0 ? 'the cluster takes no writes' : spare}: ${fit.length} of ${voters} voters take part`;
}

/** Asks as long as there is a leader. */
async function lost(stage: Stage, load: Load): Promise<string | undefined> {
  for (let tries = 0; stage.leader !== undefined && stage.health.spare >= 0; tries++)
    try {
      return await missing(stage, load, stage.leader);
    } catch (error) {
      if (tries > 3) return `the cluster has a leader and answers no read: ${(error as Error).message}`;
      await stage.settled();
    }
  return undefined;
}

async function missing(stage: Stage, load: Load, leader: Seat): Promise<string | undefined> {
  const wanted = [...load.acknowledged];
  const client = stage.client([leader]);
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
