/**
 * An in-memory table of when each revision was written and by which user. It is run-length encoded: each run of
 * consecutive revisions with the same time and user takes a few bytes.
 */
import { type RevisionTimeRun, TimeRunBlock, TimeRunCursor } from './run-block.ts';
import type { RevisionStamp } from './select-revision.ts';

/**
 * Maximum size of a table in memory, which is enough for at least five million runs. Beyond it, the
 * oldest block is removed.
 */
const tableBytesMax = 32 * 1024 * 1024;

export class RevisionTimesTable {
  /** The encoded blocks, in revision order. Only the last one grows. */
  readonly #blocks: TimeRunBlock[] = [];
  /** The newest revision that the table covers. */
  last = 0;
  #time = 0;
  #user: string | undefined;
  #closedBytes = 0;
  #decoded: { readonly block?: TimeRunBlock; readonly bytes: number; readonly runs: readonly RevisionTimeRun[] } = {
    bytes: 0,
    runs: [],
  };

  get blocks(): readonly TimeRunBlock[] {
    return this.#blocks;
  }

  /** The oldest revision that the table covers, which is not 1 after compactions; Infinity if it is empty. */
  get first(): number {
    return this.#blocks[0]?.first ?? Infinity;
  }

  /** Returns the block that contains `revision`, and all later blocks. */
  blocksFrom(revision: number): readonly TimeRunBlock[] {
    return this.#blocks.slice(Math.max(0, lastUpTo(this.#blocks, revision)));
  }

  get bytes(): number {
    return this.#closedBytes + (this.#blocks.at(-1)?.bytes.length ?? 0);
  }

  /** Records the same time and user for all revisions after `last`, up to `revision`. */
  add(revision: number, time: number, user: string | undefined): void {
    const goesOn = time === this.#time && user === this.#user && this.#blocks.length > 0;
    if (!goesOn) this.begin({ first: this.last + 1, time, user });
    this.last = revision;
  }

  /**
   * Appends a run (consecutive revisions with the same time and user). It must begin after `last`, and it ends the
   * previous run.
   */
  begin(run: RevisionTimeRun): void {
    if (run.time === this.#time && run.user === this.#user && this.#blocks.length > 0) {
      this.last = run.first;
      return;
    }
    let block = this.#blocks.at(-1);
    if (block === undefined || block.isFull) {
      if (block !== undefined) {
        block.close();
        this.#closedBytes += block.bytes.length;
      }
      block = new TimeRunBlock(block === undefined ? 0 : block.number + 1, run.first);
      this.#blocks.push(block);
      while (this.#closedBytes > tableBytesMax)
        this.#closedBytes -= (this.#blocks.shift() as TimeRunBlock).bytes.length;
    }
    block.add(run);
    this.#time = run.time;
    this.#user = run.user;
    this.last = run.first;
  }

  /** Returns a copy of the table that ends at `revision`. The copy shares all but its last block with this table. */
  upTo(revision: number): RevisionTimesTable {
    const copy = new RevisionTimesTable();
    const at = lastUpTo(this.#blocks, revision);
    const last = this.#blocks[at];
    for (const block of this.#blocks.slice(0, Math.max(0, at))) {
      copy.#closedBytes += copy.#blocks.at(-1)?.bytes.length ?? 0;
      copy.#blocks.push(block);
    }
    // Set an impossible time, so that `begin` does not treat the next run as a continuation of the previous one.
    copy.#time = -1;
    const runs = new TimeRunCursor(last?.bytes ?? new Uint8Array(0));
    while (runs.next() && runs.first <= revision) copy.begin(runs);
    copy.last = revision;
    return copy;
  }

  /** Finds the entry with a revision's time and user; undefined if the revision is outside the table. */
  find(revision: number): RevisionTimeRun | undefined {
    return this.stretch(revision)?.run;
  }

  /** The run that contains a revision, and the last revision of that run. */
  stretch(revision: number): { readonly run: RevisionTimeRun; readonly last: number } | undefined {
    if (revision > this.last) return undefined;
    const at = lastUpTo(this.#blocks, revision);
    const block = this.#blocks[at];
    if (block === undefined) return undefined;
    const runs = this.#cachedRuns(block);
    const i = lastUpTo(runs, revision);
    const last = (runs[i + 1] ?? this.#blocks[at + 1])?.first;
    return { run: runs[i] as RevisionTimeRun, last: last === undefined ? this.last : last - 1 };
  }

  /**
   * Returns the decoded runs of a block. The most recently used block is cached, since most lookups are for consecutive
   * revisions.
   */
  #cachedRuns(block: TimeRunBlock): readonly RevisionTimeRun[] {
    const { bytes } = block;
    if (this.#decoded.block === block && this.#decoded.bytes === bytes.length) return this.#decoded.runs;
    const runs = decodeRuns(block);
    this.#decoded = { block, bytes: bytes.length, runs };
    return runs;
  }

  /**
   * The stamps from which to select the revision at `time`, in seconds since 1970. Decoding every block would take too
   * long, so a block that is not near that time is represented by its earliest and its latest stamp.
   */
  stampsAround(time: number): RevisionStamp[] {
    const stamps: RevisionStamp[] = [];
    for (const [i, block] of this.#blocks.entries()) {
      const [previous, next] = [this.#blocks[i - 1], this.#blocks[i + 1]];
      const isFar =
        previous !== undefined &&
        next !== undefined &&
        (time < Math.min(previous.oldest, block.oldest, next.oldest) ||
          time > Math.max(previous.newest, block.newest, next.newest));
      if (!isFar) for (const run of decodeRuns(block)) stamps.push({ first: run.first, timeMs: run.time * 1000 });
      else {
        stamps.push({ first: block.first, timeMs: Math.min(block.oldest, block.newest) * 1000 });
        stamps.push({ first: next.first - 1, timeMs: block.newest * 1000 });
      }
    }
    return stamps;
  }

  /** The earliest known time, in seconds since 1970; Infinity if there is none. */
  get oldest(): number {
    let oldest = Infinity;
    for (const block of this.#blocks) oldest = Math.min(oldest, block.oldest);
    return oldest;
  }
}

function decodeRuns({ bytes }: TimeRunBlock): RevisionTimeRun[] {
  const runs: RevisionTimeRun[] = [];
  const cursor = new TimeRunCursor(bytes);
  while (cursor.next()) runs.push({ first: cursor.first, time: cursor.time, user: cursor.user });
  return runs;
}

/** Index of the last element that begins at or before a revision; −1 if all begin later. */
function lastUpTo(list: readonly { readonly first: number }[], revision: number): number {
  let lo = 0;
  let hi = list.length;
  while (lo < hi) {
    const mid = (lo + hi) >>> 1;
    if ((list[mid] as { readonly first: number }).first <= revision) lo = mid + 1;
    else hi = mid;
  }
  return lo - 1;
}
