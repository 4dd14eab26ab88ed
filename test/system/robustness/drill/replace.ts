/**
 * An operator action: replaces a member's machine or disk, possibly with mistakes, a single endpoint or an
 * interruption.
 */
import { startCli } from '../../../support/command-line.ts';
import { sleep } from '../../../support/wait.mjs';
import type { Machine } from './drill-cluster.ts';
import {
  type OperatorAction,
  environment,
  type CommandOptions,
  names,
  type Outcome,
  pick,
  type DrillContext,
  type RunningCommand,
  runAndInterrupt,
} from './run-command.ts';

interface Plan {
  readonly old: Machine;
  /** The machine for the new member. */
  readonly next: Machine;
  readonly words: readonly string[];
}

const planOf = (old: Machine, next: Machine, { name = next.name, url = next.peerUrl } = {}): Plan => ({
  old,
  next,
  words: ['cluster', 'replace', old.name, `--name=${name}`, `--peer-urls=${url}`, '--for=30s', '--yes'],
});

/**
 * Waits for the command to finish, and starts the new member when the command prints the instructions. Returns the
 * lowest number of running voters during that time.
 */
async function followed({ cluster, note }: DrillContext, line: RunningCommand, { next }: Plan): Promise<number> {
  let fewest = cluster.health.running.length;
  let ended = false;
  void line.done.finally(() => (ended = true));
  while (!ended) {
    fewest = Math.min(fewest, cluster.health.running.length);
    const initial = /--initial-cluster (\S+)/.exec(line.stdout)?.[1];
    if (initial !== undefined && next.server === undefined && next.fatal === undefined) {
      note(`${next.name} is started with what the command says`);
      try {
        await cluster.start(next, ['--initial-cluster-state=existing', `--initial-cluster=${initial}`]);
      } catch (error) {
        next.fatal = error as Error;
        note(`  it does not start: ${next.fatal.message}`);
      }
    }
    await sleep(50);
  }
  return fewest;
}

async function typed(
  context: DrillContext,
  plan: Plan,
  options: CommandOptions = {},
): Promise<{ code: number | null; fewest: number }> {
  context.note(`${plan.words.join(' ')}, asked: ${names(options.at ?? context.cluster.up)}`);
  const line = startCli(plan.words, { env: environment(context, options) });
  const fewest = await followed(context, line, plan);
  const { code, stdout, stderr } = await line.done;
  context.note(`  exit ${code}: ${`${stdout.trimEnd()}\n${stderr.trimEnd()}`.trim().replaceAll('\n', '\n    ')}`);
  await context.cluster.settled();
  return { code, fewest };
}

type Kind = 'none' | 'url' | 'name' | 'interrupted' | 'disk' | 'told of the old one only';

/**
 * Returns the replacement scenarios to choose from. 'told of the old one only' gives the command only the old member's
 * endpoint, and needs a healthy cluster. 'disk' replaces a failed disk, and needs a degraded cluster.
 */
function kindsFor({ cluster }: DrillContext): readonly Kind[] {
  const { fit, voters } = cluster.health;
  const fitting = fit.length === voters ? 'told of the old one only' : 'disk';
  return ['none', 'url', 'name', 'interrupted', fitting, fitting];
}

/** Returns the member IDs according to the leader, or undefined if there is no leader. */
const memberIds = ({ cluster }: DrillContext): string | undefined =>
  cluster.leader?.server?.member.cluster
    .members()
    .map((m) => m.id)
    .sort()
    .join();

export const replaceMember: OperatorAction = async (context) => {
  const { cluster, randomInt } = context;
  const members = cluster.machines.filter((s) => s.id !== 0n);
  if (members.length < 3) return {};
  const old = pick(randomInt, members);
  const kind = pick(randomInt, kindsFor(context));
  if (kind === 'interrupted') return interrupted(context);
  if (kind === 'disk') return newDisk(context);
  const next = await cluster.addMachine();
  // Some scenarios deliberately reuse another member's URL or name. Choose among current members, since reusing that of
  // a former member is valid.
  const others = members.filter((s) => s !== old && cluster.isMember(s));
  if (others.length === 0) return {};
  const other = pick(randomInt, others);
  const before = cluster.health;
  const ids = memberIds(context);
  const wasFit = before.fit.includes(old);
  const mistake = kind === 'url' ? { url: other.peerUrl } : kind === 'name' ? { name: other.name } : {};
  if (kind === 'url' || kind === 'name') context.note(`the ${kind} is that of ${other.name}`);
  const alone = kind === 'told of the old one only' && wasFit;
  // If the advertised URLs are unreachable, pass a single endpoint, so that the command can reach only that member.
  const isOnlyDoor = kind === 'none' && cluster.options.hidden && before.fit.includes(other);
  const asked = alone ? [old] : isOnlyDoor ? [other] : undefined;
  const { code, fewest } = await typed(context, planOf(old, next, mistake), asked === undefined ? {} : { at: asked });
  const isChanged = ids !== undefined && (memberIds(context) ?? ids) !== ids;
  if ((code === 0 || isChanged) && (kind === 'url' || kind === 'name'))
    return {
      mayStop: [old],
      fault: `replace takes the ${kind} of another member, and ${code === 0 ? 'ends well' : 'changes the members'}`,
    };
  if (wasFit && fewest < before.running.length)
    return { mayStop: [old], fault: `replace took out ${old.name}, which served, before its successor was there` };
  if (alone && code !== 0) return { mayStop: [old], fault: 'replace fails when the old member is its only endpoint' };
  return { mayStop: code === 0 ? [old] : [], mayReduceTolerance: false };
};

/**
 * Simulates a disk replacement: wipes a stopped member's data, and replaces it on the same machine, with the same name
 * and URLs.
 */
async function newDisk(context: DrillContext): Promise<Outcome> {
  const { cluster } = context;
  const down = cluster.machines.filter((s) => s.id !== 0n && s.server === undefined);
  const [old] = down;
  if (old === undefined || cluster.health.spare < 0 || !cluster.isMember(old)) return {};
  cluster.loseData(old);
  const { code } = await typed(context, planOf(old, old));
  return {
    fault: code === 0 ? undefined : `replace does not put a new disk in the place of ${old.name}, which is down`,
  };
}

/** Interrupts `cluster replace` and runs it again, which must complete the replacement. */
async function interrupted(context: DrillContext): Promise<Outcome> {
  const { cluster, randomInt } = context;
  const { fit, voters } = cluster.health;
  const missing = cluster.machines.filter((s) => s.id !== 0n && cluster.isMember(s) && !fit.includes(s));
  if (missing.length > 1 || voters < 3 || cluster.leader === undefined) return {};
  const old = missing[0] ?? pick(randomInt, [...fit]);
  const { id } = old;
  const plan = planOf(old, await cluster.addMachine());
  const mayEnd = [old];
  await followed(context, runAndInterrupt(context, plan.words), plan);
  await cluster.settled();
  const { code } = await typed(context, plan);
  const members = cluster.leader?.server?.member.cluster.members() ?? [];
  const isDone = !members.some((m) => m.id === id) && members.some((m) => m.id === plan.next.id && !m.isLearner);
  if (code !== 0) return { mayStop: mayEnd, fault: 'replace was interrupted, and does not end well the second time' };
  return {
    mayStop: mayEnd,
    fault: isDone
      ? undefined
      : `replace was interrupted, and says the second time that all is done, with these members: ${members.map((m) => m.name).join(', ')}`,
  };
}
