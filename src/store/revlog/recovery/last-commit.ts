/** Finds the commit at which a store would open, without changing a file or loading the index. */
import type { Disk } from '../../../base/disk.ts';
import { silentLog } from '../../../base/log.ts';
import { StoreCorruptError } from '../../backend.ts';
import { loadCheckpoint } from '../checkpoint/checkpoint.ts';
import { type CommitRecord, headerRecordBytes } from '../format.ts';
import { type CorruptRecordHandler, logStartPosition } from '../log-file.ts';
import { scanCorruptRangeAtOpen } from '../repair/salvage.ts';
import { SegmentReaderPool } from '../segment-readers.ts';
import { openLogFiles } from './open-log.ts';
import { findLogTail, readCommitRecord } from './recovery.ts';

/** The segments are read one after another, so few need to be open. */
const openSegmentsMax = 4;

/**
 * Returns undefined if nothing was ever committed.
 * @param needsSegmentEnds  see `OpenLogOptions`
 * @throws StoreCorruptError if the files do not form one log; NewerFormatError, DiskError
 */
export function readLastCommit(disk: Disk, dir: string, needsSegmentEnds = false): CommitRecord | undefined {
  const readers = new SegmentReaderPool(disk, openSegmentsMax);
  const options = { disk, dir, log: silentLog, readers, toleratesCorruption: true, keepsFiles: true, needsSegmentEnds };
  const { files, durable } = openLogFiles(options);
  try {
    const checkpoint = loadCheckpoint(disk, dir).loaded?.state;
    const originals = files.filter((file) => file.original);
    const indexed = originals.find((file) => file.last === checkpoint?.end.segment);
    if (checkpoint !== undefined && indexed === undefined && disk.stat(`${dir}/${checkpoint.pagesName}`) !== undefined)
      throw new StoreCorruptError({
        path: dir,
        offset: checkpoint.at.offset,
        what: `the log does not have commit ${checkpoint.commit}, to which the index checkpoint refers; if a copy was restored over existing files, restore it into an empty directory instead`,
      });
    for (const file of originals.reverse()) {
      const known = checkpoint && file === indexed ? readCommitRecord(file, checkpoint.at) : undefined;
      const passOver: CorruptRecordHandler = (_b, _at, offset) =>
        scanCorruptRangeAtOpen(file, offset, file.file.size(), { from: 0, to: Infinity }).next;
      const from = known?.at.offset ?? headerRecordBytes;
      const { commit } = findLogTail(file, from, file === files.at(-1) ? durable : logStartPosition, passOver);
      if (commit !== undefined) return commit;
    }
    return undefined;
  } finally {
    for (const { file } of files) file.close();
  }
}
