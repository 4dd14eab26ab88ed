/**
 * Creates a data directory safely. Until it is complete, it contains the file `member/incomplete`,
 * and a server refuses it (rules D-11, F-12). So after a crash, the directory is either refused or
 * complete.
 */
import type { Disk } from '../../base/disk.ts';
import { makeDirsDurably } from '../../store/files.ts';
import {
  type DataDirPaths,
  resolveDataDirPaths,
  incompleteMarkerFile,
  detectIncompleteDataDir,
} from '../bootstrap/data-dir.ts';
import { OfflineToolError } from './errors.ts';

const dirMode = 0o700;

/** @throws OfflineToolError with etcdutl's message when the directory is not empty */
export function checkNewDataDir(disk: Disk, dataDir: string, walDir: string): void {
  const existing = disk.stat(dataDir);
  if (existing !== undefined && (!existing.isDirectory || disk.list(dataDir).length > 0))
    throw notEmpty(
      dataDir,
      existing.isDirectory ? explainNotEmpty(disk, dataDir, walDir) : { reason: 'dataDirIsFile', hint: 'it is a file' },
    );
  if (walDir !== '' && disk.stat(walDir) !== undefined)
    throw new OfflineToolError(`wal-dir ${JSON.stringify(walDir)} exists`);
}

interface Explanation {
  readonly reason: string;
  readonly hint: string;
}

const notEmpty = (dataDir: string, explanation: Explanation): OfflineToolError =>
  new OfflineToolError(`data-dir ${JSON.stringify(dataDir)} not empty or could not be read`, explanation);

const beingWritten: Explanation = {
  reason: 'dataDirBeingWritten',
  hint: 'another restore or conversion is writing into it: wait until it has finished',
};

function explainNotEmpty(disk: Disk, dataDir: string, walDir: string): Explanation {
  const { memberDir } = resolveDataDirPaths({ dataDir, walDir });
  const incomplete = detectIncompleteDataDir(disk, { memberDir });
  if (incomplete === 'being written') return beingWritten;
  if (incomplete === 'left')
    return {
      reason: 'dataDirIncomplete',
      hint: 'an earlier restore or conversion into it did not finish: remove it, and try again',
    };
  return disk.stat(memberDir) === undefined
    ? {
        reason: 'dataDirNotEmpty',
        hint: 'the directory must be empty; if it is a mount point, which contains lost+found, use a new subdirectory',
      }
    : {
        reason: 'dataDirHasMember',
        hint: 'it has the data of a member: move it elsewhere, and keep it until the restore is verified',
      };
}

export interface IncompleteDataDir {
  readonly paths: DataDirPaths;
  /** Marks the directory as complete. Call this once all its files are synced. */
  complete(): void;
  /** Releases the directory's lock. Always call this at the end, even after a failure. */
  release(): void;
}

/**
 * Creates the directory, and the file that marks it as incomplete. Call this after `checkNewDataDir`.
 * @throws OfflineToolError when another process has begun to use the directory since
 */
export function createIncompleteDataDir(disk: Disk, dataDir: string, walDir: string): IncompleteDataDir {
  const paths = resolveDataDirPaths({ dataDir, walDir });
  const path = `${paths.memberDir}/${incompleteMarkerFile}`;
  makeDirsDurably(disk, paths.memberDir, dirMode);
  const mark = disk.open(path, { write: true, create: true });
  // Windows deletes a file only when it is closed.
  const removeMarker = (): void => {
    if (disk.stat(path) !== undefined) disk.unlink(path);
    mark.close();
  };
  if (!mark.lock()) {
    mark.close();
    throw notEmpty(dataDir, beingWritten);
  }
  if (disk.list(paths.memberDir).some((name) => name !== incompleteMarkerFile)) {
    removeMarker();
    throw notEmpty(dataDir, explainNotEmpty(disk, dataDir, walDir));
  }
  makeDirsDurably(disk, paths.snapDir, dirMode);
  disk.syncDir(paths.memberDir);
  return {
    paths,
    complete() {
      for (const dir of [paths.snapDir, paths.memberDir, dataDir]) disk.syncDir(dir);
      removeMarker();
      disk.syncDir(paths.memberDir);
    },
    release: () => mark.close(),
  };
}
