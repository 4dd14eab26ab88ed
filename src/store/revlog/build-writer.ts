/**
 * Writes a store that is being built, on the calling thread. Segments are synced late, after the kernel has already
 * written most of their data back.
 */
import type { LogSegmentFile } from './log-file.ts';
import type { StoreComponents } from './store-components.ts';

/** Rows are written in batches of this size, so that a file that is synced as it is written gets a steady flow. */
const batchBytes = 1024 * 1024;
/** This many of the newest finished segments stay unsynced, so that the kernel can write them in the background. */
const unsyncedSegmentsMax = 4;

export class StoreBuildWriter {
  readonly #parts: StoreComponents;
  /** Finished segments that are not synced yet. */
  readonly #finished: LogSegmentFile[] = [];

  constructor(parts: StoreComponents) {
    this.#parts = parts;
  }

  maybeFlush(): void {
    if (this.#parts.commits.bytesSince >= batchBytes) this.#flush();
  }

  #flush(): void {
    const { log, options, commits } = this.#parts;
    if (log.tail.end >= options.segmentBytes) {
      commits.encode();
      commits.roll();
    }
    this.#write();
    this.#sync(unsyncedSegmentsMax);
  }

  #write(): void {
    const { log, commits } = this.#parts;
    const { ops, chunks, sealing } = commits.take();
    for (const op of ops) if (op.kind === 'write') op.file.write(op.bytes, op.position);
    for (const c of chunks) c.underWay--;
    if (sealing !== undefined) this.#finished.push(sealing);
    commits.flushed();
    log.pruneChunks(0);
  }

  /** Syncs all but the last `left` of the finished segments. */
  #sync(left: number): void {
    while (this.#finished.length > left) {
      const file = this.#finished.shift() as LogSegmentFile;
      file.file.sync();
      this.#parts.log.finished(file, this.#parts.readers);
    }
  }

  /** Makes everything durable, index included. */
  finish(): void {
    const { disk, dir, log, state, commits, checkpoints } = this.#parts;
    this.#flush();
    commits.finishImage();
    commits.encode();
    this.#write();
    this.#sync(0);
    log.tail.file.sync();
    // Append one more commit record. Only a later commit proves that the previous one was durable; without it, recovery
    // would mistake corrupt data for an unfinished write.
    const commit = commits.encode();
    // Write and sync that commit record. It must be the last record in the log, since the checkpoint refers to it.
    this.#write();
    log.tail.file.sync();
    disk.syncDir(dir);
    state.durableCommit = commit.number;
    this.#parts.verify();
    checkpoints.writeNow(commit, state.commitEnd);
  }
}
