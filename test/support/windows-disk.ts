/**
 * Makes the in-memory disks enforce the Windows restrictions that Wine does not. `vitest.config.ts` enables this for the
 * crash tests, and `TSETCD_DISK=windows` for any test. Where Windows versions or file systems differ, the strictest
 * rule applies.
 *
 * - Nothing can be renamed over an open file.
 * - A directory cannot be renamed or removed while a file in it is open.
 * - An open file is not deleted until it is closed. Meanwhile its name is listed, and every use of the name fails.
 * - A file stays open until the disk threads have finished their jobs on it.
 * - Locks are mandatory: locked bytes cannot be read or written through another handle.
 * - Only a handle with write access can be synced.
 *
 * An open file can be renamed, since Node opens every file with FILE_SHARE_DELETE. Only a handle of another program
 * prevents that: `src/host/platform/file-system.ts` waits until that is closed.
 */
import { posix } from 'node:path';
import { DiskError, type Disk, type DiskFile } from '../../src/base/disk.ts';
import { createWindowsFileLock, type RangeLocks } from '../../src/host/disk/file-lock.ts';

interface Handle {
  path: string;
  /** The disk's crash count when the file was opened. The handle counts as closed after a later crash. */
  readonly epoch: number | undefined;
  isClosed: boolean;
  isDeleted: boolean;
  /** For each unfinished job that uses the file, the name of its thread. */
  readonly jobs: string[];
  /** Locked bytes, `[start, end)`. */
  locked: (readonly [number, number])[];
}
type RuledDisk = Disk & { readonly epoch?: number };

const handlesByDisk = new WeakMap<Disk, Set<Handle>>();
const handleByFile = new WeakMap<DiskFile, Handle>();
/**
 * The name of the thread whose `submit` is running. `MemoryDisk` runs jobs synchronously, so that thread's earlier jobs
 * count as finished, even if their callbacks have not run yet.
 */
let submittingThread: string | undefined;

const absolute = (path: string): string => posix.resolve('/', path);

function openHandles(disk: RuledDisk): Handle[] {
  const handles = handlesByDisk.get(disk) ?? new Set();
  for (const h of handles) if (h.epoch !== disk.epoch || (h.isClosed && h.jobs.length === 0)) handles.delete(h);
  return [...handles].filter((h) => !h.isClosed || h.jobs.some((thread) => thread !== submittingThread));
}

function handlesOn(disk: Disk, path: string): Handle[] {
  const wanted = absolute(path);
  return openHandles(disk).filter((h) => h.path === wanted);
}

function openFileBelow(disk: Disk, dir: string): string | undefined {
  const prefix = `${absolute(dir)}/`;
  return openHandles(disk).find((h) => h.path.startsWith(prefix))?.path;
}

function refuseIfDeleted(disk: Disk, op: string, path: string): void {
  if (handlesOn(disk, path).some((h) => h.isDeleted)) throw new DiskError({ code: 'EPERM', op, path });
}

function isLockedByOther(disk: Disk, own: Handle, start: number, end: number): boolean {
  for (const h of handlesByDisk.get(disk) ?? [])
    if (h !== own && h.epoch === own.epoch && h.path === own.path)
      if (h.locked.some(([from, to]) => from < end && start < to)) return true;
  return false;
}

/** Simulates the Windows calls `LockFileEx` and `UnlockFileEx` on one open file. */
export function rangeLocks(disk: Disk, file: DiskFile): RangeLocks {
  const handle = handleByFile.get(file) as Handle;
  return {
    tryLock(_fd, offset, length) {
      const end = length === 0 ? Infinity : offset + length;
      if (isLockedByOther(disk, handle, offset, end)) return false;
      handle.locked.push([offset, end]);
      return true;
    },
    unlock(_fd, offset) {
      handle.locked = handle.locked.filter(([start]) => start !== offset);
    },
  };
}

function applyFileRules(disk: RuledDisk, file: DiskFile, isWritable: boolean): void {
  const { path, read, write, lock, close } = file;
  const handle: Handle = {
    path: absolute(path),
    epoch: disk.epoch,
    isClosed: false,
    isDeleted: false,
    jobs: [],
    locked: [],
  };
  handlesByDisk.set(disk, (handlesByDisk.get(disk) ?? new Set<Handle>()).add(handle));
  handleByFile.set(file, handle);
  const refuseIfLocked = (op: string, position: number, length: number): void => {
    if (isLockedByOther(disk, handle, position, position + length)) throw new DiskError({ code: 'EBUSY', op, path });
  };

  file.read = (into, position) => {
    refuseIfLocked('read', position, into.length);
    return read.call(file, into, position);
  };
  file.write = (bytes, position) => {
    refuseIfLocked('write', position, bytes.length);
    write.call(file, bytes, position);
  };
  // Use the real Windows locking code, so that it chooses the byte range.
  file.lock = () => createWindowsFileLock(rangeLocks(disk, file))(0) && lock.call(file);
  file.close = () => {
    handle.isClosed = true;
    handle.locked = [];
    close.call(file);
  };
  if (!isWritable)
    file.sync = () => {
      throw new DiskError({ code: 'EPERM', op: 'sync', path });
    };
}

/** @param target  a disk, or the prototype of a class of disks */
export function applyWindowsRules(target: Disk): void {
  const { open, list, stat, rename, unlink, removeTree, thread } = target;

  target.open = function (this: Disk, path, options) {
    refuseIfDeleted(this, 'open', path);
    const file = open.call(this, path, options);
    applyFileRules(this, file, options.write);
    return file;
  };

  target.list = function (this: Disk, path) {
    const deleted = openHandles(this).filter((h) => h.isDeleted && posix.dirname(h.path) === absolute(path));
    return [...new Set([...list.call(this, path), ...deleted.map((h) => posix.basename(h.path))])].sort();
  };

  target.stat = function (this: Disk, path) {
    refuseIfDeleted(this, 'stat', path);
    return stat.call(this, path);
  };

  target.rename = function (this: Disk, from, to) {
    refuseIfDeleted(this, 'rename', from);
    const busy = handlesOn(this, to).length > 0 ? to : openFileBelow(this, from);
    if (busy !== undefined) throw new DiskError({ code: 'EPERM', op: 'rename', path: busy });
    rename.call(this, from, to);
    const [oldPath, newPath] = [absolute(from), absolute(to)];
    for (const handle of handlesByDisk.get(this) ?? []) if (handle.path === oldPath) handle.path = newPath;
  };

  target.unlink = function (this: Disk, path) {
    refuseIfDeleted(this, 'unlink', path);
    unlink.call(this, path);
    for (const handle of handlesOn(this, path)) handle.isDeleted = true;
  };

  target.removeTree = function (this: Disk, path) {
    refuseIfDeleted(this, 'remove', path);
    const busy = openFileBelow(this, path);
    if (busy !== undefined) throw new DiskError({ code: 'ENOTEMPTY', op: 'remove', path: busy });
    removeTree.call(this, path);
    for (const handle of handlesOn(this, path)) handle.isDeleted = true;
  };

  target.thread = function (this: Disk, name, urgent) {
    const started = thread.call(this, name, urgent);
    const { submit } = started;
    started.submit = (ops, done, brief) => {
      const used = ops.flatMap((op) => ('file' in op ? (handleByFile.get(op.file) ?? []) : []));
      const finish: typeof done = (error, syncMs) => {
        for (const { jobs } of used) jobs.splice(jobs.indexOf(name), 1);
        done(error, syncMs);
      };
      submittingThread = name;
      try {
        submit.call(started, ops, finish, brief);
      } finally {
        submittingThread = undefined;
      }
      for (const { jobs } of used) jobs.push(name);
    };
    return started;
  };
}
