/** Reads files that are used whole, so that a wrong name or an endless pipe cannot fill the memory. */
import { closeSync, fstatSync, openSync, readSync, statSync } from 'node:fs';

/** Far above any certificate, key, template, schema or configuration file. Their parsers may accept less. */
const settingsBytesMax = 32 * 1024 * 1024;
const chunkBytes = 64 * 1024;

/** Whether a path stands for another program's output, as `/dev/stdin` and a shell's `<(…)` do. */
export function isPipeName(path: string): boolean {
  if (/^\/(?:dev\/stdin$|(?:dev|proc\/self)\/fd\/)/.test(path)) return true;
  const stats = statSync(path, { throwIfNoEntry: false });
  return stats !== undefined && (stats.isFIFO() || stats.isSocket());
}

/** Like `readFileSync`. @throws its errors, or one with the code `ERR_FS_FILE_TOO_LARGE` for more than `bytesMax` */
export function readLimitedFile(path: string, bytesMax: number = settingsBytesMax): Buffer {
  const fd = openSync(path, 'r');
  try {
    const { size } = fstatSync(fd);
    const chunk = Buffer.allocUnsafe(chunkBytes);
    const parts: Buffer[] = [];
    for (let bytes = 0; Math.max(size, bytes) <= bytesMax;) {
      const length = readSync(fd, chunk);
      if (length === 0) return Buffer.concat(parts);
      parts.push(Buffer.from(chunk.subarray(0, length)));
      bytes += length;
    }
  } finally {
    closeSync(fd);
  }
  throw Object.assign(new Error(`read ${path}: file too large`), {
    code: 'ERR_FS_FILE_TOO_LARGE',
    syscall: 'read',
    path,
  });
}
