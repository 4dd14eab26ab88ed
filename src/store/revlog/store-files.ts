/**
 * All files of the store as of one commit: the finished segments, and the last segment up to the end of the commit.
 * They are what a crash just after the commit would leave, so another member can open a copy of them as its own store.
 *
 * The index is included as of its last checkpoint, so that the other member only has to replay what was written since.
 * It is listed first, which also shortens the time for which its pages are pinned.
 *
 * The files stay on disk until `release`, even if a rewrite replaces them meanwhile. They must all be from the same
 * moment: a later rewrite of one segment may drop the record that a row was compacted, while an earlier version of
 * another segment still contains that row.
 */
import { basename } from 'node:path';
import type { Disk, DiskFile } from '../../base/disk.ts';
import { invariant } from '../../base/invariant.ts';
import type { ConfState } from '../../raft/types.ts';
import { type FileSizeAndCrc, StoreClosedError, type StoreFile, type StoreFiles } from '../backend.ts';
import { type CommitRecord, revlogFormatVersion } from './format.ts';
import { pinIndexFiles } from './checkpoint/index-copy.ts';
import type { LogSegmentFile } from './log-file.ts';
import type { SegmentStore } from './log-store.ts';
import type { StoreComponents } from './store-components.ts';

/**
 * If the log has grown by more than this since the last index checkpoint, a new checkpoint is taken first. That takes a
 * fraction of the time that a just-started member would need to replay those rows.
 */
const unindexedBytesMax = 1024 * 1024;

type FilesDependencies = Pick<
  StoreComponents,
  'disk' | 'dir' | 'log' | 'pages' | 'commits' | 'checkpoints' | 'fileHolders' | 'isDisposed' | 'isRetired'
>;

/**
 * Commits, and resolves with the store's files as of that commit once they can be read. Calls `fixed` with the commit's
 * consistent index and term, in the event loop turn in which the commit's content is determined.
 * @throws StoreClosedError, DiskError
 */
export async function commitAndPinFiles(
  parts: FilesDependencies,
  fixed: (index: number, term: number) => void,
): Promise<StoreFiles> {
  const { commits, checkpoints } = parts;
  const isClosed = (): boolean => parts.isDisposed || parts.isRetired;
  // Ignore a failed checkpoint, since the files are valid without it. Skip the checkpoint if the store is closed.
  if (checkpoints.bytesSince > unindexedBytesMax && !isClosed()) await checkpoints.next(false).catch(() => undefined);
  if (isClosed()) throw new StoreClosedError();
  let files: StoreFiles | undefined;
  commits.onNext((commit) => {
    if (parts.isRetired) return;
    files = new CommittedFiles(parts, commit);
    fixed(commit.consistentIndex, commit.consistentTerm);
  });
  try {
    await commits.committed();
  } catch (error) {
    files?.release();
    throw error;
  }
  if (parts.isRetired) throw new StoreClosedError();
  invariant(files !== undefined, 'a commit was made');
  return files;
}

class CommittedFiles implements StoreFiles {
  readonly #parts: FilesDependencies;
  readonly #pinned: readonly LogSegmentFile[];
  readonly consistentIndex: number;
  readonly consistentTerm: number;
  readonly confState: ConfState | undefined;
  readonly format = revlogFormatVersion;
  readonly files: readonly StoreFile[];
  #released = false;

  /**
   * Pins the store's files as of a commit. Must be called in the event loop turn in which the commit was encoded; the
   * files can be read once the commit is durable.
   */
  constructor(parts: FilesDependencies, commit: CommitRecord) {
    const { disk, dir, log, pages } = parts;
    const index = pinIndexFiles(disk, dir, pages);
    this.#parts = parts;
    parts.fileHolders.add(this);
    this.#pinned = log.pin();
    this.consistentIndex = commit.consistentIndex;
    this.consistentTerm = commit.consistentTerm;
    this.confState = commit.confState;
    const { tail } = log;
    this.files = [
      ...index,
      ...this.#pinned.map((file) => new Segment(disk, log, file, file === tail ? file.end : undefined)),
    ];
  }

  release(): void {
    if (this.#released) return;
    this.#released = true;
    for (const file of this.files) file.release?.();
    this.#parts.fileHolders.delete(this);
    this.#parts.log.unpin(this.#pinned);
  }
}

class Segment implements StoreFile {
  readonly #disk: Disk;
  readonly #log: SegmentStore;
  readonly #file: LogSegmentFile;
  /** End of the commit in the last segment, which is still growing; undefined = the whole file. */
  readonly #end: number | undefined;
  readonly name: string;
  readonly bytesAbout: number;
  #opened: DiskFile | undefined;
  #released = false;

  constructor(disk: Disk, log: SegmentStore, file: LogSegmentFile, end: number | undefined) {
    this.#disk = disk;
    this.#log = log;
    this.#file = file;
    this.#end = end;
    this.name = basename(file.path);
    this.bytesAbout = file.end;
  }

  get sum(): FileSizeAndCrc | undefined {
    return this.#end === undefined ? this.#file.sum : undefined;
  }
  set sum(sum: FileSizeAndCrc | undefined) {
    if (this.#end === undefined) this.#file.sum = sum;
  }

  open(): { readonly file: DiskFile; readonly bytes: number } {
    // Do not open the file after a close or release: its path may belong to another store by now.
    if (this.#log.isClosed || this.#released) throw new StoreClosedError();
    const file = this.#disk.open(this.#file.path, { write: false });
    this.#opened = file;
    return { file, bytes: this.#end ?? file.size() };
  }

  release(): void {
    this.#released = true;
    this.#opened?.close();
  }
}
