/** Operator actions, including common mistakes, and the checks on each command's result. */
import { readFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { sleep } from '../../../support/wait.mjs';
import { doctor } from './doctor.ts';
import { replaceMember } from './replace.ts';
import type { Machine } from './drill-cluster.ts';
import {
  type OperatorAction,
  randomCommandOptions,
  type CommandOptions,
  pick,
  type DrillContext,
  shuffled,
  runCommand,
  runAndInterrupt,
} from './run-command.ts';

/** Returns the concatenated contents of the WAL files in a data directory. */
function logOf(dir: string): string {
  const wal = join(dir, 'member/wal');
  return readdirSync(wal)
    .sort()
    .map((file) => readFileSync(join(wal, file), 'latin1'))
    .join('');
}

/**
 * Runs `cluster rescue`. Returns the machine whose data the command chose (`kept`), or a description of what it did
 * wrong (`fault`).
 */
async function rescued(
  context: DrillContext,
  dirs: readonly Machine[],
  options: CommandOptions,
): Promise<{ kept?: Machine; fault?: string }> {
  const words = ['cluster', 'rescue', ...dirs.map((s) => s.dir), '--yes'];
  const isInterrupted = context.randomInt(3) === 0;
  if (isInterrupted) await runAndInterrupt(context, words, options).done;
  const logs = new Map(dirs.map((s) => [s, logOf(s.dir)]));
  const { code, stdout } = await runCommand(context, words, options);
  if (code !== 0) return {};
  await context.cluster.refresh();
  if (context.cluster.health.spare >= 0) return { fault: 'a rescue goes on while the cluster serves' };
  const kept = dirs.find((s) => stdout.includes(`${s.dir} is ready`));
  if (kept === undefined) return { fault: 'a rescue has ended well and names no directory to go on with' };
  const copy = /its previous state is saved in (\S+)\. /.exec(stdout)?.[1] ?? '';
  if (!isInterrupted && logOf(copy) !== logs.get(kept))
    return { fault: `a rescue says that ${copy} shows ${kept.name} as it was, and it does not` };
  context.note(`${kept.name} is started again with its flags`);
  await context.cluster.start(kept, [`--initial-cluster=${kept.name}=${kept.peerUrl}`]);
  await context.cluster.settled();
  return { kept };
}

/** Follows the quorum loss runbook on the machine of a stopped member. */
const rescue: OperatorAction = async (context) => {
  const { cluster, randomInt, waitForWrites } = context;
  const down = cluster.machines.filter((s) => s.server === undefined && s.id !== 0n && s.hasData);
  if (down.length === 0) return {};
  const all = cluster.up.length === 0;
  const dirs = all ? down : [pick(randomInt, down)];
  // Half of the time, use the stopped member's endpoint, as a command run on its machine would by default.
  const at = randomInt(2) === 0 ? cluster.up : dirs;
  const { kept, fault } = await rescued(context, dirs, { at, anonymous: randomInt(2) === 0 });
  if (fault !== undefined) return { fault };
  if (kept === undefined) return { fault: all ? 'a cluster that is down whole cannot be rescued' : undefined };
  if (!all || randomInt(2) === 0) return {};
  context.note('the same accident happens again');
  await waitForWrites(1);
  await cluster.stop(kept);
  const again = await rescued(context, [kept], { at: [kept] });
  return { fault: again.fault ?? (again.kept === undefined ? 'a cluster cannot be rescued a second time' : undefined) };
};

const backup: OperatorAction = async (context) => {
  const { cluster, randomInt, acknowledged } = context;
  const at = shuffled(randomInt, cluster.up);
  const written = [...acknowledged];
  const to = join(cluster.dir, `backups-${randomInt(1_000_000)}`);
  const words = ['backup', 'run', `--to=${to}`];
  const isInterrupted = randomInt(3) === 0;
  if (isInterrupted) await runAndInterrupt(context, words, { at }).done;
  const { code, stderr } = await runCommand(context, words, { at });
  if (code !== 0) return {};
  const verified = isInterrupted ? await runCommand(context, ['backup', 'verify', `--from=${to}`]) : undefined;
  if (verified !== undefined && verified.code !== 0)
    return { fault: `a backup was interrupted, and what lies there now is not sound: ${verified.stderr}` };
  if (cluster.leader === undefined) return {};
  const { stdout } = await runCommand(context, ['backup', 'list', `--from=${to}`, '-w', 'json']);
  const revisions = (JSON.parse(stdout) as { backups: { revision: number }[] }).backups.map((b) => b.revision);
  const newest = Math.max(0, ...revisions);
  const last = written.at(-1);
  if (last === undefined || !at.some((s) => cluster.health.fit.includes(s))) return {};
  const client = cluster.client([cluster.leader]);
  const { kvs } = await client
    .get(last)
    .catch(() => ({ kvs: [] }))
    .finally(() => client.close());
  const revision = kvs[0]?.modRevision ?? 0;
  return newest >= revision
    ? {}
    : { fault: `a backup ends with revision ${newest}, and ${revision} was acknowledged before it began: ${stderr}` };
};

/**
 * Checks that `member add` asks for confirmation and states its effect on fault tolerance, if the CLI's settings mark
 * the cluster as protected.
 */
const protectedAdd: OperatorAction = async (context) => {
  const { cluster, randomInt } = context;
  if (cluster.leader === undefined) return {};
  const url = (await cluster.addMachine()).peerUrl;
  const answer = randomInt(2) === 0 ? 'y' : undefined;
  const count = (): number => (cluster.leader ?? cluster.up[0])?.server?.member.cluster.members().length ?? 0;
  const before = count();
  const words = ['member', 'add', 'new', `--peer-urls=${url}`];
  const { code, stderr } = await runCommand(context, words, {
    isProtected: true,
    ...(answer === undefined ? {} : { answer }),
  });
  const isAsked = answer !== undefined && /\[y\/N\]/.test(stderr);
  // Without a quorum, the command may fail before it prompts.
  if (!isAsked)
    return {
      fault: code === 0 || count() !== before ? 'a protected cluster takes a member without a question' : undefined,
    };
  return { mayReduceTolerance: /may fail/.test(stderr) };
};

/** Starts a new member with `server --join`, and soon stops it again. */
const joinForAMoment: OperatorAction = async (context) => {
  const { cluster, randomInt } = context;
  const { leader } = cluster;
  if (leader === undefined || cluster.health.fit.length < cluster.health.voters) return {};
  const machine = await cluster.addMachine();
  const ms = randomInt(3000);
  context.note(`server --join ${leader.name} as ${machine.name}, ended ${ms} ms after it serves`);
  try {
    await cluster.join(machine, leader);
  } catch (error) {
    context.note(`  it does not start: ${(error as Error).message}`);
    return {};
  }
  await sleep(ms);
  await cluster.stop(machine);
  return { mayReduceTolerance: cluster.health.spare >= 0 };
};

/** Runs a mistyped, repeated or invalid command, which must not harm the cluster whatever its result. */
const slip: OperatorAction = async (context) => {
  const { cluster, randomInt } = context;
  const id = (machine: Machine | undefined): string => (machine?.id ?? 0xabcn).toString(16);
  const lines: readonly (readonly string[])[] = [
    ['member', 'remove', 'abc'],
    ['member', 'promote', id(pick(randomInt, cluster.machines))],
    ['member', 'update', 'abc', `--peer-urls=${pick(randomInt, cluster.machines).peerUrl}`],
    // Reuse an existing member's peer URL, so that the command is rejected.
    ['member', 'add', 'twin', `--peer-urls=${pick(randomInt, cluster.up).peerUrl}`],
    ['move-leader', id(pick(randomInt, cluster.machines))],
    ['defrag'],
    ['auth', 'enable'],
    ['snapshot', 'save', join(cluster.dir, `snapshot-${randomInt(1_000_000)}`)],
    ['downgrade', 'enable', '3.2'],
    [
      'cluster',
      'replace',
      'nobody',
      '--name=x',
      `--peer-urls=${pick(randomInt, cluster.machines).peerUrl}`,
      '--for=0s',
      '--yes',
    ],
  ];
  await runCommand(context, pick(randomInt, lines), randomCommandOptions(context));
  return {};
};

/** Wraps an action so that it is skipped when all members are down. */
const whileUp =
  (action: OperatorAction): OperatorAction =>
  (context) =>
    context.cluster.up.length === 0 ? Promise.resolve({}) : action(context);

export const operatorActions: Readonly<Record<string, OperatorAction>> = {
  rescue,
  doctor: whileUp(doctor),
  replaceMember: whileUp(replaceMember),
  backup: whileUp(backup),
  protectedAdd: whileUp(protectedAdd),
  joinForAMoment: whileUp(joinForAMoment),
  slip: whileUp(slip),
};
