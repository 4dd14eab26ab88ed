/** Reads and checks all change segments in a backup location, for `backup verify`. */
import { type BackupError, describeStorageError } from '../backup-error.ts';
import { backupChainId, backupCompleteUntilMs, type Manifest } from '../catalog.ts';
import type { BackupStorage, StorageFileInfo } from '../storage/storage.ts';
import { type BackupChain, RestoreGraph } from '../restore/restore-planner.ts';
import { lastChangeSegment, readChainStates } from './chain.ts';
import { areSegmentsPruned, backupRevision } from '../restore/chain-path.ts';
import { type BackupChainState, chainStateFileName } from './chain-state.ts';
import { readWholeStorageFile } from '../restore/replayed-store.ts';
import { parseSegmentFile } from './segment.ts';
import { warnOfMissingChainEnd, describeRecorderStall } from '../restore/restore-warnings.ts';

export interface BackupChainCheck {
  readonly isSound: boolean;
  readonly text: string;
}

/**
 * Describes changes that do not follow any listed backup: the backup job was killed before its first backup was
 * complete, or the manifest was lost.
 */
export function describeOrphanedChains(files: readonly StorageFileInfo[], manifests: readonly Manifest[]): string[] {
  return new RestoreGraph(manifests, files).orphanedChains.map(describeOrphanedChain);
}

function describeOrphanedChain({ id, segments }: BackupChain): string {
  const remedy = `if the full backup that they follow has lost its .json manifest, run \`backup relist\` and add "line": "${id}" to the new manifest`;
  return `changes from revision ${segments[0]?.from} to ${lastChangeSegment(segments)?.to} cannot be restored: no listed backup leads to them; ${remedy}`;
}

/**
 * A backup job counts as ended if its chain state file is older than this, ms. Even a stalled job rewrites the file
 * every 30 s.
 */
const jobSilenceMsMax = 120_000;

/**
 * Returns, by id, the stalled chains: those whose recorder reported a failure and that have not been superseded.
 *
 * A later chain of the same cluster supersedes a stalled chain, unless the later chain stalled first.
 *
 * Once the stalled backup job has ended, its chain is also superseded by any later backup of the same cluster, or of a
 * cluster first backed up after the stall (as after a restore). While the job is still running, such backups do not
 * count, since they do not make up for the missing changes.
 */
export function findStalledChains(
  states: ReadonlyMap<string, BackupChainState>,
  files: readonly StorageFileInfo[],
  manifests: readonly Manifest[],
  nowMs: number,
): Map<string, BackupChainState> {
  const isStalled = ([id, { clusterId, timeMs, fault }]: readonly [string, BackupChainState]): boolean => {
    if (fault === undefined || !manifests.some((e) => backupChainId(e) === id)) return false;
    const reportedMs = files.find(({ name }) => name === chainStateFileName(id))?.changedMs ?? 0;
    const hasEnded = nowMs > reportedMs + jobSilenceMsMax;
    const older = new Set(manifests.filter((e) => e.timeMs <= timeMs).map((e) => e.clusterId));
    return !manifests.some((e) => {
      const chain = states.get(backupChainId(e) ?? '');
      if (backupChainId(e) === id || Math.max(backupCompleteUntilMs(e), chain?.timeMs ?? 0) <= timeMs) return false;
      const isAhead = chain?.fault === undefined || chain.timeMs > timeMs;
      if (e.clusterId === clusterId && backupChainId(e) !== undefined && isAhead) return true;
      return hasEnded && (e.clusterId === clusterId || !older.has(e.clusterId));
    });
  };
  return new Map([...states].filter(isStalled));
}

/**
 * Yields a report for each chain. It is sound if the planner reaches every revision that it names. Files that disappear
 * during the check are assumed to have been removed by `--keep`.
 */
export async function* verifyBackupChains(
  storage: BackupStorage,
  files: readonly StorageFileInfo[],
  manifests: readonly Manifest[],
  nowMs: number,
): AsyncGenerator<BackupChainCheck, void> {
  const graph = new RestoreGraph(manifests, files);
  const states = await readChainStates(storage, files);
  const stalled = findStalledChains(states, files, manifests, nowMs);
  for (const chain of graph.chains) {
    const { bases, segments } = chain;
    const state = states.get(chain.id);
    const stall = state && describeRecorderStall(state);
    if (stall !== undefined) yield { isSound: !stalled.has(chain.id), text: stall };
    const missing = await warnOfMissingChainEnd(storage, files, chain.id, state);
    // Missing final changes are only a warning. They are normal in a copy made while a backup job was writing to the
    // location, and such a copy can still be restored.
    if (missing !== undefined) yield { isSound: true, text: missing };
    const windows = graph.windows(chain);
    const [[first], last] = [windows, lastChangeSegment(segments)?.to];
    if (first === undefined || last === undefined) continue;
    const problems: string[] = [];
    for (const { base, revision: reached } of windows) {
      const next = segments.find(({ from }) => from > reached + 1);
      if (next === undefined || areSegmentsPruned(base, reached, bases, next)) continue;
      const to = bases
        .map(backupRevision)
        .filter((revision) => revision > reached)
        .reduce((a, b) => Math.min(a, b), next.from - 1);
      problems.push(`changes from revision ${reached + 1} to ${to} are missing`);
    }
    for (const { name } of segments)
      try {
        parseSegmentFile(await readWholeStorageFile(storage, name), name);
      } catch (error) {
        if ((await storage.stat(name)) !== undefined) problems.push(describeStorageError(error as BackupError));
      }
    const from = windows.find(({ base, revision }) => revision > backupRevision(base));
    if (from === undefined && problems.length === 0) continue;
    const { base } = from !== undefined && problems.length === 0 ? from : first;
    const text = `changes from revision ${backupRevision(base) + 1} to ${last}`;
    yield { isSound: problems.length === 0, text: `${text}: ${problems.length === 0 ? 'sound' : problems.join('; ')}` };
  }
  for (const chain of graph.orphanedChains) {
    // A job records changes before its first backup is complete. If it never had a base, nothing was lost.
    const hadBase = chain.bases.some((e) => e.memberId === 'unknown') || (states.get(chain.id)?.bases ?? []).length > 0;
    yield { isSound: !hadBase, text: describeOrphanedChain(chain) };
  }
}
