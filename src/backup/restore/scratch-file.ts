/**
 * Stores the records of change segments, compressed and usually encrypted, in one temporary file that disappears when
 * the process exits.
 */
import type { Disk, DiskFile } from '../../base/disk.ts';
import { openAnonymousDiskFile } from '../../host/disk/anonymous-file.ts';

export class SegmentScratchFile {
  readonly #file: DiskFile;
  #used = 0;

  constructor(disk: Disk) {
    this.#file = openAnonymousDiskFile(disk, 'segments');
  }

  /**
   * Appends bytes.
   * @returns them as a readable file; closing it does nothing
   */
  add(bytes: Uint8Array, path: string): DiskFile {
    const from = this.#used;
    this.#file.write(bytes, from);
    this.#used += bytes.length;
    const size = bytes.length;
    const read = (into: Uint8Array, at: number): number => {
      const part = into.subarray(0, Math.max(0, size - at));
      return part.length === 0 ? 0 : this.#file.read(part, from + at);
    };
    return {
      path,
      size: () => size,
      read,
      write: throwUnsupported,
      truncate: throwUnsupported,
      allocate: throwUnsupported,
      sync: throwUnsupported,
      lock: throwUnsupported,
      close: () => undefined,
    };
  }

  close(): void {
    this.#file.close();
  }
}

function throwUnsupported(): never {
  throw new TypeError('stored change segments are read-only');
}

export function readWholeDiskFile(file: DiskFile): Buffer {
  const bytes = Buffer.allocUnsafe(file.size());
  for (let at = 0; at < bytes.length;) {
    const n = file.read(bytes.subarray(at), at);
    if (n === 0) throw new RangeError(`${file.path} has been truncated`);
    at += n;
  }
  return bytes;
}
