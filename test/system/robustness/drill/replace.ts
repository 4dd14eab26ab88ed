/** An operator puts a new machine, or a new disk, in the place of a member: with mistakes, told of one member only, interrupted. */
import { startLine } from '../../../support/command-line.ts';
import { sleep } from '../../../support/wait.mjs';
import type { Seat } from './stage.ts';
import {
  type Deed,
  environment,
  type LineOptions,
  names,
  type Outcome,
  pick,
  type Scene,
  type Typed,
  typeAndInterrupt,
} from './typing.ts';

interface Plan {
  readonly old: Seat;
  /** What the new member runs on. */
  readonly next: Seat;
  readonly words: readonly string[];
}

const planOf = (old: Seat, next: Seat, { name = next.name, url = next.peerUrl } = {}): Plan => ({
  old,
  next,
  words: ['cluster', 'replace', old.name, `--name=${name}`, `--peer-urls=${url}`, '--for=30s', '--yes'],
});

/** Follows a line to its end, and starts the new member when the line says how. Returns how few voters ran meanwhile. */
async function followed({ stage, note }: Scene, line: Typed, { next }: Plan): Promise<number> {
  let fewest = stage.health.running.length;
  let ended = false;
  void line.done.finally(() => (ended = true));
  while (!ended) {
    fewest = Math.min(fewest, stage.health.running.length);
    const initial = /--initial-cluster (\S+)/.exec(line.stdout)?.[1];
    if (initial !== undefined && next.server === undefined && next.fatal === undefined) {
      note(`${next.name} is started with what the command says`);
      try {
        await stage.start(next, ['--initial-cluster-state=existing', `--initial-cluster=${initial}`]);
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
  scene: Scene,
  plan: Plan,
  options: LineOptions = {},
): Promise<{ code: number | null; fewest: number }> {
  scene.note(`${plan.words.join(' ')}, asked: ${names(options.at ?? scene.stage.up)}`);
  const line = startLine(plan.words, { env: environment(scene, options) });
  const fewest = await followed(scene, line, plan);
  const { code, stdout, stderr } = await line.done;
  scene.note(`  exit ${code}: ${`${stdout.trimEnd()}\n${stderr.trimEnd()}`.trim().replaceAll('\n', '\n    ')}`);
  await scene.stage.settled();
  return { code, fewest };
}

type Kind = 'none' | 'url' | 'name' | 'interrupted' | 'disk' | 'told of the old one only';

/** Two of them need a cluster that is whole, or one that is not. */
function kindsFor({ stage }: Scene): readonly Kind[] {
  const { fit, voters } = stage.health;
  const fitting = fit.length === voters ? 'told of the old one only' : 'disk';
  return ['none', 'url', 'name', 'interrupted', fitting, fitting];
}

/** As the leader knows them; undefined without one. */
const memberIds = ({ stage }: Scene): string | undefined =>
  stage.leader?.server?.member.cluster
    .members()
    .map((m) => m.id)
    .sort()
    .join();

export const replaceMember: Deed = async (scene) => {
  const { stage, dice } = scene;
  const members = stage.seats.filter((s) => s.id !== 0n);
  if (members.length < 3) return {};
  const old = pick(dice, members);
  const kind = pick(dice, kindsFor(scene));
  if (kind === 'interrupted') return interrupted(scene);
  if (kind === 'disk') return newDisk(scene);
  const next = await stage.seat();
  // The URL and the name of a member that was replaced are free again.
  const others = members.filter((s) => s !== old && stage.knows(s));
  if (others.length === 0) return {};
  const other = pick(dice, others);
  const before = stage.health;
  const ids = memberIds(scene);
  const wasFit = before.fit.includes(old);
  const mistake = kind === 'url' ? { url: other.peerUrl } : kind === 'name' ? { name: other.name } : {};
  if (kind === 'url' || kind === 'name') scene.note(`the ${kind} is that of ${other.name}`);
  const alone = kind === 'told of the old one only' && wasFit;
  // Asked alone, it is the only one that can be reached where the others advertise nowhere.
  const isOnlyDoor = kind === 'none' && stage.options.hidden && before.fit.includes(other);
  const asked = alone ? [old] : isOnlyDoor ? [other] : undefined;
  const { code, fewest } = await typed(scene, planOf(old, next, mistake), asked === undefined ? {} : { at: asked });
  const isChanged = ids !== undefined && (memberIds(scene) ?? ids) !== ids;
  if ((code === 0 || isChanged) && (kind === 'url' || kind === 'name'))
    return {
      mayEnd: [old],
      fault: `replace takes the ${kind} of another member, and ${code === 0 ? 'ends well' : 'changes the members'}`,
    };
  if (wasFit && fewest < before.running.length)
    return { mayEnd: [old], fault: `replace took out ${old.name}, which served, before its successor was there` };
  if (alone && code !== 0)
    return { mayEnd: [old], fault: 'replace does not end well when it is told of the old member only' };
  return { mayEnd: code === 0 ? [old] : [], mayCost: false };
};

/** A member whose disk has failed comes back on the same machine, under its old name and URLs. */
async function newDisk(scene: Scene): Promise<Outcome> {
  const { stage } = scene;
  const down = stage.seats.filter((s) => s.id !== 0n && s.server === undefined);
  const [old] = down;
  if (old === undefined || stage.health.spare < 0 || !stage.knows(old)) return {};
  stage.loseData(old);
  const { code } = await typed(scene, planOf(old, old));
  return {
    fault: code === 0 ? undefined : `replace does not put a new disk in the place of ${old.name}, which is down`,
  };
}

/** What was interrupted is typed again, and has to end in what was wanted. */
async function interrupted(scene: Scene): Promise<Outcome> {
  const { stage, dice } = scene;
  const { fit, voters } = stage.health;
  const missing = stage.seats.filter((s) => s.id !== 0n && stage.knows(s) && !fit.includes(s));
  if (missing.length > 1 || voters < 3 || stage.leader === undefined) return {};
  const old = missing[0] ?? pick(dice, [...fit]);
  const { id } = old;
  const plan = planOf(old, await stage.seat());
  const mayEnd = [old];
  await followed(scene, typeAndInterrupt(scene, plan.words), plan);
  await stage.settled();
  const { code } = await typed(scene, plan);
  const members = stage.leader?.server?.member.cluster.members() ?? [];
  const isDone = !members.some((m) => m.id === id) && members.some((m) => m.id === plan.next.id && !m.isLearner);
  if (code !== 0) return { mayEnd, fault: 'replace was interrupted, and does not end well the second time' };
  return {
    mayEnd,
    fault: isDone
      ? undefined
      : `replace was interrupted, and says the second time that all is done, with these members: ${members.map((m) => m.name).join(', ')}`,
  };
}
