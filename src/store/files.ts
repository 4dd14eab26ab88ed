/** File operations that the write-ahead log, the store and their repairs share. */
import { dirname, sep } from 'node:path';
import { utf8Text } from '../base/bytes.ts';
import { DiskError, type Disk, type DiskFile, type DiskOp } from '../base/disk.ts';

/**
 * The most bytes of a large file written between two syncs: about 20 ms of disk work. A single sync of the whole file would
 * stall the write-ahead log, and so the clients, for 0.1 s or more.
 */
export const syncEveryBytes = 8 * 1024 * 1024;

/** Number of bytes copied at a time. */
const blockBytes = 1 << 20;

/** The directory of a path, which must be synced after a file was created or renamed in it. */
export function parentDirPath(path: string): string {
  return dirname(path);
}

/** The same path with `/` as its only separator. Windows accepts both; elsewhere a backslash is part of a name. */
export function withForwardSlashes(path: string): string {
  return path.replaceAll(sep, '/');
}

/** Creates a directory and its missing parents durably. @throws DiskError */
export function makeDirsDurably(disk: Disk, path: string, mode: number): void {
  const created: string[] = [];
  for (let at = path; disk.stat(at) === undefined && parentDirPath(at) !== at; at = parentDirPath(at)) created.push(at);
  disk.mkdir(path, mode);
  for (const dir of created) disk.syncDir(parentDirPath(dir));
}

/** The first `bytesMax` bytes of a file, as text. @throws DiskError */
export function readFileHeadText(disk: Disk, path: string, bytesMax: number): string {
  const file = disk.open(path, { write: false });
  try {
    const bytes = new Uint8Array(Math.min(bytesMax, file.size()));
    file.read(bytes, 0);
    return utf8Text(bytes);
  } finally {
    file.close();
  }
}

/**
 * Deletes a file that is no longer needed. Returns false on a disk error instead of throwing, since leftover files are
 * deleted again when the WAL or store is next opened.
 */
export function tryUnlink(disk: Disk, path: string): boolean {
  try {
    disk.unlink(path);
    return true;
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    return false;
  }
}

/**
 * Copies the first `bytes` of a file to the same position in another, which may be the same file.
 * Synchronous. @throws DiskError
 */
export function copyFileBytes(from: DiskFile, into: DiskFile, bytes: number): void {
  const block = new Uint8Array(Math.min(blockBytes, Math.max(1, bytes)));
  for (let at = 0; at < bytes;) {
    const n = from.read(block.subarray(0, Math.min(block.length, bytes - at)), at);
    if (n === 0) throw new DiskError({ code: 'EIO', op: 'read', path: from.path });
    into.write(block.subarray(0, n), at);
    at += n;
  }
}

/** The length of a file without the zeros at its end. */
export function lengthWithoutTrailingZeros(file: DiskFile): number {
  const block = new Uint8Array(blockBytes);
  let end = 0;
  for (let at = 0; ;) {
    const n = file.read(block, at);
    if (n === 0) return end;
    let used = n;
    while (used > 0 && block[used - 1] === 0) used--;
    if (used !== 0) end = at + used;
    at += n;
  }
}

/** Submits a job to a disk thread; returns false if the thread is closed. */
export type SubmitDiskJob = (ops: readonly DiskOp[], done: (error: DiskError | undefined) => void) => boolean;

export interface BackgroundRemovalOptions {
  readonly disk: Disk;
  readonly dir: string;
  /**
   * A temporary name in the same parent directory. The directory is renamed to it immediately, and deleted from there.
   * A failure or a crash may leave files under this name.
   */
  readonly aside: string;
  readonly submit: SubmitDiskJob;
  readonly done?: () => void;
}

/**
 * Removes a directory of large files, if it exists. A disk thread frees their blocks, which takes milliseconds per
 * file.
 */
export function removeDirInBackground({
  disk,
  dir,
  aside: wanted,
  submit,
  done = () => undefined,
}: BackgroundRemovalOptions): void {
  let aside = wanted;
  let names: readonly string[];
  try {
    if (disk.stat(dir) === undefined) return done();
    for (let n = 2; disk.stat(aside) !== undefined; n++) aside = `${wanted}-${n}`;
    disk.rename(dir, aside);
    names = disk.list(aside);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    return done();
  }
  let left = names.length;
  const removed = (): void => {
    if (--left > 0) return;
    tryRemoveTree(disk, aside);
    done();
  };
  if (left === 0) removed();
  for (const name of names) if (!submit([{ kind: 'unlink', path: `${aside}/${name}` }], removed)) return;
}

function tryRemoveTree(disk: Disk, dir: string): void {
  try {
    disk.removeTree(dir);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
  }
}
