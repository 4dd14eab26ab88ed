/** One trial: an aged cluster, one fault in one file of one member, something that an operator does, and a comparison. */
import { Cluster as ClusterRpc, Maintenance } from '../../../src/api/gen/methods.ts';
import { silentLog } from '../../../src/base/log.ts';
import { OfflineToolError } from '../../../src/server/offline/errors.ts';
import { migrateFromEtcd, migrateToEtcd } from '../../../src/server/offline/migrate-data-dir.ts';
import { SkippedCorruptionReporter } from '../../../src/server/offline/salvage.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import type { Machine } from '../machine.ts';
import { serves } from '../scenario.ts';
import type { DiskImage } from '../sim-disk.ts';
import { choosePlace, type FaultKind, faultKinds, injectFault } from './faults.ts';
import { type Findings, History } from './history.ts';
import { Rig } from './rig.ts';

/** The time that a member with peers gets for its repair, ms. */
const repairMs = 15_000;

export interface AgedCluster {
  readonly history: History;
  /** The disks after a kill, and after a graceful shutdown. */
  readonly killed: readonly DiskImage[];
  readonly stopped: readonly DiskImage[];
}

/** Leaves rewritten and finished segments, dead rows, an index checkpoint, and writes after it. */
export async function ageCluster(seed: number, size: number): Promise<AgedCluster> {
  const [rig, history, random] = [new Rig(seed, size), new History(), new SeededRandom(seed)];
  const { machines } = rig;
  const first = machines[0] as Machine;
  const restart = async (): Promise<void> => {
    for (const machine of machines) await rig.stop(machine);
    await rig.start(...machines);
  };
  await rig.start(...machines);
  await history.enableAuth(rig, first);
  await history.write(rig, first, random, 120);
  await history.compact(rig, first, 60);
  for (const machine of machines) await rig.call(machine, Maintenance.defragment, {});
  await history.write(rig, first, random, 100);
  await history.compact(rig, first, 110);
  await restart();
  await history.write(rig, first, random, 70);
  await rig.pass(1000);
  const images = (): DiskImage[] => machines.map(({ disk }) => (disk.settle(), disk.image()));
  for (const machine of machines) machine.die('process');
  const killed = images();
  await rig.start(...machines);
  for (const machine of machines) await rig.stop(machine);
  return { history, killed, stopped: images() };
}

export interface TrialResult {
  readonly label: string;
  /** What breaks a rule. Empty if the trial has passed. */
  readonly violations: readonly string[];
  readonly outcome: 'whole' | 'reported' | 'refused';
  readonly log: readonly string[];
}

const states = ['killed', 'stopped', 'leader', 'follower'] as const;

export async function runTrial(aged: AgedCluster, seed: number): Promise<TrialResult> {
  const random = new SeededRandom(seed);
  const pick = <T>(list: readonly T[]): T => list[random.u32() % list.length] as T;
  const rig = new Rig(seed, aged.killed.length);
  const members = [...rig.machines];
  const [victim, peer = victim] = members as [Machine, Machine?];
  // A copy, since a compaction changes it.
  const history = Object.assign(new History(), aged.history);
  const [state, kind] = [pick(states), pick<FaultKind>([...faultKinds, 'flip', 'zero'])];
  const action = pick(Object.keys(actions) as (keyof typeof actions)[]);
  rig.hasAuth = true;
  for (const [i, { disk }] of members.entries()) disk.replaceWith(aged[state === 'killed' ? state : 'stopped'][i]);
  const isRunning = state === 'leader' || state === 'follower';
  if (isRunning) {
    await rig.start(...members);
    await rig.lead(state === 'leader' ? victim : peer);
  }
  const place = choosePlace(victim.disk, random);
  injectFault(victim.disk, kind, place, random.u32());
  if (!isRunning) await rig.start(...members);

  const found: Findings = { wrong: [], failed: [] };
  if (serves(victim))
    await actions[action]({ rig, history, victim, found }).catch((error: Error) => found.failed.push(error.message));
  // A supervisor starts the member again.
  if (!serves(victim)) await rig.start(victim);
  for (const machine of members.filter(serves)) await judge({ rig, history, victim: machine, found });
  const exit = rig.exits.get(victim);
  const violations = found.wrong;
  if (members.length > 1) {
    // Only the loss of a whole file or of its end, and a corrupt WAL, may need another member.
    const mayRefuse = kind === 'truncate' || kind === 'missing' || !place.path.endsWith('.seg');
    if (exit !== undefined && !mayRefuse) violations.push(`exits: ${exit.message}`);
    for (const other of members.slice(1)) if (!serves(other)) violations.push(`${other.name} has exited too`);
  } else if (exit !== undefined || found.failed.length > 0)
    violations.push(...(await followRunbook(rig, history, victim)));
  const outcome = exit !== undefined ? 'refused' : found.failed.length > 0 ? 'reported' : 'whole';
  const label = `seed ${seed}: ${state}, ${kind} at ${place.path}:${place.offset}, then ${action}`;
  return { label, violations, outcome, log: rig.log };
}

interface Trial {
  readonly rig: Rig;
  readonly history: History;
  readonly victim: Machine;
  readonly found: Findings;
}

async function judge({ rig, history, victim, found }: Trial): Promise<void> {
  let { wrong, failed } = await history.compare(rig, victim);
  found.wrong.push(...wrong);
  if (failed.length > 0 && rig.machines.filter(serves).length > 1) {
    await rig.pass(repairMs);
    if (!serves(victim)) await rig.start(victim);
    if (!serves(victim)) return;
    ({ wrong, failed } = await history.compare(rig, victim));
    found.wrong.push(...wrong, ...failed.map((error) => `${victim.name} is not repaired: ${error}`));
  }
  found.failed.push(...failed);
}

const actions = {
  nothing: (): Promise<void> => Promise.resolve(),
  async restart({ rig, victim }: Trial): Promise<void> {
    await rig.stop(victim);
    await rig.start(victim);
  },
  async defrag({ rig, history, victim }: Trial): Promise<void> {
    await history.compact(rig, victim, 20);
    await rig.call(victim, Maintenance.defragment, {});
    await rig.stop(victim);
    await rig.start(victim);
  },
  /** The victim sends its store to a new member. */
  async join(trial: Trial): Promise<void> {
    const { rig, victim, found } = trial;
    await rig.lead(victim);
    const joiner = await rig.addLearner(victim).catch((error: Error) => {
      // Only a single member that has lost rows may refuse.
      if (serves(victim) && !error.message.includes('damaged rows')) found.wrong.push(`join: ${error.message}`);
      throw error;
    });
    await rig.pass(1000);
    await rig.call(victim, ClusterRpc.memberPromote, { ID: joiner.memberId as bigint });
    await rig.pass(1000);
    await judge({ ...trial, victim: joiner });
  },
};

/** Follows docs/runbooks/damaged-data.md for a single member. Returns what breaks a rule. */
async function followRunbook(rig: Rig, history: History, machine: Machine): Promise<string[]> {
  await rig.stop(machine);
  const { disk } = machine;
  const losses: string[] = [];
  const tool = { disk, clock: rig.clock, log: silentLog, storageLog: silentLog, lockTimeoutMs: 1000 };
  const salvage = new SkippedCorruptionReporter((line) => losses.push(line));
  try {
    await rig.settle(() =>
      migrateToEtcd({ ...tool, salvage }, { dataDir: 'data', walDir: '', to: 'saved', toWalDir: '' }),
    );
    await rig.settle(() => migrateFromEtcd(tool, { dataDir: 'saved', walDir: '', to: 'new', toWalDir: '' }));
  } catch (error) {
    const said = error instanceof OfflineToolError ? `${error.message}; ${error.hint}` : String(error);
    return /only a backup|snapshot restore \S+ --skip-hash-check/.test(said) ? [] : [`the runbook fails: ${said}`];
  }
  disk.rename('data', 'damaged');
  disk.rename('new', 'data');
  await rig.start(machine);
  if (!serves(machine)) return [`no start after the runbook: ${rig.exits.get(machine)?.message}`];
  const { wrong, failed } = await history.compare(rig, machine);
  const isUnlisted = (what: string): boolean =>
    /password|permission|authentication/.test(what)
      ? !losses.some((line) => line.includes('auth'))
      : losses.length === 0;
  return [...wrong, ...failed].filter(isUnlisted).map((what) => `the runbook does not list a loss: ${what}`);
}
