/** The error for background work that is not begun, or not continued, because it would fill the disk. */
import { DiskError } from '../../base/disk.ts';

/** Says how much more space to free in `dir` for `work`. */
export function noSpaceError(
  work: 'a rewrite' | 'an index checkpoint',
  dir: string,
  bytes: { readonly needed: number; readonly free: number },
): DiskError {
  const moreMb = Math.max(1, Math.ceil((bytes.needed - bytes.free) / 1e6));
  const op = `find ${bytes.needed} bytes (free ${moreMb} MB more) for ${work} in`;
  return new DiskError({ code: 'ENOSPC', op, path: dir });
}
