/**
 * The B+trees that map keys to versions, organised like an LSM tree. There is a single tree as long as it fits in the
 * cache. In a larger tree, each random write would dirty a different page. So the tree is set aside, and a new tree
 * receives the writes. Whenever the newest tree reaches an eighth of the cache size, it is set aside, too. The trees
 * are called runs. Each write does a little work to merge runs, so that write amplification hardly grows with the
 * store.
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
 * Writes count as scattered if at least one in this many dirties a page that was clean. With sequential keys, only one
 * write in forty does so, at any index size, and a single key tree is best.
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
const onlyCandidate = [1];

export class KeyIndexLevels {
  readonly #store: IndexPageStore;
  /** All key trees (runs), newest first. The first one receives all new versions. */
  readonly runs: IndexRun[];
  /** Caches the result of the last lookup in the older key trees: the newest version that they hold of one key. */
  readonly former = new PreviousVersionCache();
  readonly #filters: BloomFilterBatchLookup;
  readonly #runBytes: number;
  readonly #sliceBytes: number;
  /**
   * Whether a second key tree is started as soon as the first one reaches `#runBytes`, even if it still fits in the
   * cache. For tests.
   */
  readonly #isEager: boolean;
  #merge: IndexRunMerger | undefined;
  /** Merge budget: bytes that may currently be moved between runs. */
  #credit = 0;
  /** The number of writes in the current sample, and the page store's count of dirtied pages when the sample began. */
  #writes = 0;
  #changedPages = 0;

  /**
   * @param root  root page of the single key tree; 0 to create an empty tree
   * @param runBytes  for tests: the size at which a new key tree is started, even if the index fits in the cache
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

  /** For each tree, 0 if it certainly does not have the key. Valid until the next call. */
  candidatesFor(key: Uint8Array): readonly number[] {
    return this.isSingle ? onlyCandidate : this.#filters.mayContain(this.runs, key);
  }

  /**
   * Searches the trees, starting at index `from`, for the newest version of a key at or before a revision.
   * @returns the tree that contains it, positioned at that version
   */
  search(key: Uint8Array, main: number, sub: number, from: number): IndexBTree | undefined {
    const mayHave = this.candidatesFor(key);
    for (let i = from; i < this.runs.length; i++) {
      if (mayHave[i] === 0) continue;
      const { tree } = this.runs[i] as IndexRun;
      if (tree.seek(key, main, sub) && tree.compareKey(key) === 0) return tree;
    }
    return undefined;
  }

  /** Call this before adding a version. Starts a new key tree if the newest one is full, and does some merge work. */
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
   * Updates a key's flags in `tree` and all newer trees, after its newest version in `tree` was removed.
   * @param live  whether the key exists in the trees older than `tree`
   */
  newestRemoved(tree: IndexBTree, key: Uint8Array, live: boolean): void {
    updateVersionFlags(this.runs.slice(0, 1 + this.runs.findIndex((run) => run.tree === tree)), key, live);
  }

  get #top(): IndexRun {
    return this.runs[0] as IndexRun;
  }

  /** Maximum number of keys in the newest key tree. Also the size of a Bloom filter partition, in keys. */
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

  /** Starts a new key tree that receives all further writes. The previous one is kept as an older tree (a run). */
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

  /** The older key trees that are being merged into `runs[at]`. */
  #mergeInputs(at: number): IndexRun[] {
    return this.runs.slice(at + 1, at + 1 + (this.runs[at]?.inputs ?? 0));
  }

  /** Removes empty key trees. A merge has ended when all its input trees are empty. */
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

/**
 * Upper bound on the number of keys in a key tree, including deleted ones. Uses the Bloom filter's count if there is
 * one, since the tree itself counts only live keys.
 */
function estimateKeysMax({ filter, bytes }: IndexRun): number {
  return filter?.keys ?? Math.ceil(bytes / versionBytes);
}
