/** Reads the changes from a base to a given moment, around corrupt segments where another run has the same changes. */
import { BackupError } from '../backup-error.ts';
import { type Manifest, readBackupCatalog } from '../catalog.ts';
import type { DecryptionKeyRing } from '../crypto/key-ring.ts';
import type { BackupStorage, StorageFileInfo } from '../storage/storage.ts';
import { backupContainsRevision } from './restore-planner.ts';
import { groupSegmentsByChain } from '../continuous/chain.ts';
import {
  BackupChangeLog,
  type LateRecordedChanges,
  type ReplayTarget,
  SegmentCorruptError,
  SegmentRemovedError,
} from './replayed-store.ts';
import type { ParsedSegmentName } from '../continuous/segment.ts';
import { areSegmentsPruned, indexOfSegmentAfterTime, backupRevision, segmentsAfter } from './chain-path.ts';
import type { SegmentScratchFile } from './scratch-file.ts';

/**
 * Selects the pieces needed for a moment. Later ones may be numerous or damaged, so they are not
 * read.
 * @param way  consecutive pieces after the backup
 */
function selectNeededSegments(
  way: readonly ParsedSegmentName[],
  entry: Manifest,
  { revision, atMs }: ReplayTarget,
): readonly ParsedSegmentName[] {
  if (revision !== undefined) return revision > entry.revision ? way.filter((piece) => piece.from <= revision) : [];
  if (atMs === undefined) return way;
  const next = indexOfSegmentAfterTime(way, entry, atMs);
  // The name of a piece contains the time of its last change. Read one more piece, since the clock
  // may have been set back after the next change.
  return next < 0 ? way : way.slice(0, next + 2);
}

/**
 * Returns the first piece that cannot be reached from the backup although it is needed. Changes
 * before it are missing or damaged.
 * @param reached  the last revision that can be reached
 * @param others  other bases of the line
 */
function findUnreachableSegment(
  entry: Manifest,
  pieces: readonly ParsedSegmentName[],
  reached: number,
  others: readonly Manifest[],
  { atMs }: ReplayTarget,
): ParsedSegmentName | undefined {
  const beyond = pieces.find((piece) => piece.to > reached);
  const later = others.map(backupRevision).filter((revision) => revision > reached);
  if (beyond === undefined || (atMs === undefined && later.length > 0)) return undefined;
  // Pieces that `--keep` removed are no gap: a later base contains their changes, and the next
  // piece continues from it.
  const continues =
    beyond.from > reached + 1 && later.some((revision) => revision >= beyond.from - 1 && revision < beyond.to);
  return continues && areSegmentsPruned(entry, reached, others) ? undefined : beyond;
}

/** In how many pieces after the moment the TTLs of its leases are looked for. */
const lookaheadSegmentsMax = 3;

/**
 * How often the changes are read again, since another run knows their times better. Each attempt
 * reads all pieces.
 */
const exactAttempts = 3;

/** The names of the pieces that one run wrote after it had not followed the cluster for a while. */
function findLateSegments(pieces: readonly ParsedSegmentName[], all: readonly LateRecordedChanges[]): Set<string> {
  const names = new Set<string>();
  for (const { piece, until } of all) {
    let next = pieces.find(({ name }) => name === piece);
    while (next !== undefined) {
      const { name, to, timeMs } = next;
      names.add(name);
      next = to < until ? pieces.find((one) => one.from === to + 1 && one.timeMs >= timeMs) : undefined;
    }
  }
  return names;
}

/** Changes that lead to the wanted moment are damaged or missing. */
export class BrokenChainError extends BackupError {
  readonly what: string;
  /** The last revision before them, which can be restored. */
  readonly reached: number;

  constructor(what: string, entry: Manifest, reached: number) {
    super(what, `the last restorable point before that is --backup=${entry.name} --revision=${reached}`);
    this.what = what;
    this.reached = reached;
  }
}

/** The changes are not in the list of files that was read. A running backup may have merged them. */
export class SegmentsNotListedError extends BrokenChainError {}

export interface ReadChangesOptions {
  readonly place: BackupStorage;
  readonly files: readonly StorageFileInfo[];
  readonly keys: DecryptionKeyRing;
  readonly scratch: SegmentScratchFile;
  readonly moment: ReplayTarget;
}

/** A running backup may merge pieces and remove the small ones while they are read. Then they are listed again. */
const listingsMax = 5;

/** Like `readChangesToTarget`. Also returns the files that were there at last. */
export async function readChangesWithRelisting(
  entry: Manifest,
  options: ReadChangesOptions,
): Promise<{ readonly changes: BackupChangeLog; readonly files: readonly StorageFileInfo[] }> {
  for (let { files } = options, attempt = 1; ; attempt++, files = await options.place.list())
    try {
      return { changes: await readChangesToTarget(entry, { ...options, files }), files };
    } catch (error) {
      if (!(error instanceof SegmentRemovedError || error instanceof SegmentsNotListedError) || attempt === listingsMax)
        throw error;
    }
}

/**
 * Returns the changes to apply to a backup, or how much of the backup to leave out. @throws
 * BackupError if the wanted moment cannot be restored from it
 */
export async function readChangesToTarget(
  entry: Manifest,
  { files, moment, ...rest }: ReadChangesOptions,
): Promise<BackupChangeLog> {
  const { revision } = moment;
  const base = backupRevision(entry);
  if (revision !== undefined && revision < base && !backupContainsRevision(entry, revision))
    throw new BackupError(
      `${entry.name} does not have revision ${revision} any more: it was compacted`,
      '--revision without --backup looks for another one that has it',
    );
  const pieces = entry.line === undefined ? [] : (groupSegmentsByChain(files).get(entry.line) ?? []);
  const damaged = new Map<string, SegmentCorruptError>();
  let inexact: ReadonlySet<string> = new Set();
  const wayNow = (): ParsedSegmentName[] =>
    segmentsAfter(
      entry,
      pieces.filter(({ name }) => !damaged.has(name)),
      inexact,
    );
  for (let attempt = 1; ;) {
    const way = wayNow();
    const reached = way.at(-1)?.to ?? base;
    const needed = selectNeededSegments(way, entry, moment);
    const further = way.slice(needed.length, needed.length + lookaheadSegmentsMax);
    const changes = await BackupChangeLog.read({
      ...rest,
      moment,
      base,
      sinceMs: entry.timeMs,
      pieces: needed,
      further,
      inexact,
    }).catch((error: unknown) => {
      if (error instanceof SegmentCorruptError) return error;
      throw error;
    });
    if (changes instanceof SegmentCorruptError) {
      // Try again without this piece, since another run may have written the same changes.
      damaged.set(changes.piece, changes);
      continue;
    }
    // The revision alone decides what to restore, so times do not matter.
    if (revision === undefined && changes.late.length > 0 && attempt++ < exactAttempts) {
      inexact = new Set([...inexact, ...findLateSegments(pieces, changes.late)]);
      if (wayNow().some(({ name }, i) => name !== way[i]?.name)) continue;
    }
    if (revision === undefined ? changes.next !== undefined : changes.revision === revision) return changes;
    const [fault] = damaged.values();
    if (revision !== undefined)
      throw fault === undefined
        ? new BackupError(`${entry.name} and the changes after it lead to revision ${changes.revision} only`)
        : new BrokenChainError(fault.message, entry, reached);
    if (pieces.every((piece) => piece.to <= reached)) return changes;
    const others = (await readBackupCatalog(rest.place, files)).entries.filter((e) => e.line === entry.line);
    const beyond = findUnreachableSegment(entry, pieces, reached, others, moment);
    if (beyond === undefined) return changes;
    if (fault !== undefined) throw new BrokenChainError(fault.message, entry, reached);
    throw new SegmentsNotListedError(
      `changes from revision ${reached + 1} to ${beyond.from - 1} are missing in ${rest.place.name}`,
      entry,
      reached,
    );
  }
}
