/**
 * Copies a data directory before a rescue changes it.
 *
 * When an interrupted rescue is repeated, it finds its own copy and keeps it, since that shows the
 * directory before the first attempt. A copy from an earlier accident shows an older state, so the
 * new copy gets another name. The raft log tells them apart: until something is written, it only gets
 * entries that belong to the rescue and the start after it.
 */
import { equalBytes } from '../../base/bytes.ts';
import { type Disk, DiskError } from '../../base/disk.ts';
import type { OwnLog } from '../bootstrap/bootstrap-options.ts';
import { copyTree } from '../bootstrap/copy-tree.ts';
import { type DataPaths, dataPaths } from '../bootstrap/data-dir.ts';
import { isOfLoneStart, leftUnwritten } from '../bootstrap/left-unwritten.ts';
import { type Entry, EntryType } from '../../raft/types.ts';
import { parentOf } from '../../store/files.ts';
import { diskText, offline, OfflineError } from './errors.ts';
import { type RaftState, readRaftState } from './move.ts';
import type { Tool } from './tool.ts';

/** Maximum number of copies beside one directory; more can hardly belong to one member. */
const copiesMax = 1000;

/** The path of a copy, and its log. */
interface Kept {
  readonly copy: string;
  readonly raft: RaftState;
}

type Reader = Pick<Tool, 'disk' | 'storageLog'>;

/** The preferred name of a copy, and whether its log lies beside it. */
interface Where {
  readonly wanted: string;
  readonly logIsElsewhere: boolean;
}

/** The default name for the copy of a data directory. */
export const copyNameOf = (dataDir: string): string => `${dataDir}.${copyEnding}`;

const copyEnding = 'before-rescue';
/** The name of a copy inside the data directory, for when none can be created beside it. */
const innerNameOf = (dataDir: string): string => `${dataDir}/${copyEnding}`;
/**
 * Whether an entry of a data directory does not belong to the member: a copy, or a folder that file
 * systems create at their top.
 */
const isForeign = (name: string): boolean => name.startsWith(copyEnding) || name === 'lost+found';

/**
 * Copies a data directory, or finds an existing copy of exactly this state.
 *
 * @param wanted  the preferred name; if it is taken, a number is added. If nothing can lie there,
 * the copy lies in the data directory itself
 * @returns the name of the copy; a log in another directory is copied to `NAME.wal`
 * @throws OfflineError, DiskError
 */
export function keepCopy(tool: Tool, paths: DataPaths, logIsElsewhere: boolean, wanted: string): string {
  const { disk } = tool;
  // The rescue will not change a log that it cannot read, so no copy is needed.
  const kept = copyBefore(tool, paths.dataDir, { wanted, logIsElsewhere }, readRaftState(tool, paths));
  if (kept !== undefined) return kept.copy;
  const inside = innerNameOf(paths.dataDir);
  const places = mayLieAt(disk, paths.dataDir, wanted) ? [wanted] : [inside, wanted];
  let full: DiskError | undefined;
  for (const place of places)
    try {
      return copyTo(tool, paths, logIsElsewhere, place);
    } catch (error) {
      // The volume may be full, but there may be space beside the data directory.
      if (!(error instanceof DiskError) || (full === undefined && error.code !== 'ENOSPC')) throw error;
      full ??= error;
    }
  throw new OfflineError(
    `nothing was changed, since there is no place for a copy of ${paths.dataDir}${full === undefined ? '' : ` (${diskText(full)})`}. ` +
      'Free some space there, or copy the directory to a larger disk, and rescue and start it there',
    { cause: full },
  );
}

/** What a copy needs, and what is free for it, in bytes. */
export interface CopyRoom {
  /** At most: the unused rest of a log segment takes no space. */
  readonly bytes: number;
  readonly freeBytes: number;
}

/** @throws OfflineError */
export function copyRoom({ disk }: Tool, options: { readonly dataDir: string; readonly walDir: string }): Promise<CopyRoom> {
  const { dataDir, walDir } = options;
  const sizeOf = (path: string): number => {
    const stat = disk.stat(path);
    return stat?.isDirectory === true ? sumOf(path, disk.list(path)) : (stat?.bytes ?? 0);
  };
  const sumOf = (path: string, names: readonly string[]): number => names.reduce((sum, name) => sum + sizeOf(`${path}/${name}`), 0);
  return offline(() => ({
    bytes:
      sumOf(
        dataDir,
        disk.list(dataDir).filter((name) => !isForeign(name)),
      ) + (walDir === '' ? 0 : sizeOf(walDir)),
    freeBytes: disk.freeBytes(dataDir),
  }));
}

function copyTo(tool: Tool, paths: DataPaths, logIsElsewhere: boolean, place: string): string {
  const { disk } = tool;
  const names = namesOf(place);
  const isTaken = (name: string): boolean => disk.stat(name) !== undefined || (logIsElsewhere && disk.stat(logCopyOf(name)) !== undefined);
  // Also when earlier ones were removed: the highest number is the newest copy.
  const copy = names[names.findLastIndex(isTaken) + 1];
  if (copy === undefined) throw new OfflineError(`${copiesMax} copies lie at ${place}.*: remove those that nobody needs`);
  // Copy the directory last: its presence shows that the copy is complete.
  if (logIsElsewhere) copyWhole(tool, paths.walDir, logCopyOf(copy));
  try {
    copyWhole(tool, paths.dataDir, copy);
  } catch (error) {
    if (logIsElsewhere) disk.removeTree(logCopyOf(copy));
    throw error;
  }
  return copy;
}

/**
 * The copy from before a rescue, if nothing was written since; its log can still be compared with the
 * logs of others. Undefined without such a rescue, or when its copy is gone.
 */
export function copyBeforeRescue(tool: Tool, paths: DataPaths, logIsElsewhere: boolean, own: RaftState): Kept | undefined {
  const kept = copyBefore(tool, paths.dataDir, { wanted: copyNameOf(paths.dataDir), logIsElsewhere }, own);
  return kept === undefined || kept.raft.wal.lastIndex === own.wal.lastIndex ? undefined : kept;
}

/**
 * The copy that the member has run with instead of its rescued directory, in which nothing was written.
 * That is how it returns when the others have come back. The copy is then the newer one.
 */
export function copyInUse(tool: Reader, paths: DataPaths, logIsElsewhere: boolean, own: OwnLog): string | undefined {
  if (leftUnwritten(own.wal.entries).length === 0) return undefined;
  const where = { wanted: copyNameOf(paths.dataDir), logIsElsewhere };
  // Beside a copy of the latest rescue, the others are from earlier accidents.
  if (copyBefore(tool, paths.dataDir, where, own) !== undefined) return undefined;
  return findCopy(tool, paths.dataDir, where, (raft) => equalBytes(raft.wal.metadata, own.wal.metadata) && hasMore(raft, own))?.copy;
}

/** Whether a log ends with an entry that the other lacks, as far as that can still be told. */
function hasMore(kept: RaftState, own: OwnLog): boolean {
  const { lastIndex } = kept.wal;
  if (lastIndex > own.wal.lastIndex) return true;
  const [last, there] = [entryAt(kept, lastIndex), entryAt(own, lastIndex)];
  // The entries of a rescue have a term that the others may still use.
  return last !== undefined && there !== undefined && (last.Term !== there.Term || !equalBytes(last.Data, there.Data));
}

const entryAt = ({ wal, snapshotIndex }: OwnLog, index: number): Entry | undefined => wal.entries[index - snapshotIndex - 1];

const namesOf = (wanted: string): string[] => Array.from({ length: copiesMax }, (_, i) => (i === 0 ? wanted : `${wanted}.${i + 1}`));
/**
 * Whether the copy can have this name. The parent of a data directory often belongs to root; or the
 * directory is a mounted volume, and its parent belongs to another file system, which may be too
 * small, or disappear with its container.
 */
function mayLieAt(disk: Disk, dataDir: string, copy: string): boolean {
  const [inside, beside] = [`${innerNameOf(dataDir)}.try`, `${copy}.try`];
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

export const logCopyOf = (copy: string): string => `${copy}.wal`;

/**
 * Finds the copy that shows the directory as it is now, or as it was before an interrupted or just
 * finished rescue.
 */
function copyBefore(tool: Reader, dataDir: string, where: Where, own: OwnLog): Kept | undefined {
  return findCopy(tool, dataDir, where, (raft) => showsBefore(raft, own));
}

function findCopy(tool: Reader, dataDir: string, { wanted, logIsElsewhere }: Where, fits: (raft: RaftState) => boolean): Kept | undefined {
  for (const copy of [...namesOf(wanted), ...namesOf(innerNameOf(dataDir))]) {
    if (tool.disk.stat(copy) === undefined) continue;
    const raft = readCopy(tool, dataPaths({ dataDir: copy, walDir: logIsElsewhere ? logCopyOf(copy) : '' }));
    if (raft !== undefined && fits(raft)) return { copy, raft };
  }
  return undefined;
}

/** Undefined when the folder contains no log. */
function readCopy(tool: Reader, paths: DataPaths): RaftState | undefined {
  try {
    return readRaftState(tool, paths);
  } catch (error) {
    if (error instanceof OfflineError || (error as DiskError).code !== undefined) return undefined;
    throw error;
  }
}

function showsBefore(kept: RaftState, own: OwnLog): boolean {
  const { lastIndex } = kept.wal;
  const term = termAt(own, lastIndex);
  const since = own.wal.entries.slice(Math.max(0, lastIndex - own.snapshotIndex));
  // A member that went on with this copy instead, beside the others, has other entries there.
  const isRescue = since[0] === undefined || since[0].Type === EntryType.EntryConfChange;
  return term !== undefined && term === termAt(kept, lastIndex) && !hasMore(kept, own) && isRescue && since.every(isOfLoneStart);
}

/** The term of the entry at an index; undefined when the log does not have it, or no longer. */
export const termAt = (raft: OwnLog, index: number): number | undefined =>
  index === raft.snapshotIndex ? raft.snapshotTerm : entryAt(raft, index)?.Term;

/** Copies a folder; it appears under its name only when it is complete. */
function copyWhole({ disk }: Tool, from: string, to: string): void {
  const part = `${to}.part`;
  disk.removeTree(part);
  try {
    disk.mkdir(part, (disk.stat(from)?.mode ?? 0o700) & 0o777);
    for (const name of disk.list(from)) if (!isForeign(name)) copyTree(disk, `${from}/${name}`, `${part}/${name}`);
    disk.syncDir(part);
  } catch (error) {
    disk.removeTree(part);
    throw error;
  }
  disk.rename(part, to);
  disk.syncDir(parentOf(to));
}
