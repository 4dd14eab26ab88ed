/**
 * One trial with a misdirected write: a block from elsewhere in the same segment, or from another cluster's store, lands
 * on dead or on live rows. The scrub finds it. The member is judged after the repair, after a restart, and after its index
 * was rebuilt.
 */
import { Maintenance } from '../../../src/api/gen/methods.ts';
import { isRowRecordType, readKeyValueFields, rowMainRevision, rowValue } from '../../../src/store/revlog/format.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import type { Machine } from '../machine.ts';
import { serves } from '../scenario.ts';
import type { DiskImage } from '../sim-disk.ts';
import { blockBytes, type FaultPlace, listSegments, overwrite, readFile } from './faults.ts';
import { History } from './history.ts';
import { Rig, storeDir } from './rig.ts';

const segmentBytes = 96 * 1024;
const scrubMs = 2000;
/** The time for a pass of the scrub and for the repair, ms. */
const repairMs = 10_000;
const unrepaired = 'tsetcd_store_unrepaired_records';

export interface StripedCluster {
  readonly history: History;
  readonly disks: readonly DiskImage[];
  /** The first member's segments. */
  readonly segments: readonly Buffer[];
}

/**
 * Leaves rewritten, finished and unfinished segments, in which whole blocks of dead rows alternate with live ones.
 * Clusters of different seeds have the same keys, with other values and at other revisions.
 */
export async function stripeCluster(seed: number, size: number): Promise<StripedCluster> {
  const [rig, history, random] = [new Rig(seed, size, segmentBytes), new History(), new SeededRandom(seed)];
  const first = rig.machines[0] as Machine;
  // With rows of one size, the records of a misplaced block are often aligned with the original ones.
  const spread = seed % 3 === 0 ? 1 : 300;
  const value = (): string => `seed ${seed}`.padEnd(spread === 1 ? 455 : 300 + (random.u32() % spread), 'x');
  await rig.start(...rig.machines);
  for (const key of ['junk', 'junk']) await history.put(rig, first, key, 'junk');
  for (let stripe = 0; stripe < 6; stripe++) {
    for (let i = 10; i < 34; i++) await history.put(rig, first, `gone/${stripe}/${i}`, value());
    for (let i = 10; i < 44; i++) await history.put(rig, first, `kept/${stripe}/${i}`, value());
    await history.write(rig, first, random, 5 + (random.u32() % 5));
    if (stripe !== 1) continue;
    await history.compact(rig, first, 0);
    for (const machine of rig.machines) await rig.call(machine, Maintenance.defragment, {});
  }
  await history.delete(rig, first, 'gone/', 'gone0');
  await history.write(rig, first, random, 20);
  await history.compact(rig, first, 5);
  await history.write(rig, first, random, 20);
  await rig.pass(1000);
  for (const machine of rig.machines) await rig.stop(machine);
  const disks = rig.machines.map(({ disk }) => (disk.settle(), disk.image()));
  return { history, disks, segments: listSegments(first.disk).map((path) => readFile(first.disk, path)) };
}

interface Block extends FaultPlace {
  /** The keys of all rows that have a byte in the block. */
  readonly keys: ReadonlySet<string>;
  /** The key, revision and size of each of those rows. */
  readonly rows: ReadonlySet<string>;
  readonly hasLiveRows: boolean;
}

function listBlocks(path: string, b: Buffer, history: History): Block[] {
  const blocks = Array.from({ length: Math.ceil(b.length / blockBytes) }, (_, i) => ({
    path,
    offset: i * blockBytes,
    keys: new Set<string>(),
    rows: new Set<string>(),
    hasLiveRows: false,
  }));
  for (let at = 0, end; at < b.length; at = end) {
    end = at + b.readUInt32LE(at + 4);
    if (!isRowRecordType(b[at + 8] as number)) continue;
    const key = Buffer.from(readKeyValueFields(rowValue(b, at)).key).toString();
    for (const block of blocks.slice(Math.floor(at / blockBytes), Math.ceil(end / blockBytes))) {
      block.keys.add(key);
      block.rows.add(`${key} ${rowMainRevision(b, at)} ${end - at}`);
      block.hasLiveRows ||= history.isLiveRow(key, rowMainRevision(b, at));
    }
  }
  return blocks;
}

export interface MisplacedTrialResult {
  readonly label: string;
  /** What breaks a rule. Empty if the trial has passed. */
  readonly violations: readonly string[];
  readonly log: readonly string[];
}

/** The trial's number decides where the block comes from, and what it lands on. */
export async function runMisplacedTrial(
  own: StripedCluster,
  other: StripedCluster,
  seed: number,
): Promise<MisplacedTrialResult> {
  const random = new SeededRandom(seed);
  const pick = <T>(list: readonly T[]): T => list[random.u32() % list.length] as T;
  const { history } = own;
  const rig = new Rig(seed, own.disks.length, segmentBytes);
  const victim = rig.machines[0] as Machine;
  for (const [i, machine] of rig.machines.entries()) {
    machine.disk.replaceWith(own.disks[i]);
    machine.extraFlags = [`--scrub-interval=${scrubMs}ms`];
  }
  const [isForeign, hitsLiveRows, isRunning] = [seed % 2 === 1, seed % 4 >= 2, random.u32() % 2 === 0];
  const paths = listSegments(victim.disk);
  // The other fault trials cover a segment's header and its end.
  const blocks = paths.flatMap((path) => listBlocks(path, readFile(victim.disk, path), history).slice(1, -2));
  const target = pick(blocks.filter(({ hasLiveRows }) => hasLiveRows === hitsLiveRows));
  const donor = (isForeign ? other : own).segments[paths.indexOf(target.path)] ?? pick(other.segments);
  // Nothing tells another cluster's row from the original if it has the same key, revision and size.
  const isOther = ({ offset, rows }: Block): boolean =>
    isForeign ? !hitsLiveRows || ![...rows].some((row) => target.rows.has(row)) : offset !== target.offset;
  const { offset: from } = pick(listBlocks('', donor, history).slice(0, -1).filter(isOther));
  if (isRunning) await rig.start(...rig.machines);
  overwrite(victim.disk, target, donor.subarray(from, from + blockBytes));
  if (!isRunning) await rig.start(...rig.machines);

  const isRepairable = rig.machines.length > 1 || !hitsLiveRows;
  const violations: string[] = [];
  for (const stage of ['the repair', 'a restart', 'an index rebuild'] as const) {
    if (stage !== 'the repair') await rig.stop(victim);
    if (stage === 'an index rebuild') victim.disk.unlink(`${storeDir}/index.ckpt`);
    if (stage !== 'the repair') await rig.start(victim);
    await rig.pass(repairMs);
    const problems = await judge({ rig, history, target, isRepairable, isRebuilt: stage === 'an index rebuild' });
    violations.push(...problems.map((problem) => `after ${stage}: ${problem}`));
  }
  const source = `${isForeign ? 'another history' : 'the same segment'}:${from}`;
  const rows = hitsLiveRows ? 'live' : 'dead';
  return {
    label: `seed ${seed}: ${source} over ${rows} rows at ${target.path}:${target.offset}`,
    violations,
    log: rig.log,
  };
}

interface Judged {
  readonly rig: Rig;
  readonly history: History;
  readonly target: Block;
  readonly isRepairable: boolean;
  readonly isRebuilt: boolean;
}

async function judge({ rig, history, target, isRepairable, isRebuilt }: Judged): Promise<string[]> {
  const victim = rig.machines[0] as Machine;
  if (!serves(victim)) return [`the member exits: ${rig.exits.get(victim)?.message}`];
  const count = rig.metric(victim, unrepaired);
  const keys = await history.readEveryKey(rig, victim);
  const problems = [...keys.wrong, ...keys.failed]
    .filter((key) => isRepairable || !target.keys.has(key))
    .map((key) => `${key} is ${keys.wrong.includes(key) ? 'changed' : 'lost'}`);
  // Without the index, nothing shows which rows a single member has lost. Their keys may have older values.
  if (isRebuilt && !isRepairable) return problems;
  const { wrong, failed } = await history.compare(rig, victim);
  problems.push(...wrong.map((what) => `wrong: ${what}`));
  if (!isRepairable) return count === 0 && failed.length > 0 ? [...problems, 'a loss is not counted'] : problems;
  const { alarms } = await rig.call(victim, Maintenance.alarm, {});
  if (count > 0 || alarms.length > 0) problems.push(`${count} unrepaired records, ${alarms.length} alarms`);
  if (victim.disk.stat(target.path) !== undefined && !isRebuilt) problems.push('the segment was not replaced');
  return [...problems, ...failed];
}
