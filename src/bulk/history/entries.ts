/** Turns a stream of changes into the lines of a prefix's history, in constant memory. */
import { bytesToLatin1, compareBytes, copyBytes } from '../../base/bytes.ts';
import type { RevisionTimeAndUser } from '../../client/revision-metadata.ts';
import type { KeyChange } from '../key-history.ts';
import { hasLockLikeName, isLockKey } from '../lock-key.ts';

/** A revision with more changes than this is summarized. */
export const listedChangesMax = 10;
/** Deletions that are further apart do not belong to the same operation, ms. */
const deletionGapMsMax = 5000;
/** How many written keys a `WriteTracker` remembers. */
const writtenKeysMax = 10_000;
const slash = 0x2f;

/** As many as a transaction has operations by default. */
const replacedKeysMax = 128;

export interface RevisionSummary {
  created: number;
  changed: number;
  deleted: number;
  /** What all keys have in common, up to a slash. */
  prefix: Uint8Array;
  firstDeletedKey?: Uint8Array;
  /** The lowest and the highest of the changed and deleted keys, and all of them unless they exceed `replacedKeysMax`. */
  replaced?: { lowest: Uint8Array; highest: Uint8Array; keys: Uint8Array[] | undefined };
}

/** Counts all changes of a revision, also those that are not shown. */
export interface RevisionCounts {
  puts: number;
  deletions: number;
  /** Set if a written or replaced version is known to have a lease, so that an undo must include leased keys. */
  hasLeases?: true;
}

/** One change or, with `summary`, all changes of a revision, represented by the first. */
export interface HistoryEntry extends KeyChange {
  readonly summary?: RevisionSummary | undefined;
  readonly written?: RevisionTimeAndUser | undefined;
  /** Set by a `WriteTracker`, and shared by the changes of a revision: the last write that their undo must not span. */
  readonly lastWrite?: { readonly revision: number } | undefined;
  /** Set and shared like `lastWrite`. */
  readonly counts?: RevisionCounts | undefined;
}

/** What both have in common, up to a slash. */
export function findCommonPrefix(prefix: Uint8Array, key: Uint8Array): Uint8Array {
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
    if (deleted && summary.deleted === 1) summary.firstDeletedKey = copyBytes(kv.key);
    if (deleted || kv.version > 1) {
      const replaced = (summary.replaced ??= { lowest: copyBytes(kv.key), highest: copyBytes(kv.key), keys: [] });
      if (replaced.keys !== undefined && replaced.keys.push(copyBytes(kv.key)) > replacedKeysMax)
        replaced.keys = undefined;
      if (compareBytes(kv.key, replaced.lowest) < 0) replaced.lowest = copyBytes(kv.key);
      if (compareBytes(kv.key, replaced.highest) > 0) replaced.highest = copyBytes(kv.key);
    }
    if (listed.length === 2) summary.prefix = copyBytes(summary.prefix);
    if (listed.length > 1) summary.prefix = findCommonPrefix(summary.prefix, kv.key);
  }

  endRevision(): void {
    if (this.#current === undefined) return;
    const { first, listed, summary } = this.#current;
    this.#current = undefined;
    for (const entry of listed.length > listedChangesMax ? [{ ...first, summary }] : listed) this.#emit(entry);
  }
}

/**
 * Finds the writes that separate two deletions. It must see all changes, also those that are not shown. A `rename` or a prune
 * writes and deletes in the same revision, so such a write counts only once its key is deleted.
 */
export class WriteTracker {
  #current = { revision: 0, hasPut: false, hasDeletion: false };
  #lastWrite = { revision: 0 };
  #counts: RevisionCounts = { puts: 0, deletions: 0 };
  /** The keys that were written since the last such write, with their revisions. */
  readonly #written = new Map<string, number>();

  annotate(change: HistoryEntry): HistoryEntry {
    const { kv, deleted } = change;
    if (kv.modRevision !== this.#current.revision) {
      const separates = this.#current.hasPut && !this.#current.hasDeletion;
      if (separates || this.#written.size >= writtenKeysMax) this.#written.clear();
      this.#lastWrite = { revision: (separates ? this.#current : this.#lastWrite).revision };
      this.#current = { revision: kv.modRevision, hasPut: false, hasDeletion: false };
      this.#counts = { puts: 0, deletions: 0 };
    }
    this.#counts[deleted ? 'deletions' : 'puts']++;
    if (deleted) {
      this.#current.hasDeletion = true;
      this.#lastWrite.revision = Math.max(this.#lastWrite.revision, this.#written.get(bytesToLatin1(kv.key)) ?? 0);
    } else if (!isLockKey(kv)) {
      this.#current.hasPut = true;
      if (kv.lease !== 0n) this.#counts.hasLeases = true;
      this.#written.set(bytesToLatin1(kv.key), kv.modRevision);
    }
    return { ...change, lastWrite: this.#lastWrite, counts: this.#counts };
  }
}

/** Deletions that may belong to one operation, such as the batches of a `rename`. */
export interface DeletionRun {
  readonly from: number;
  readonly to: number;
  readonly keys: number;
  /** With one key, that key. */
  readonly prefix: Uint8Array;
  /** Whether each summarized revision creates as many keys as it deletes. `prefix` then covers both. */
  readonly isMove: boolean;
  /** Whether one of its revisions also wrote a key, as a deployment does. */
  readonly hasPuts: boolean;
  /** Set by `DeletionOperations` if one of its revisions also wrote a key with a lease. */
  readonly hasLeases?: true | undefined;
}

/** Finds the run that deleted the most keys, or the latest of equal ones. Released locks do not count. */
export class DeletionRuns {
  largest: DeletionRun | undefined;
  #current: DeletionRun | undefined;
  #written: RevisionTimeAndUser | undefined;

  /** Returns the run so far, unless the entry deletes nothing that counts. */
  add({ kv, deleted, summary, written, lastWrite, counts }: HistoryEntry): DeletionRun | undefined {
    const keys = summary?.deleted ?? Number(deleted && !hasLockLikeName(kv.key));
    if (keys === 0) return undefined;
    const to = kv.modRevision;
    const spansWrite = (lastWrite?.revision ?? 0) >= (this.#current?.from ?? 0);
    // A few deletions before a large one were probably deliberate.
    const followsSmall = summary !== undefined && (this.#current?.keys ?? 0) <= listedChangesMax;
    const run = !spansWrite && !followsSmall && this.#continues(to, written) ? this.#current : undefined;
    const own = (keys === 1 ? summary?.firstDeletedKey : summary?.prefix) ?? kv.key;
    const prefix = run === undefined ? copyBytes(own) : findCommonPrefix(run.prefix, own);
    const isMove =
      summary === undefined
        ? run?.isMove === true
        : run?.isMove !== false && summary.created === keys && summary.changed === 0;
    const hasPuts = run?.hasPuts === true || (counts?.puts ?? 0) > 0;
    this.#current = { from: run?.from ?? to, to, keys: (run?.keys ?? 0) + keys, prefix, isMove, hasPuts };
    this.#written = written;
    if (this.#current.keys >= (this.largest?.keys ?? 0)) this.largest = this.#current;
    return this.#current;
  }

  #continues(revision: number, written: RevisionTimeAndUser | undefined): boolean {
    const before = this.#written;
    if (written?.time === undefined || before?.time === undefined) return revision <= (this.#current?.to ?? 0) + 1;
    return written.user === before.user && written.time.getTime() - before.time.getTime() <= deletionGapMsMax;
  }
}
