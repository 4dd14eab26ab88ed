/**
 * Stores the records of change segments, compressed and usually encrypted: first in memory, then in one temporary file
 * that disappears when the process exits.
 */
import type { Disk, DiskFile } from '../../base/disk.ts';
import { SparseBytes } from '../../base/sparse-bytes.ts';
import { openAnonymousDiskFile } from '../../host/disk/anonymous-file.ts';

/** Up to this many bytes stay in memory, so that most restores need no temporary directory. */
const memoryBytesMax = 32 * 1024 * 1024;

export class SegmentScratchFile {
  readonly #disk: Disk;
  readonly #memory = new SparseBytes();
  #file: DiskFile | undefined;

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  /**
   * Appends bytes.
   * @returns them as a readable file; closing it does nothing
   */
  add(bytes: Uint8Array, path: string): DiskFile {
    const size = bytes.length;
    if (this.#memory.length + size > memoryBytesMax) this.#file ??= openAnonymousDiskFile(this.#disk, 'segments');
    const target = this.#file ?? this.#memory;
    const from = this.#file?.size() ?? this.#memory.length;
    target.write(bytes, from);
    const read = (into: Uint8Array, at: number): number => {
      const part = into.subarray(0, Math.max(0, size - at));
      return part.length === 0 ? 0 : target.read(part, from + at);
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
    this.#file?.close();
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
