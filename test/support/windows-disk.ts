/**
 * Windows mode of the in-memory disks: they refuse what Windows refuses and Wine lets pass. `vitest.config.ts` runs the
 * crash tests in it, and `TSETCD_DISK=windows` any test.
 *
 * Node opens every file with FILE_SHARE_DELETE, so an open file can be renamed and deleted. But:
 * - nothing can be renamed over an open file;
 * - a directory cannot be renamed or removed while a file in it is open;
 * - a deleted file keeps its name until it is closed, and that name cannot be used meanwhile;
 * - only a handle with write access can be synced.
 *
 * Locks are mandatory too, but ours cover no byte of a file (`test/unit/host/disk/file-lock.test.ts`).
 */
import { posix } from 'node:path';
import { DiskError, type Disk } from '../../src/base/disk.ts';

interface Handle {
  path: string;
  /** A crash of a simulated disk closes all handles. */
  readonly epoch: number | undefined;
}
type RuledDisk = Disk & { readonly epoch?: number };

const handlesByDisk = new WeakMap<Disk, Set<Handle>>();
const absolute = (path: string): string => posix.resolve('/', path);

function openHandles(disk: RuledDisk): Set<Handle> {
  const handles = handlesByDisk.get(disk) ?? new Set();
  handlesByDisk.set(disk, handles);
  for (const handle of handles) if (handle.epoch !== disk.epoch) handles.delete(handle);
  return handles;
}

const isOpen = (disk: Disk, path: string): boolean => [...openHandles(disk)].some((h) => h.path === absolute(path));
const openFileBelow = (disk: Disk, dir: string): string | undefined =>
  [...openHandles(disk)].find((h) => h.path.startsWith(`${absolute(dir)}/`))?.path;

/** @param target  a disk, or the prototype of a class of disks */
export function applyWindowsRules(target: Disk): void {
  const { open, rename, removeTree } = target;

  target.open = function (this: RuledDisk, path, options) {
    if (isOpen(this, path) && this.stat(path) === undefined) throw new DiskError({ code: 'EPERM', op: 'open', path });
    const file = open.call(this, path, options);
    const handle = { path: absolute(path), epoch: this.epoch };
    const handles = openHandles(this).add(handle);
    const { close } = file;
    file.close = () => {
      handles.delete(handle);
      close.call(file);
    };
    if (!options.write)
      file.sync = () => {
        throw new DiskError({ code: 'EPERM', op: 'sync', path });
      };
    return file;
  };

  target.rename = function (this: RuledDisk, from, to) {
    const busy = isOpen(this, to) ? to : openFileBelow(this, from);
    if (busy !== undefined) throw new DiskError({ code: 'EPERM', op: 'rename', path: busy });
    rename.call(this, from, to);
    for (const handle of openHandles(this)) if (handle.path === absolute(from)) handle.path = absolute(to);
  };

  target.removeTree = function (this: RuledDisk, path) {
    const busy = openFileBelow(this, path);
    if (busy !== undefined) throw new DiskError({ code: 'ENOTEMPTY', op: 'remove', path: busy });
    removeTree.call(this, path);
  };
}
