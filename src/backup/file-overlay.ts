import type { Disk, DiskFile } from '../base/disk.ts';

/**
 * A `Disk` on which opening the path of `file` returns `file`, whose content may differ from the real file at that
 * path.
 */
export function overlayFileOnDisk(disk: Disk, file: DiskFile): Disk {
  return {
    mkdir: (path, mode) => disk.mkdir(path, mode),
    open: (path, options) => (path === file.path ? file : disk.open(path, options)),
    list: (path) => disk.list(path),
    stat: (path) => (path === file.path ? { bytes: file.size(), isDirectory: false, mode: 0o600 } : disk.stat(path)),
    rename: (from, to) => disk.rename(from, to),
    unlink: (path) => disk.unlink(path),
    removeTree: (path) => disk.removeTree(path),
    syncDir: (path) => disk.syncDir(path),
    lock: (path) => disk.lock(path),
    freeBytes: (path) => disk.freeBytes(path),
    thread: (name) => disk.thread(name),
  };
}

/**
 * The same file under the path that the user knows, for messages. A file from a bucket is really in a temporary
 * directory.
 */
export function withDisplayPath(file: DiskFile, path: string): DiskFile {
  return {
    path,
    size: () => file.size(),
    read: (into, position) => file.read(into, position),
    write: (bytes, position) => file.write(bytes, position),
    truncate: (bytes) => file.truncate(bytes),
    allocate: (bytes) => file.allocate(bytes),
    sync: () => file.sync(),
    lock: () => file.lock(),
    close: () => file.close(),
  };
}
