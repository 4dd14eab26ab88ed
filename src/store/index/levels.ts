/**
 * The key trees of an index. There is one as long as it fits the cache. In a larger one, random
 * writes change another page each, so it becomes a run, and a new tree takes what comes. That one
 * becomes a run when it has an eighth of the size of the cache, and so on. Runs are merged a little
 * with each write, so that the bytes written for a key hardly grow with the store.
 */
import { PreviousVersionCache } from './previous-version-cache.ts';
import { BloomFilterBatchLookup, murmurHashKey, KeyBloomFilter } from './key-filter.ts';
import {
  inlineKeyBytesMax,
  leafCellHeaderBytes,
  indexPageBytes,
  indexPageLayout,
  cellSlotBytes,
} from './page-format.ts';
import type { IndexPageStore } from './page-store.ts';
import { updateVersionFlags, type IndexRun, type IndexRunState } from './run.ts';
import { IndexRunMerger } from './run-merge.ts';
import { planRunMerge } from './run-plan.ts';
import { IndexBTree } from './tree.ts';

/**
 * The only tree is given up when the index has this many times the size of the cache, and …
 */
const singleTreeCacheRatio = 1.5;
/**
 * … one write in four has to write another page. With keys in order, that is one in forty at any
 * size, and one tree is best.
 */
const writesPerPage = 4;
/** Number of writes for which the pages are counted, so that a few checkpoints are among them. */
const writeSampleSize = 64 * 1024;
/** Smallest size at which the youngest tree becomes a run, in bytes. */
const runBytesMin = 256 * 1024;
/** A version without its key, in bytes. */
const versionBytes = cellSlotBytes + leafCellHeaderBytes + 12;
/**
 * Number of bytes that are moved for each byte written and each run. A faster pace leaves fewer runs to
 * read, but slows writes while the largest ones are merged. Cells are moved equally often at any pace.
 */
const mergePace = 0.6;
/** Largest size of the cells that are moved at a time, which takes some 0.1 ms. */
const sliceBytesMax = 16 * 1024;

export class KeyIndexLevels {
  readonly #store: IndexPageStore;
  /** The youngest first, which takes all new versions. */
  readonly runs: IndexRun[];
  /** What older runs have of the key that was looked up last. */
  readonly former = new PreviousVersionCache();
  readonly #filters: BloomFilterBatchLookup;
  readonly #runBytes: number;
  readonly #sliceBytes: number;
  /** Whether to give up the only tree as soon as it has the size of a run. */
  readonly #isEager: boolean;
  #merge: IndexRunMerger | undefined;
  /** Bytes that may be moved between runs. */
  #credit = 0;
  /** Number of writes since the changed pages were last counted, and their number at that time. */
  #writes = 0;
  #changedPages = 0;

  /**
   * @param root  of the only tree; 0 to create an empty one
   * @param runBytes  size at which the youngest tree becomes a run, even if the index fits the
   * cache; for tests
   */
  constructor(
    store: IndexPageStore,
    root: number,
    states: readonly IndexRunState[] | undefined,
    runBytes: number | undefined,
  ) {
    this.#store = store;
    this.#filters = new BloomFilterBatchLookup(store);
    this.#isEager = runBytes !== undefined;
    this.#runBytes = runBytes ?? Math.max(runBytesMin, store.cacheBytes / 8);
    this.#sliceBytes = Math.min(sliceBytesMax, Math.ceil(this.#runBytes / 8));
    this.runs =
      states === undefined
        ? [{ tree: new IndexBTree(store, root), filter: undefined, bytes: 0, inputs: 0 }]
        : states.map(({ root, filter, bytes, inputs }) => ({
            tree: new IndexBTree(store, root),
            filter: filter && new KeyBloomFilter(store, filter),
            bytes,
            inputs,
          }));
  }

  get youngest(): IndexBTree {
    return this.#top.tree;
  }
  get isSingle(): boolean {
    return this.runs.length === 1;
  }
  get trees(): IndexBTree[] {
    return this.runs.map((run) => run.tree);
  }
  /** Undefined for a single tree, whose root is enough. */
  get states(): readonly IndexRunState[] | undefined {
    if (this.isSingle) return undefined;
    return this.runs.map(({ tree, filter, bytes, inputs }) => ({
      root: tree.root,
      filter: filter?.state,
      bytes,
      inputs,
    }));
  }

  /**
   * Searches several trees for the newest version of a key at or before a revision, beginning with
   * the tree number `from`. @returns the tree, which is at that version
   */
  search(key: Uint8Array, main: number, sub: number, from: number): IndexBTree | undefined {
    const mayHave = this.#filters.ask(this.runs, key);
    for (let i = from; i < this.runs.length; i++) {
      if (mayHave[i] === 0) continue;
      const { tree } = this.runs[i] as IndexRun;
      if (tree.seek(key, main, sub) && tree.compareKey(key) === 0) return tree;
    }
    return undefined;
  }

  /**
   * Called before a version is added: keeps the trees in shape, which may replace the youngest one.
   */
  maintainLevels(keyBytes: number): void {
    const top = this.#top;
    const bytes = versionBytes + Math.min(keyBytes, inlineKeyBytesMax);
    top.bytes += bytes;
    if (this.isSingle) {
      if (this.#isEager ? top.bytes >= this.#runBytes : this.#isTooLarge()) this.#addTop();
      return;
    }
    if (top.bytes >= this.#runBytes) this.#addTop();
    // The more runs there are, the faster they are merged.
    this.#credit += bytes * this.runs.length * mergePace;
    for (; this.#credit >= this.#sliceBytes; this.#credit -= this.#sliceBytes) this.#mergeSlice();
  }

  /** Called when a key was added to the youngest tree that had no version of it. */
  keyAdded(key: Uint8Array): void {
    this.#top.filter?.add(murmurHashKey(key));
  }

  /**
   * Called when the newest version of a key in a tree was removed. `live`: whether the key exists in
   * older runs.
   */
  newestRemoved(tree: IndexBTree, key: Uint8Array, live: boolean): void {
    updateVersionFlags(this.runs.slice(0, 1 + this.runs.findIndex((run) => run.tree === tree)), key, live);
  }

  get #top(): IndexRun {
    return this.runs[0] as IndexRun;
  }

  /** Most keys in the youngest tree, and so in a part of a filter. */
  get #runKeys(): number {
    return Math.ceil(this.#runBytes / versionBytes);
  }

  #isTooLarge(): boolean {
    if (++this.#writes < writeSampleSize) return false;
    const { changedPages, livePages, cacheBytes } = this.#store;
    const changed = changedPages - this.#changedPages;
    this.#writes = 0;
    this.#changedPages = changedPages;
    return (
      changed * writesPerPage >= writeSampleSize && livePages * indexPageBytes >= singleTreeCacheRatio * cacheBytes
    );
  }

  /** Makes the youngest tree a run, and begins a new one. */
  #addTop(): void {
    const store = this.#store;
    store.layout = Math.max(store.layout, indexPageLayout.runs);
    // What was added before the store was opened is not counted.
    if (this.isSingle && !this.#isEager) this.#top.bytes = store.livePages * indexPageBytes;
    this.former.forget();
    this.runs.unshift({
      tree: new IndexBTree(store, 0),
      filter: KeyBloomFilter.create(store, this.#runKeys),
      bytes: 0,
      inputs: 0,
    });
    this.dropEmpty();
    this.#beginMerge();
  }

  /** Moves a slice of the youngest merge, so that few small runs collect before the large ones. */
  #mergeSlice(): void {
    const at = this.runs.findIndex((run) => run.inputs > 0);
    const output = this.runs[at];
    if (output === undefined) return;
    this.#merge ??= new IndexRunMerger(this.#sliceBytes);
    if (this.#merge.move(output, this.#mergeInputs(at))) return;
    this.dropEmpty();
    this.#beginMerge();
  }

  /** The runs that are being merged into the one with this number. */
  #mergeInputs(at: number): IndexRun[] {
    return this.runs.slice(at + 1, at + 1 + (this.runs[at]?.inputs ?? 0));
  }

  /** Removes empty runs. A merge has ended when all its inputs are empty. */
  dropEmpty(): void {
    const { runs } = this;
    for (let i = 1; i < runs.length;) {
      const run = runs[i] as IndexRun;
      const inputs = this.#mergeInputs(i);
      if (inputs.some(({ tree }) => !tree.isEmpty)) {
        i += 1 + inputs.length;
        continue;
      }
      run.inputs = 0;
      if (!run.tree.isEmpty) {
        i++;
        continue;
      }
      run.tree.drop();
      run.filter?.free();
      runs.splice(i, 1);
    }
    if (!this.isSingle) return;
    this.#top.filter?.free();
    runs[0] = { ...this.#top, filter: undefined };
  }

  #beginMerge(): void {
    const { runs } = this;
    const plan = planRunMerge(runs);
    if (plan === undefined) return;
    const keys = runs.slice(plan.from, plan.from + plan.count).reduce((sum, run) => sum + estimateKeysMax(run), 0);
    const filter = KeyBloomFilter.create(this.#store, keys, this.#runKeys);
    runs.splice(plan.from, 0, { tree: new IndexBTree(this.#store, 0), filter, bytes: 0, inputs: plan.count });
  }
}

/** Most keys in a run. A tree counts only its live keys, but a filter has the deleted ones too. */
function estimateKeysMax({ filter, bytes }: IndexRun): number {
  return filter?.keys ?? Math.ceil(bytes / versionBytes);
}
