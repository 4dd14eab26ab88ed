/**
 * Remembers across restarts which segments are corrupt. The note is an empty file, `SEGMENT.seg.corrupt`, which can be
 * created even on a full disk, and which earlier releases ignore. It only makes the next start examine the segment, so
 * a stale note is harmless, and the scrub makes up for a missing one. No function here throws a disk error.
 */
import { DiskError } from '../../../base/disk.ts';
import { tryUnlink } from '../../files.ts';
import type { LogSegmentFile } from '../log-file.ts';
import type { StoreContext } from '../store-context.ts';

const suffix = '.corrupt';

/** Whether this store writes notes. The directory of a retired one may already belong to its successor. */
const ownsNotes = ({ options, isRetired, isDisposed }: StoreContext): boolean =>
  options.notesCorruption === true && !isRetired && !isDisposed;

export function writeCorruptionNote(parts: StoreContext, file: LogSegmentFile): void {
  const { disk, dir, housekeeping } = parts;
  const path = `${file.path}${suffix}`;
  if (!ownsNotes(parts)) return;
  try {
    if (disk.stat(path) !== undefined) return;
    disk.open(path, { write: true, create: true }).close();
    housekeeping.thread.submit([{ kind: 'syncDir', path: dir }], () => undefined);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
  }
}

export function removeCorruptionNote(parts: StoreContext, file: LogSegmentFile): void {
  if (ownsNotes(parts)) tryUnlink(parts.disk, `${file.path}${suffix}`);
}

/** Returns the segments that have a note, and removes the notes of those that no longer exist. */
export function readCorruptionNotes(parts: StoreContext): LogSegmentFile[] {
  const { disk, dir, log } = parts;
  if (!ownsNotes(parts)) return [];
  try {
    return disk.list(dir).flatMap((name) => {
      if (!name.endsWith(`.seg${suffix}`)) return [];
      const file = log.files.find(({ path }) => `${path}${suffix}` === `${dir}/${name}`);
      if (file === undefined) tryUnlink(disk, `${dir}/${name}`);
      return file ?? [];
    });
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    return [];
  }
}
