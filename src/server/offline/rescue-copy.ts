/**
 * Copies a data directory before `cluster rescue` forces a new single-member cluster on it.
 *
 * A copy may already exist. If an interrupted attempt of the same rescue made it, it is reused, since it has the state
 * before that attempt. If it is from an earlier incident, it has an older state, so a new copy is made under another
 * name. The raft log distinguishes the two cases: until a client writes, the log differs from the same rescue's copy
 * only by the entries that the rescue and the following start appended.
 */
import { equalBytes } from '../../base/bytes.ts';
import { type Disk, DiskError } from '../../base/disk.ts';
import type { LocalRaftLog } from '../bootstrap/bootstrap-options.ts';
import { copyTreeDurably } from '../bootstrap/copy-tree.ts';
import { type DataDirPaths, resolveDataDirPaths } from '../bootstrap/data-dir.ts';
import { isForcedStartEntry, findRejoinableMembers } from '../fencing/raft-log.ts';
import { type Entry, EntryType } from '../../raft/types.ts';
import { parentDirPath } from '../../store/files.ts';
import { formatDiskError, withOfflineToolErrors, OfflineToolError } from './errors.ts';
import type { PersistedRaftState } from '../bootstrap/inspect-data-dir.ts';
import { readRaftState } from './migrate-data-dir.ts';
import type { OfflineToolContext } from './tool-context.ts';

/** Maximum number of copies of one directory; one member is very unlikely to have more. */
const copiesMax = 1000;

/** The path of a copy of the data directory, and the raft state in that copy. */
interface RescueCopy {
  readonly copy: string;
  readonly raft: PersistedRaftState;
}

type Reader = Pick<OfflineToolContext, 'disk' | 'storageLog'>;

/** The preferred name of a copy, and whether its WAL is in a separate directory next to it. */
interface CopyLocation {
  readonly wanted: string;
  readonly logIsElsewhere: boolean;
}

/** The default name for the copy of a data directory. */
export const defaultRescueCopyPath = (dataDir: string): string => `${dataDir}.${copySuffix}`;

const copySuffix = 'before-rescue';
/** The name of a copy inside the data directory, for when none can be created beside it. */
const innerRescueCopyPath = (dataDir: string): string => `${dataDir}/${copySuffix}`;
/** Whether an entry of a data directory is not the member's: a rescue copy, or the file system's `lost+found`. */
const isForeign = (name: string): boolean => name.startsWith(copySuffix) || name === 'lost+found';

/**
 * Copies a data directory, or finds an existing copy of exactly this state.
 *
 * @param wanted  the preferred name; if it is taken, a number is appended. If no copy can be created there, it is
 * created inside the data directory
 * @returns the name of the copy; a separate WAL directory is copied to `NAME.wal`
 * @throws OfflineToolError, DiskError
 */
export function ensureRescueCopy(
  tool: OfflineToolContext,
  paths: DataDirPaths,
  logIsElsewhere: boolean,
  wanted: string,
): string {
  const { disk } = tool;
  // If the raft log is unreadable, `readRaftState` throws and no copy is made. No copy is needed then, since `cluster
  // rescue` does not change an unreadable log.
  const kept = findMatchingCopy(tool, paths.dataDir, { wanted, logIsElsewhere }, readRaftState(tool, paths));
  if (kept !== undefined) return kept.copy;
  const inside = innerRescueCopyPath(paths.dataDir);
  const locations = canCreateCopyAt(disk, paths.dataDir, wanted) ? [wanted] : [inside, wanted];
  let full: DiskError | undefined;
  for (const location of locations)
    try {
      return copyTo(tool, paths, logIsElsewhere, location);
    } catch (error) {
      // If the copy failed for lack of space, try the next location, which may be on another volume.
      if (!(error instanceof DiskError) || (full === undefined && error.code !== 'ENOSPC')) throw error;
      full ??= error;
    }
  throw new OfflineToolError(
    `nothing was changed, since there is no space for a copy of ${paths.dataDir}${full === undefined ? '' : ` (${formatDiskError(full)})`}. ` +
      'Free some space on that disk, or copy the directory to a larger disk, run the rescue on that copy, and start the member from it',
    { cause: full, reason: 'noSpaceForCopy' },
  );
}

/** The space that a copy needs and the space available for it, in bytes. */
export interface RescueCopySpace {
  /** The size of the copy. An upper bound, since the unused tail of a WAL segment takes no disk space. */
  readonly bytes: number;
  readonly freeBytes: number;
}

/** @throws OfflineToolError */
export function measureRescueCopySpace(
  { disk }: OfflineToolContext,
  options: { readonly dataDir: string; readonly walDir: string },
): Promise<RescueCopySpace> {
  const { dataDir, walDir } = options;
  const measureBytes = (path: string): number => {
    const stat = disk.stat(path);
    return stat?.isDirectory === true ? sumBytes(path, disk.list(path)) : (stat?.bytes ?? 0);
  };
  const sumBytes = (path: string, names: readonly string[]): number =>
    names.reduce((sum, name) => sum + measureBytes(`${path}/${name}`), 0);
  return withOfflineToolErrors(() => ({
    bytes:
      sumBytes(
        dataDir,
        disk.list(dataDir).filter((name) => !isForeign(name)),
      ) + (walDir === '' ? 0 : measureBytes(walDir)),
    freeBytes: disk.freeBytes(dataDir),
  }));
}

function copyTo(tool: OfflineToolContext, paths: DataDirPaths, logIsElsewhere: boolean, location: string): string {
  const { disk } = tool;
  const names = candidateNames(location);
  const isTaken = (name: string): boolean =>
    disk.stat(name) !== undefined || (logIsElsewhere && disk.stat(rescueCopyWalPath(name)) !== undefined);
  // Do not reuse the numbers of removed copies: the highest number must be the newest copy.
  const copy = names[names.findLastIndex(isTaken) + 1];
  if (copy === undefined)
    throw new OfflineToolError(`${copiesMax} copies exist at ${location}.*: remove those that you no longer need`);
  // Copy the data directory after the WAL, so that its presence shows that the copy is complete.
  if (logIsElsewhere) copyDirAtomically(tool, paths.walDir, rescueCopyWalPath(copy));
  try {
    copyDirAtomically(tool, paths.dataDir, copy);
  } catch (error) {
    if (logIsElsewhere) disk.removeTree(rescueCopyWalPath(copy));
    throw error;
  }
  return copy;
}

/**
 * Finds the copy of the data directory that `cluster rescue` made, provided that no client has written since. The copy
 * has the original raft log, which can be compared with other members' logs. Returns undefined if there was no such
 * rescue, or if the copy was deleted.
 */
export function findPreRescueCopy(
  tool: OfflineToolContext,
  paths: DataDirPaths,
  logIsElsewhere: boolean,
  own: PersistedRaftState,
): RescueCopy | undefined {
  const kept = findMatchingCopy(
    tool,
    paths.dataDir,
    { wanted: defaultRescueCopyPath(paths.dataDir), logIsElsewhere },
    own,
  );
  return kept === undefined || kept.raft.wal.lastIndex === own.wal.lastIndex ? undefined : kept;
}

/**
 * Detects that the copy made by `cluster rescue` has newer data than the rescued directory, and returns the copy's
 * path. This happens if no client wrote to the rescued directory, and the member was then run from the copy to rejoin
 * peers that had recovered.
 */
export function findRescueCopyInUse(
  tool: Reader,
  paths: DataDirPaths,
  logIsElsewhere: boolean,
  own: LocalRaftLog,
): string | undefined {
  if (findRejoinableMembers(own.wal.entries).length === 0) return undefined;
  const where = { wanted: defaultRescueCopyPath(paths.dataDir), logIsElsewhere };
  // If the latest rescue's copy is unchanged, the member has not run from it. Other copies are from earlier incidents.
  if (findMatchingCopy(tool, paths.dataDir, where, own) !== undefined) return undefined;
  return findCopy(
    tool,
    paths.dataDir,
    where,
    (raft) => equalBytes(raft.wal.metadata, own.wal.metadata) && hasMore(raft, own),
  )?.copy;
}

/**
 * Whether the copy's log (`kept`) ends with an entry that the member's log (`own`) lacks. False if the entries cannot
 * be compared because a snapshot has replaced one of them.
 */
function hasMore(kept: PersistedRaftState, own: LocalRaftLog): boolean {
  const { lastIndex } = kept.wal;
  if (lastIndex > own.wal.lastIndex) return true;
  const [last, there] = [entryAt(kept, lastIndex), entryAt(own, lastIndex)];
  // Equal terms do not prove that the entries are equal, so compare their data, too. `cluster rescue` appends entries
  // without an election, in a term in which the other members may have written different ones.
  return last !== undefined && there !== undefined && (last.Term !== there.Term || !equalBytes(last.Data, there.Data));
}

const entryAt = ({ wal, snapshotIndex }: LocalRaftLog, index: number): Entry | undefined =>
  wal.entries[index - snapshotIndex - 1];

const candidateNames = (wanted: string): string[] =>
  Array.from({ length: copiesMax }, (_, i) => (i === 0 ? wanted : `${wanted}.${i + 1}`));
/**
 * Whether the path `copy` is writable and on the same file system as the data directory. The parent of a data directory
 * often belongs to root. If the data directory is a mounted volume, its parent is on another file system, which may be
 * too small or disappear with its container.
 */
function canCreateCopyAt(disk: Disk, dataDir: string, copy: string): boolean {
  const [inside, beside] = [`${innerRescueCopyPath(dataDir)}.try`, `${copy}.try`];
  try {
    disk.mkdir(inside, 0o700);
    disk.rename(inside, beside);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    disk.removeTree(inside);
    return false;
  }
  disk.removeTree(beside);
  return true;
}

export const rescueCopyWalPath = (copy: string): string => `${copy}.wal`;

/**
 * Finds an existing copy of the data directory that is still up to date. The member's raft log (`own`) must equal the
 * copy's, except for entries that an interrupted or just finished `cluster rescue` added.
 */
function findMatchingCopy(
  tool: Reader,
  dataDir: string,
  where: CopyLocation,
  own: LocalRaftLog,
): RescueCopy | undefined {
  return findCopy(tool, dataDir, where, (raft) => isPreRescueState(raft, own));
}

function findCopy(
  tool: Reader,
  dataDir: string,
  { wanted, logIsElsewhere }: CopyLocation,
  fits: (raft: PersistedRaftState) => boolean,
): RescueCopy | undefined {
  for (const copy of [...candidateNames(wanted), ...candidateNames(innerRescueCopyPath(dataDir))]) {
    if (tool.disk.stat(copy) === undefined) continue;
    const raft = readCopy(
      tool,
      resolveDataDirPaths({ dataDir: copy, walDir: logIsElsewhere ? rescueCopyWalPath(copy) : '' }),
    );
    if (raft !== undefined && fits(raft)) return { copy, raft };
  }
  return undefined;
}

/** Undefined if the directory contains no log. */
function readCopy(tool: Reader, paths: DataDirPaths): PersistedRaftState | undefined {
  try {
    return readRaftState(tool, paths);
  } catch (error) {
    if (error instanceof OfflineToolError || (error as DiskError).code !== undefined) return undefined;
    throw error;
  }
}

function isPreRescueState(kept: PersistedRaftState, own: LocalRaftLog): boolean {
  const { lastIndex } = kept.wal;
  const term = raftTermAtIndex(own, lastIndex);
  const since = own.wal.entries.slice(Math.max(0, lastIndex - own.snapshotIndex));
  // The first entry that `cluster rescue` appends is a configuration change. If another kind of entry follows the end
  // of the copy's log, the member was not rescued but rejoined its peers.
  const isRescue = since[0] === undefined || since[0].Type === EntryType.EntryConfChange;
  return (
    term !== undefined &&
    term === raftTermAtIndex(kept, lastIndex) &&
    !hasMore(kept, own) &&
    isRescue &&
    since.every(isForcedStartEntry)
  );
}

/** The term of the entry at an index; undefined if the log does not contain that entry, or no longer does. */
export const raftTermAtIndex = (raft: LocalRaftLog, index: number): number | undefined =>
  index === raft.snapshotIndex ? raft.snapshotTerm : entryAt(raft, index)?.Term;

/** Copies a directory, which appears under its name only when it is complete. */
function copyDirAtomically({ disk }: OfflineToolContext, from: string, to: string): void {
  const part = `${to}.part`;
  disk.removeTree(part);
  try {
    disk.mkdir(part, (disk.stat(from)?.mode ?? 0o700) & 0o777);
    for (const name of disk.list(from))
      if (!isForeign(name)) copyTreeDurably(disk, `${from}/${name}`, `${part}/${name}`);
    disk.syncDir(part);
  } catch (error) {
    disk.removeTree(part);
    throw error;
  }
  disk.rename(part, to);
  disk.syncDir(parentDirPath(to));
}
