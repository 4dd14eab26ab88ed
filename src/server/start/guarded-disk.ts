/** A disk that asks a guard before each operation on a path that could reach somebody else's files. */
import { type Disk, DiskError, type DiskOp, type DiskThread } from '../../base/disk.ts';

export interface DiskGuard {
  /** Whether files may be created, renamed, removed or opened for writing now. */
  mayChange(): boolean;
  /** Whether files may be opened for reading now. */
  mayRead(): boolean;
}

class RefusedOperationError extends DiskError {
  constructor(op: string, path: string) {
    super({ code: 'ESTALE', op, path });
  }
}

/** Whether an operation was refused, or has failed because the member's files were taken away after the check. */
export function isCausedByMissingFiles(error: unknown, guard: Pick<DiskGuard, 'mayChange'>): boolean {
  if (error instanceof RefusedOperationError) return true;
  return error instanceof DiskError && ['ENOENT', 'ENOTDIR'].includes(error.code) && !guard.mayChange();
}

/** Reads, writes and syncs of open files are not checked. */
export function guardDisk(disk: Disk, guard: DiskGuard): Disk {
  const checked = (op: string, path: string, isAllowed = guard.mayChange()): Disk => {
    if (!isAllowed) throw new RefusedOperationError(op, path);
    return disk;
  };
  return {
    open: (path, options) =>
      checked('open', path, options.write ? guard.mayChange() : guard.mayRead()).open(path, options),
    mkdir: (path, mode) => checked('mkdir', path).mkdir(path, mode),
    rename: (from, to) => checked('rename', from).rename(from, to),
    unlink: (path) => checked('unlink', path).unlink(path),
    removeTree: (path) => checked('remove', path).removeTree(path),
    lock: (path) => checked('lock', path).lock(path),
    list: (path) => disk.list(path),
    stat: (path) => disk.stat(path),
    syncDir: (path) => disk.syncDir(path),
    freeBytes: (path, withReserve) => disk.freeBytes(path, withReserve),
    // The only urgent thread is the WAL's. It cannot take a refusal, so the WAL asks before it starts a segment.
    thread: (name, urgent) => (urgent === true ? disk.thread(name, urgent) : guardThread(disk.thread(name), guard)),
  };
}

type NameChange = Extract<DiskOp, { kind: 'rename' | 'unlink' }>;
const isNameChange = (op: DiskOp): op is NameChange => op.kind === 'rename' || op.kind === 'unlink';

function guardThread(thread: DiskThread, guard: DiskGuard): DiskThread {
  return {
    submit(ops, done, brief) {
      const change = ops.find(isNameChange);
      if (change !== undefined && !guard.mayChange()) {
        const path = change.kind === 'rename' ? change.from : change.path;
        // The empty job keeps the callbacks in order.
        return thread.submit([], () => done(new RefusedOperationError(change.kind, path), 0));
      }
      if (ops.at(-1)?.kind !== 'syncDir') return thread.submit(ops, done, brief);
      const finish: typeof done = (error, syncMs) => {
        // A directory that has just been taken away cannot be synced, which is no failure of the disk.
        const isDirGone = error?.op === 'syncDir' && isCausedByMissingFiles(error, guard);
        done(isDirGone ? undefined : error, syncMs);
      };
      thread.submit(ops, finish, brief);
    },
    get pending() {
      return thread.pending;
    },
    close: () => thread.close(),
  };
}
