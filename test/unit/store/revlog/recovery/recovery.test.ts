// Tests finding commit records by their content, at any offset in a large file.
import { expect, it } from 'vitest';
import { MemoryDisk } from '../../../../../src/base/memory-disk.ts';
import { type CommitRecord, encodeCommitRecord } from '../../../../../src/store/revlog/format.ts';
import { LogSegmentFile, logStartPosition } from '../../../../../src/store/revlog/log-file.ts';
import {
  isDurableBeyond,
  findFirstCommitRecord,
  readCommitRecord,
} from '../../../../../src/store/revlog/recovery/recovery.ts';
import { headerOf } from '../log-fixture.ts';

const megabyte = 1 << 20;
const commitAt = (offset: number, more: Partial<CommitRecord> = {}): CommitRecord => ({
  number: 9,
  at: { segment: 3, offset },
  before: { segment: 3, offset: offset - 10 },
  consistentIndex: 5,
  consistentTerm: 1,
  confState: undefined,
  lastMain: 7,
  liveRows: 1,
  rowCost: 0,
  highWaterPages: 0,
  bucketBytes: Array.from({ length: 9 }, () => 0),
  imageSegment: 1,
  ...more,
});

/** Creates a zero-filled segment file that contains only the given commit records. */
function fileWith(commits: readonly CommitRecord[], bytes = 9 * megabyte): LogSegmentFile {
  const disk = new MemoryDisk({ defer: (fn) => fn() });
  const file = new LogSegmentFile('/segment', disk.open('/segment', { write: true, create: true }), headerOf(3));
  file.file.truncate(bytes);
  for (const c of commits) file.file.write(encodeCommitRecord(c), c.at.offset);
  return file;
}

it.each([
  96,
  4 * megabyte - 172,
  4 * megabyte - 100,
  4 * megabyte - 20,
  4 * megabyte - 12,
  4 * megabyte - 5,
  4 * megabyte,
  8 * megabyte - 90,
])('findFirstCommitRecord finds a commit at offset %d', (offset) => {
  const commit = commitAt(offset);
  const file = fileWith([commit]);
  expect(findFirstCommitRecord(file)).toEqual(commit);
  expect(readCommitRecord(file, commit.at)).toEqual(commit);
  expect(readCommitRecord(file, { segment: 3, offset: offset + 1 })).toBeUndefined();
  expect(readCommitRecord(file, { segment: 4, offset })).toBeUndefined();
  // A commit record proves that the log was durable up to the end of the previous commit.
  expect([isDurableBeyond(file, 0), isDurableBeyond(file, offset - 11)]).toEqual([true, true]);
  expect([isDurableBeyond(file, offset - 10), isDurableBeyond(file, offset + 1)]).toEqual([false, false]);
});

it('findFirstCommitRecord skips commits whose recorded position differs from the actual one', () => {
  const commit = commitAt(5000);
  const elsewhere = encodeCommitRecord(commitAt(900));
  const file = fileWith([commit, commitAt(9000)]);
  // Misplaced commit records can occur inside a value, or in data copied from another segment.
  file.file.write(elsewhere, 1200);
  file.file.write(encodeCommitRecord(commitAt(2000, { at: { segment: 2, offset: 2000 } })), 2000);
  file.file.write(Buffer.from('TSCOMMIT'), 3);
  file.file.write(Buffer.from('TSCOMMIT'), 4000);
  expect(findFirstCommitRecord(file)).toEqual(commit);
  file.file.write(Buffer.of(1), 5000 + 40);
  expect(findFirstCommitRecord(file)?.at.offset).toBe(9000);
  expect(findFirstCommitRecord(fileWith([], 4 * megabyte + 70))).toBeUndefined();
  expect(isDurableBeyond(fileWith([commitAt(500, { before: logStartPosition })]), 96)).toBe(false);
});

it('findFirstCommitRecord finds a commit at the end of the file unless it is truncated', () => {
  const commit = commitAt(4 * megabyte - 50);
  const bytes = encodeCommitRecord(commit).length;
  expect(findFirstCommitRecord(fileWith([commit], 4 * megabyte - 50 + bytes))).toEqual(commit);
  const cut = fileWith([commit]);
  cut.file.truncate(4 * megabyte - 50 + bytes - 1);
  expect(findFirstCommitRecord(cut)).toBeUndefined();
});
