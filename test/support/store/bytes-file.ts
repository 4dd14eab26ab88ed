import type { DiskFile } from '../../../src/base/disk.ts';

/** A read-only file with this content. */
export function readOnlyFile(bytes: Uint8Array, path = 'x'): DiskFile {
  const no = (): never => {
    throw new Error('read only');
  };
  const read = (into: Uint8Array, at: number): number => {
    const part = bytes.subarray(at, at + into.length);
    into.set(part);
    return part.length;
  };
  return {
    path,
    size: () => bytes.length,
    read,
    write: no,
    truncate: no,
    allocate: no,
    sync: no,
    lock: no,
    close: () => undefined,
  };
}
