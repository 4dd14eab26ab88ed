/**
 * The key trees of an index, organised like an LSM tree. There is a single tree as long as it fits in the cache. In a
 * larger tree each random write dirties a different page, so the tree becomes a run and a new tree receives the writes.
 * That tree becomes a run in turn when it reaches an eighth of the cache size, and so on. Each write does a little
 * merging of runs, so that write amplification hardly grows with the store.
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
 * The index switches from a single key tree to several (runs) when it reaches this multiple of the cache size, provided
 * that writes are also scattered (see `writesPerPage`).
 */
const singleTreeCacheRatio = 1.5;
/**
 * Writes count as scattered if one in this many dirties another page. With sequential keys, only one write in forty
 * does, at any index size, and a single tree is best.
 */
const writesPerPage = 4;
/** Number of writes over which dirtied pages are counted; large enough to span a few checkpoints. */
const writeSampleSize = 64 * 1024;
/** The minimum size at which the newest key tree is set aside as a run and a new one is started, in bytes. */
const runBytesMin = 256 * 1024;
/** Size of a version's cell without its key, in bytes. */
const versionBytes = cellSlotBytes + leafCellHeaderBytes + 12;
/**
 * The merge rate: bytes merged per byte written, for each run (older key tree). A higher rate leaves fewer runs to
 * search, but slows writes while the largest runs are merged. The total merge work is the same at any rate.
 */
const mergePace = 0.6;
/** Maximum bytes of cells moved in one merge step, which takes about 0.1 ms. */
const sliceBytesMax = 16 * 1024;

export class KeyIndexLevels {
  readonly #store: IndexPageStore;
  /** All key trees (runs), newest first. The first one receives all new versions. */
  readonly runs: IndexRun[];
  /** For the most recently looked-up key, caches its newest version in the older key trees. */
  readonly former = new PreviousVersionCache();
  readonly #filters: BloomFilterBatchLookup;
  readonly #runBytes: number;
  readonly #sliceBytes: number;
  /**
   * Whether to switch to several key trees as soon as the single tree reaches the run size, even if it still fits in
   * the cache.
   */
  readonly #isEager: boolean;
  #merge: IndexRunMerger | undefined;
  /** Merge budget: bytes that may currently be moved between runs. */
  #credit = 0;
  /** The number of writes in the current sample, and the page store's count of dirtied pages when the sample began. */
  #writes = 0;
  #changedPages = 0;

  /**
   * @param root  root page of the single tree; 0 to create an empty tree
   * @param runBytes  size at which the newest tree becomes a run, even if the index fits in the cache; for tests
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
  /**
   * The state of each key tree, for a checkpoint. Undefined if there is only one tree, since its root page is then
   * sufficient.
   */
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
   * Searches the trees, starting at index `from`, for the newest version of a key at or before a revision.
   * @returns the tree that contains it, positioned at that version
   */
  search(key: Uint8Array, main: number, sub: number, from: number): IndexBTree | undefined {
    const mayHave = this.#filters.mayContain(this.runs, key);
    for (let i = from; i < this.runs.length; i++) {
      if (mayHave[i] === 0) continue;
      const { tree } = this.runs[i] as IndexRun;
      if (tree.seek(key, main, sub) && tree.compareKey(key) === 0) return tree;
    }
    return undefined;
  }

  /** Called before a version is added: starts new runs and advances merges. May replace the newest tree. */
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

  /** Called when the newest tree receives its first version of a key. */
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

  /** Maximum number of keys in the newest tree, and therefore in a filter partition. */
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

  /** Turns the newest tree into a run, and starts a new tree. */
  #addTop(): void {
    const store = this.#store;
    store.layout = Math.max(store.layout, indexPageLayout.runs);
    // Estimate the tree's size from the page count, since `bytes` does not include versions added before the store was
    // opened.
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

  /**
   * Advances the merge of the newest key trees by one step. That merge has priority, so that small trees do not pile up
   * while large ones are being merged.
   */
  #mergeSlice(): void {
    const at = this.runs.findIndex((run) => run.inputs > 0);
    const output = this.runs[at];
    if (output === undefined) return;
    this.#merge ??= new IndexRunMerger(this.#sliceBytes);
    if (this.#merge.move(output, this.#mergeInputs(at))) return;
    this.dropEmpty();
    this.#beginMerge();
  }

  /** The runs that are being merged into the run at this index. */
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

/** Upper bound on the keys in a run. A tree counts only live keys, but a filter includes deleted ones too. */
function estimateKeysMax({ filter, bytes }: IndexRun): number {
  return filter?.keys ?? Math.ceil(bytes / versionBytes);
}
