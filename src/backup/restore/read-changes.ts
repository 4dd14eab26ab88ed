/**
 * Reads the changes from a base backup up to the restore target. Skips a corrupt segment if another backup job recorded
 * the same changes.
 */
import { BackupError } from '../backup-error.ts';
import { backupChainId, type Manifest, readBackupCatalog } from '../catalog.ts';
import type { DecryptionKeyRing } from '../crypto/key-ring.ts';
import type { BackupStorage, StorageFileInfo } from '../storage/storage.ts';
import { backupContainsRevision } from './restore-planner.ts';
import { groupSegmentsByChain } from '../continuous/chain.ts';
import {
  type BackupChangeLog,
  type LateRecordedChanges,
  readChangeLog,
  type ReplayTarget,
  SegmentCorruptError,
  SegmentRemovedError,
} from './replayed-store.ts';
import type { ParsedSegmentName } from '../continuous/segment.ts';
import { areSegmentsPruned, indexOfSegmentAfterTime, backupRevision, segmentsAfter } from './chain-path.ts';
import type { SegmentScratchFile } from './scratch-file.ts';

/**
 * Selects the segments needed to reach the target. Later ones are not read, since they may be numerous or corrupt.
 * @param way  consecutive segments after the backup
 */
function selectNeededSegments(
  way: readonly ParsedSegmentName[],
  manifest: Manifest,
  { revision, atMs }: ReplayTarget,
): readonly ParsedSegmentName[] {
  if (revision !== undefined)
    return revision > manifest.revision ? way.filter((segment) => segment.from <= revision) : [];
  if (atMs === undefined) return way;
  const next = indexOfSegmentAfterTime(way, manifest, atMs);
  // Include the first segment that ends after the target time, and one more. If the clock was set back, that extra
  // segment may still hold changes dated before the target.
  return next < 0 ? way : way.slice(0, next + 2);
}

/**
 * Returns the first needed segment that is unreachable from the backup because earlier changes are missing or corrupt.
 * @param reached  the last reachable revision
 * @param others  other base backups of the chain
 */
function findUnreachableSegment(
  manifest: Manifest,
  segments: readonly ParsedSegmentName[],
  reached: number,
  others: readonly Manifest[],
  { atMs }: ReplayTarget,
): ParsedSegmentName | undefined {
  const beyond = segments.find((segment) => segment.to > reached);
  const later = others.map(backupRevision).filter((revision) => revision > reached);
  if (beyond === undefined || (atMs === undefined && later.length > 0)) return undefined;
  return areSegmentsPruned(manifest, reached, others, beyond) ? undefined : beyond;
}

/**
 * Limit on how often a restore retries with another backup job's segments to get exact times for changes that were
 * recorded late. Each retry reads all segments.
 */
const exactAttempts = 3;

/** Names of the segments that a backup job wrote while catching up after its watch was down. */
function findLateSegments(segments: readonly ParsedSegmentName[], all: readonly LateRecordedChanges[]): Set<string> {
  const names = new Set<string>();
  for (const { segment, until } of all) {
    let next = segments.find(({ name }) => name === segment);
    while (next !== undefined) {
      const { name, to, timeMs } = next;
      names.add(name);
      next = to < until ? segments.find((one) => one.from === to + 1 && one.timeMs >= timeMs) : undefined;
    }
  }
  return names;
}

/** Changes needed to reach the restore target are corrupt or missing. */
export class BrokenChainError extends BackupError {
  readonly what: string;
  /** The last restorable revision before the gap. */
  readonly reached: number;

  constructor(what: string, manifest: Manifest, reached: number, reason: string | undefined) {
    super(what, `the last restorable point before that is --backup=${manifest.name} --revision=${reached}`, { reason });
    this.what = what;
    this.reached = reached;
  }
}

/** The needed segments are missing from the file listing. A running backup job may have merged them meanwhile. */
export class SegmentsNotListedError extends BrokenChainError {}

export interface ReadChangesOptions {
  readonly storage: BackupStorage;
  readonly files: readonly StorageFileInfo[];
  readonly keys: DecryptionKeyRing;
  readonly scratch: SegmentScratchFile;
  readonly target: ReplayTarget;
}

/**
 * Maximum number of listings. A running backup may merge and remove segments while they are read, which requires a new
 * listing.
 */
const listingsMax = 5;

/** Like `readChangesToTarget`. Also returns the final file listing. */
export async function readChangesWithRelisting(
  manifest: Manifest,
  options: ReadChangesOptions,
): Promise<{ readonly changes: BackupChangeLog; readonly files: readonly StorageFileInfo[] }> {
  for (let { files } = options, attempt = 1; ; attempt++, files = await options.storage.list())
    try {
      return { changes: await readChangesToTarget(manifest, { ...options, files }), files };
    } catch (error) {
      if (!(error instanceof SegmentRemovedError || error instanceof SegmentsNotListedError) || attempt === listingsMax)
        throw error;
    }
}

/**
 * Returns the changes to apply to a backup to reach the restore target. If the target precedes the backup, the result
 * instead gives the revision after which the backup's rows are left out.
 * @throws BackupError if the target cannot be restored from this backup
 */
export async function readChangesToTarget(
  manifest: Manifest,
  { files, target, ...rest }: ReadChangesOptions,
): Promise<BackupChangeLog> {
  const { revision } = target;
  const base = backupRevision(manifest);
  if (revision !== undefined && revision < base && !backupContainsRevision(manifest, revision))
    throw new BackupError(
      `${manifest.name} does not have revision ${revision} any more: it was compacted`,
      'use --revision without --backup to search the other backups',
      { reason: 'revisionCompactedInBackup' },
    );
  const segments = groupSegmentsByChain(files).get(backupChainId(manifest) ?? '') ?? [];
  const corrupt = new Map<string, SegmentCorruptError>();
  let inexact: ReadonlySet<string> = new Set();
  const wayNow = (): ParsedSegmentName[] =>
    segmentsAfter(
      manifest,
      segments.filter(({ name }) => !corrupt.has(name)),
      inexact,
    );
  for (let attempt = 1; ;) {
    const way = wayNow();
    const reached = way.at(-1)?.to ?? base;
    const needed = selectNeededSegments(way, manifest, target);
    const further = way.slice(needed.length);
    const changes = await readChangeLog({
      ...rest,
      target,
      base,
      sinceMs: manifest.timeMs,
      segments: needed,
      further,
      inexact,
    }).catch((error: unknown) => {
      if (error instanceof SegmentCorruptError) return error;
      throw error;
    });
    if (changes instanceof SegmentCorruptError) {
      // Retry without this segment, since another backup job may have written the same changes.
      corrupt.set(changes.segment, changes);
      continue;
    }
    // The revision alone decides what to restore, so times do not matter.
    if (revision === undefined && changes.late.length > 0 && attempt++ < exactAttempts) {
      inexact = new Set([...inexact, ...findLateSegments(segments, changes.late)]);
      if (wayNow().some(({ name }, i) => name !== way[i]?.name)) continue;
    }
    if (revision === undefined ? changes.next !== undefined : changes.revision === revision) return changes;
    const [problem] = corrupt.values();
    if (revision !== undefined)
      throw problem === undefined
        ? new BackupError(`${manifest.name} and the changes after it lead to revision ${changes.revision} only`)
        : new BrokenChainError(problem.message, manifest, reached, problem.reason);
    if (segments.every((segment) => segment.to <= reached)) return changes;
    const others = (await readBackupCatalog(rest.storage, files)).entries.filter(
      (e) => backupChainId(e) === backupChainId(manifest),
    );
    const beyond = findUnreachableSegment(manifest, segments, reached, others, target);
    if (beyond === undefined) return changes;
    if (problem !== undefined) throw new BrokenChainError(problem.message, manifest, reached, problem.reason);
    throw new SegmentsNotListedError(
      `changes from revision ${reached + 1} to ${beyond.from - 1} are missing in ${rest.storage.name}`,
      manifest,
      reached,
      'changeSegmentsMissing',
    );
  }
}
