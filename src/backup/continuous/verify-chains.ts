/** Reads and checks all change segments in a backup location, for `backup verify`. */
import { type BackupError, describeStorageError } from '../backup-error.ts';
import type { Manifest } from '../catalog.ts';
import type { BackupStorage, StorageFileInfo } from '../storage/storage.ts';
import { RestoreGraph } from '../restore/restore-planner.ts';
import { lastChangeSegment, groupSegmentsByChain, readChainStates } from './chain.ts';
import { areSegmentsPruned, backupRevision } from '../restore/chain-path.ts';
import type { BackupChainState } from './chain-state.ts';
import { readWholeStorageFile } from '../restore/replayed-store.ts';
import { parseSegmentFile } from './segment.ts';
import { warnOfMissingChainEnd, describeRecorderStall } from '../restore/restore-warnings.ts';

export interface BackupChainCheck {
  readonly isSound: boolean;
  readonly text: string;
}

/**
 * Describes changes that do not follow any listed backup: the run was killed before its first backup was complete, or
 * the manifest was lost.
 */
export function describeOrphanedChains(files: readonly StorageFileInfo[], entries: readonly Manifest[]): string[] {
  const known = new Set(entries.map((e) => e.line));
  return [...groupSegmentsByChain(files)].flatMap(([line, pieces]) => {
    const [first] = pieces;
    if (first === undefined || known.has(line)) return [];
    const last = lastChangeSegment(pieces)?.to;
    const remedy = `if one lost its .json, add "line": "${line}" to the new one`;
    return [
      `changes from revision ${first.from} to ${last} cannot be restored: no listed backup leads to them; ${remedy}`,
    ];
  });
}

/**
 * Whether a stalled chain no longer matters: its cluster was backed up later, or the backups of
 * another cluster began only afterwards, as after a restore.
 */
function isSuperseded(
  line: string,
  { clusterId, timeMs }: BackupChainState,
  states: ReadonlyMap<string, BackupChainState>,
  entries: readonly Manifest[],
): boolean {
  const older = new Set(entries.filter((e) => e.timeMs <= timeMs).map((e) => e.clusterId));
  return (
    [...states].some(([id, state]) => id !== line && state.clusterId === clusterId && state.timeMs > timeMs) ||
    entries.some((e) => e.line !== line && e.timeMs > timeMs && (e.clusterId === clusterId || !older.has(e.clusterId)))
  );
}

/**
 * Yields one report for each chain that has a base backup. Files that disappear during the check are assumed to have
 * been removed by `--keep`.
 */
export async function* verifyBackupChains(
  place: BackupStorage,
  files: readonly StorageFileInfo[],
  entries: readonly Manifest[],
): AsyncGenerator<BackupChainCheck, void> {
  const graph = new RestoreGraph(entries, files);
  const states = await readChainStates(place, files);
  for (const chain of graph.chains) {
    const { bases, segments: pieces } = chain;
    const state = states.get(chain.id);
    const stall = state && describeRecorderStall(state);
    if (state !== undefined && stall !== undefined)
      yield { isSound: isSuperseded(chain.id, state, states, entries), text: stall };
    const missing = await warnOfMissingChainEnd(place, files, chain.id, state);
    // A copy of a location that is being written to always lacks some changes, but can still be restored.
    if (missing !== undefined) yield { isSound: true, text: missing };
    const windows = graph.windows(chain);
    const [[first], last] = [windows, lastChangeSegment(pieces)?.to];
    if (first === undefined || last === undefined) continue;
    const faults: string[] = [];
    for (const { base, revision: reached } of windows) {
      const next = pieces.find(({ from }) => from > reached + 1);
      if (next === undefined || areSegmentsPruned(base, reached, bases)) continue;
      const to = Math.min(next.from - 1, ...bases.map(backupRevision).filter((revision) => revision > reached));
      faults.push(`changes from revision ${reached + 1} to ${to} are missing`);
    }
    for (const { name } of pieces)
      try {
        parseSegmentFile(await readWholeStorageFile(place, name), name);
      } catch (error) {
        if ((await place.stat(name)) !== undefined) faults.push(describeStorageError(error as BackupError));
      }
    const from = areSegmentsPruned(first.base, first.revision, bases) ? (pieces[0]?.from ?? 0) : 0;
    const text = `changes from revision ${Math.max(from, backupRevision(first.base) + 1)} to ${last}`;
    yield { isSound: faults.length === 0, text: `${text}: ${faults.length === 0 ? 'sound' : faults.join('; ')}` };
  }
}
