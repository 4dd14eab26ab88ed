/** Turns a stream of changes into the lines of a prefix's history, in constant memory. */
import { copyBytes } from '../../base/bytes.ts';
import type { RevisionTimeAndUser } from '../../client/revision-metadata.ts';
import type { KeyChange } from '../key-history.ts';
import { hasLockLikeName } from '../lock-key.ts';

/** A revision with more changes than this is summarized. */
export const listedChangesMax = 10;
/** Deletions that are further apart do not belong to the same operation, ms. */
const deletionGapMsMax = 5000;
const slash = 0x2f;

export interface RevisionSummary {
  created: number;
  changed: number;
  deleted: number;
  /** What all keys have in common, up to a slash. */
  prefix: Uint8Array;
}

/** One change or, with `summary`, all changes of a revision, represented by the first. */
export interface HistoryEntry extends KeyChange {
  readonly summary?: RevisionSummary | undefined;
  readonly written?: RevisionTimeAndUser | undefined;
}

function findCommonPrefix(prefix: Uint8Array, key: Uint8Array): Uint8Array {
  let end = 0;
  for (let i = 0; i < prefix.length && prefix[i] === key[i]; i++) if (key[i] === slash) end = i + 1;
  return end === prefix.length ? prefix : copyBytes(prefix.subarray(0, end));
}

/** Passes changes on in order, except that a revision with many of them becomes one entry. */
export class RevisionSummarizer {
  readonly #emit: (entry: HistoryEntry) => void;
  #current:
    | { readonly first: HistoryEntry; readonly listed: HistoryEntry[]; readonly summary: RevisionSummary }
    | undefined;

  constructor(emit: (entry: HistoryEntry) => void) {
    this.#emit = emit;
  }

  add(change: HistoryEntry): void {
    const { kv, deleted } = change;
    if (kv.modRevision !== this.#current?.first.kv.modRevision) this.endRevision();
    this.#current ??= { first: change, listed: [], summary: { created: 0, changed: 0, deleted: 0, prefix: kv.key } };
    const { listed, summary } = this.#current;
    if (listed.length <= listedChangesMax) listed.push(change);
    summary[deleted ? 'deleted' : kv.version === 1 ? 'created' : 'changed']++;
    if (listed.length > 1) summary.prefix = findCommonPrefix(summary.prefix, kv.key);
  }

  endRevision(): void {
    if (this.#current === undefined) return;
    const { first, listed, summary } = this.#current;
    this.#current = undefined;
    for (const entry of listed.length > listedChangesMax ? [{ ...first, summary }] : listed) this.#emit(entry);
  }
}

/** Deletions that probably belong to one operation, such as the batches of a `rename`. */
export interface DeletionRun {
  readonly from: number;
  readonly to: number;
  readonly keys: number;
  readonly prefix: Uint8Array;
}

/** Finds the run that deleted the most keys, or the latest of equal ones. Released locks do not count. */
export class DeletionRuns {
  largest: DeletionRun | undefined;
  #current: DeletionRun | undefined;
  #written: RevisionTimeAndUser | undefined;

  add({ kv, deleted, summary, written }: HistoryEntry): void {
    const keys = summary?.deleted ?? Number(deleted && !hasLockLikeName(kv.key));
    const to = kv.modRevision;
    if (keys === 0) {
      // Undoing a run must not undo a write in its middle.
      if (!deleted && to !== this.#current?.to) this.#current = undefined;
      return;
    }
    const run = this.#continues(to, written) ? this.#current : undefined;
    const own = summary?.prefix ?? kv.key;
    const prefix = run === undefined ? copyBytes(own) : findCommonPrefix(run.prefix, own);
    this.#current = { from: run?.from ?? to, to, keys: (run?.keys ?? 0) + keys, prefix };
    this.#written = written;
    if (this.#current.keys >= (this.largest?.keys ?? 0)) this.largest = this.#current;
  }

  #continues(revision: number, written: RevisionTimeAndUser | undefined): boolean {
    const before = this.#written;
    if (written?.time === undefined || before?.time === undefined) return revision <= (this.#current?.to ?? 0) + 1;
    return written.user === before.user && written.time.getTime() - before.time.getTime() <= deletionGapMsMax;
  }
}
