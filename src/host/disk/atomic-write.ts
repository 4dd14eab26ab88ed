/** Replaces files atomically outside a data directory, where other processes may write the same file. */
import { closeSync, fchmodSync, fsyncSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { replaceFile, type ReplaceFileDisk } from '../../base/replace-file.ts';
import { renamePath, syncDirectoryIfSupported } from '../platform/file-system.ts';

export interface AtomicWriteOptions {
  /** Permissions of the file; default 0o600. */
  readonly mode?: number;
  /** A temporary path in the same directory that no other process uses; default `PATH.PID.tmp`. */
  readonly temporary?: string;
}

/**
 * Writes a small file atomically and durably, with its final permissions from the beginning. Replaces a link of
 * that name rather than follow it.
 * @throws the system's error
 */
export function writeFileAtomically(
  path: string,
  content: string | Uint8Array,
  { mode, temporary = `${path}.${process.pid}.tmp` }: AtomicWriteOptions = {},
): void {
  try {
    // An earlier process with the same PID may have left this file behind.
    rmSync(temporary, { force: true });
    replaceFile(userFiles(mode), path, typeof content === 'string' ? Buffer.from(content) : content, { temporary });
  } catch (error) {
    // Remove the temporary file: it may contain part of a private key, and wastes space on a full disk.
    rmSync(temporary, { force: true });
    throw error;
  }
}

function userFiles(mode: number | undefined): ReplaceFileDisk {
  return {
    open(path) {
      const fd = openSync(path, 'wx', mode ?? 0o600);
      return {
        write(bytes) {
          // The umask may have removed permission bits.
          if (mode !== undefined) fchmodSync(fd, mode);
          writeFileSync(fd, bytes);
        },
        sync: () => fsyncSync(fd),
        close: () => closeSync(fd),
      };
    },
    rename: renamePath,
    syncDir: syncDirectoryIfSupported,
  };
}
