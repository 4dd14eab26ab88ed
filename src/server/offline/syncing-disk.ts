import type { Disk } from '../../base/disk.ts';

/** The same disk, on which every new file is synced as it is written (see `DiskFile.syncAsWritten`). */
export function withIncrementalSyncs(disk: Disk): Disk {
  return {
    open(path, options) {
      const file = disk.open(path, options);
      if (options.create === true) file.syncAsWritten?.();
      return file;
    },
    mkdir: (path, mode) => disk.mkdir(path, mode),
    list: (path) => disk.list(path),
    stat: (path) => disk.stat(path),
    rename: (from, to) => disk.rename(from, to),
    unlink: (path) => disk.unlink(path),
    removeTree: (path) => disk.removeTree(path),
    syncDir: (path) => disk.syncDir(path),
    lock: (path) => disk.lock(path),
    freeBytes: (path) => disk.freeBytes(path),
    thread: (name, urgent) => disk.thread(name, urgent),
  };
}
