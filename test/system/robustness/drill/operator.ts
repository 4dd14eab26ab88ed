/** What operators type, with the mistakes that people make, and what must be true of each command's answer. */
import { readFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { sleep } from '../../../support/wait.mjs';
import { doctor } from './doctor.ts';
import { replaceMember } from './replace.ts';
import type { Seat } from './stage.ts';
import { type Deed, habits, type LineOptions, pick, type Scene, shuffled, type, typeAndInterrupt } from './typing.ts';

/** The bytes of a member's log. */
function logOf(dir: string): string {
  const wal = join(dir, 'member/wal');
  return readdirSync(wal)
    .sort()
    .map((file) => readFileSync(join(wal, file), 'latin1'))
    .join('');
}

/** Asks for a rescue, and says which member goes on, or what was wrong. */
async function rescued(
  scene: Scene,
  dirs: readonly Seat[],
  options: LineOptions,
): Promise<{ kept?: Seat; fault?: string }> {
  const words = ['cluster', 'rescue', ...dirs.map((s) => s.dir), '--yes'];
  const isInterrupted = scene.dice(3) === 0;
  if (isInterrupted) await typeAndInterrupt(scene, words, options).done;
  const logs = new Map(dirs.map((s) => [s, logOf(s.dir)]));
  const { code, stdout } = await type(scene, words, options);
  if (code !== 0) return {};
  await scene.stage.look();
  if (scene.stage.health.spare >= 0) return { fault: 'a rescue goes on while the cluster serves' };
  const kept = dirs.find((s) => stdout.includes(`${s.dir} is ready`));
  if (kept === undefined) return { fault: 'a rescue has ended well and names no directory to go on with' };
  const copy = /its previous state is saved in (\S+)\. /.exec(stdout)?.[1] ?? '';
  if (!isInterrupted && logOf(copy) !== logs.get(kept))
    return { fault: `a rescue says that ${copy} shows ${kept.name} as it was, and it does not` };
  scene.note(`${kept.name} is started again with its flags`);
  await scene.stage.start(kept, [`--initial-cluster=${kept.name}=${kept.peerUrl}`]);
  await scene.stage.settled();
  return { kept };
}

/** The runbook of a lost majority, followed on the machine of one stopped member. */
const rescue: Deed = async (scene) => {
  const { stage, dice, further } = scene;
  const down = stage.seats.filter((s) => s.server === undefined && s.id !== 0n && s.hasData);
  if (down.length === 0) return {};
  const all = stage.up.length === 0;
  const dirs = all ? down : [pick(dice, down)];
  // By default a command asks the member of its own machine, which does not run.
  const at = dice(2) === 0 ? stage.up : dirs;
  const { kept, fault } = await rescued(scene, dirs, { at, nobody: dice(2) === 0 });
  if (fault !== undefined) return { fault };
  if (kept === undefined) return { fault: all ? 'a cluster that is down whole cannot be rescued' : undefined };
  if (!all || dice(2) === 0) return {};
  scene.note('the same accident happens again');
  await further(1);
  await stage.stop(kept);
  const again = await rescued(scene, [kept], { at: [kept] });
  return { fault: again.fault ?? (again.kept === undefined ? 'a cluster cannot be rescued a second time' : undefined) };
};

const backup: Deed = async (scene) => {
  const { stage, dice, acknowledged } = scene;
  const at = shuffled(dice, stage.up);
  const written = [...acknowledged];
  const to = join(stage.dir, `backups-${dice(1_000_000)}`);
  const words = ['backup', 'run', `--to=${to}`];
  const isInterrupted = dice(3) === 0;
  if (isInterrupted) await typeAndInterrupt(scene, words, { at }).done;
  const { code, stderr } = await type(scene, words, { at });
  if (code !== 0) return {};
  const verified = isInterrupted ? await type(scene, ['backup', 'verify', `--from=${to}`]) : undefined;
  if (verified !== undefined && verified.code !== 0)
    return { fault: `a backup was interrupted, and what lies there now is not sound: ${verified.stderr}` };
  if (stage.leader === undefined) return {};
  const { stdout } = await type(scene, ['backup', 'list', `--from=${to}`, '-w', 'json']);
  const revisions = (JSON.parse(stdout) as { backups: { revision: number }[] }).backups.map((b) => b.revision);
  const newest = Math.max(0, ...revisions);
  const last = written.at(-1);
  if (last === undefined || !at.some((s) => stage.health.fit.includes(s))) return {};
  const client = stage.client([stage.leader]);
  const { kvs } = await client
    .get(last)
    .catch(() => ({ kvs: [] }))
    .finally(() => client.close());
  const revision = kvs[0]?.modRevision ?? 0;
  return newest >= revision
    ? {}
    : { fault: `a backup ends with revision ${newest}, and ${revision} was acknowledged before it began: ${stderr}` };
};

/** On a protected cluster a change of members is asked about, and says what it costs. */
const protectedAdd: Deed = async (scene) => {
  const { stage, dice } = scene;
  if (stage.leader === undefined) return {};
  const url = (await stage.seat()).peerUrl;
  const answer = dice(2) === 0 ? 'y' : undefined;
  const count = (): number => (stage.leader ?? stage.up[0])?.server?.member.cluster.members().length ?? 0;
  const before = count();
  const words = ['member', 'add', 'new', `--peer-urls=${url}`];
  const { code, stderr } = await type(scene, words, { isProtected: true, ...(answer === undefined ? {} : { answer }) });
  const isAsked = answer !== undefined && /\[y\/N\]/.test(stderr);
  // Without a majority it may end before it has anything to ask.
  if (!isAsked)
    return {
      fault: code === 0 || count() !== before ? 'a protected cluster takes a member without a question' : undefined,
    };
  return { mayCost: /may fail/.test(stderr) };
};

/** Somebody tries `server --join` and ends it again. */
const joinForAMoment: Deed = async (scene) => {
  const { stage, dice } = scene;
  const { leader } = stage;
  if (leader === undefined || stage.health.fit.length < stage.health.voters) return {};
  const seat = await stage.seat();
  const ms = dice(3000);
  scene.note(`server --join ${leader.name} as ${seat.name}, ended ${ms} ms after it serves`);
  try {
    await stage.join(seat, leader);
  } catch (error) {
    scene.note(`  it does not start: ${(error as Error).message}`);
    return {};
  }
  await sleep(ms);
  await stage.stop(seat);
  return { mayCost: stage.health.spare >= 0 };
};

/** Commands that are mistyped, repeated or refused: whatever they answer, the cluster is as it was. */
const slip: Deed = async (scene) => {
  const { stage, dice } = scene;
  const id = (seat: Seat | undefined): string => (seat?.id ?? 0xabcn).toString(16);
  const lines: readonly (readonly string[])[] = [
    ['member', 'remove', 'abc'],
    ['member', 'promote', id(pick(dice, stage.seats))],
    ['member', 'update', 'abc', `--peer-urls=${pick(dice, stage.seats).peerUrl}`],
    // At the address of a member: with any other, this would add one.
    ['member', 'add', 'twin', `--peer-urls=${pick(dice, stage.up).peerUrl}`],
    ['move-leader', id(pick(dice, stage.seats))],
    ['defrag'],
    ['auth', 'enable'],
    ['snapshot', 'save', join(stage.dir, `snapshot-${dice(1_000_000)}`)],
    ['downgrade', 'enable', '3.2'],
    ['cluster', 'replace', 'nobody', '--name=x', `--peer-urls=${pick(dice, stage.seats).peerUrl}`, '--for=0s', '--yes'],
  ];
  await type(scene, pick(dice, lines), habits(scene));
  return {};
};

/** Of a cluster that is down whole there is nothing to be asked. */
const whileUp =
  (deed: Deed): Deed =>
  (scene) =>
    scene.stage.up.length === 0 ? Promise.resolve({}) : deed(scene);

export const deeds: Readonly<Record<string, Deed>> = {
  rescue,
  doctor: whileUp(doctor),
  replaceMember: whileUp(replaceMember),
  backup: whileUp(backup),
  protectedAdd: whileUp(protectedAdd),
  joinForAMoment: whileUp(joinForAMoment),
  slip: whileUp(slip),
};
