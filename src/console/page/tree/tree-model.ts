/**
 * The model of the key tree: open folders (key prefixes) and their loaded entries, flattened to rows.
 *
 * Responses and watch events arrive in any order, so each page and each count records the revision at which it was
 * read. It reflects all changes up to that revision; later changes are applied to it, even if they arrived before the
 * response. If the feed skipped changes, older reads are repeated when they become visible.
 */
import type {
  ConsoleResponse,
  ConsoleParams,
  FeedKeyChange,
  FeedMessage,
  PrefixListEntry,
  PrefixListPage,
  JsonBytes,
  JsonKeyRange,
  CurrentUserInfo,
} from '../../protocol.ts';
import { jsonPrefixRange, compareJsonBytes, childKeyPrefix, jsonBytesMapKey, jsonBytesEqual } from '../bytes.ts';
import { treeFirstPageSize } from './first-page-size.ts';
import {
  intersectJsonRanges,
  isPrefixJsonRange,
  isKeyInJsonRange,
  highlightTreeNode,
  createTreeNode,
  treeNodeId,
  type TreeNodePage,
  findPageForKey,
  sortedInsertionIndex,
  treeNodeRange,
  type KeyTreeNode,
} from './tree-node.ts';

/** Number of entries per page of a folder (a key prefix in the tree), except for the first page. */
const nextPage = 2_000;
/** Number of folders counted in one request. */
const countedAtOnce = 100;
/**
 * Minimum interval for rereading the visible entries, ms. Rereading is needed while the feed skips changes because they
 * come too fast.
 */
const rereadMs = 2_000;
/** Number of changes kept for replaying onto responses that have not arrived yet. */
const recentMax = 2_000;

/** `earlier` and `more`: the folder has further entries before or after the loaded ones. */
export type KeyTreeRow = { readonly kind: 'node' | 'earlier' | 'more' | 'empty'; readonly node: KeyTreeNode };

/** The tree's source of data and time. */
export interface KeyTreeDataSource {
  /** Fetches one page of a folder's entries. Returns it directly, without a promise, if it has already arrived. */
  folder(question: ConsoleParams<'folder'>): PrefixListPage | Promise<PrefixListPage>;
  counts(question: ConsoleParams<'counts'>): Promise<ConsoleResponse<'counts'>>;
  beforeDrawing(step: () => void): void;
  /** Monotonic time, ms. */
  now(): number;
}

export class KeyTreeModel {
  readonly roots: readonly KeyTreeNode[];
  readonly separator: string;
  rows: readonly KeyTreeRow[] = [];
  /** Called after each change, at most once a frame. */
  onChange: (() => void) | undefined;
  #scheduled = false;
  #counting = false;
  #later: ReturnType<typeof setTimeout> | undefined;
  #hadProblem = false;
  /** The feed has sent every change after this revision. */
  #completeFrom = 0;
  /** The latest key changes from the feed, indexed by revision and key. They are replayed onto late responses. */
  readonly #recent = new Map<string, FeedKeyChange>();
  /** `#recent` contains every change after this revision. */
  #recentFrom = 0;

  #scrollTarget: KeyTreeNode | undefined;
  /** Continues `reveal` if the entry that it missed has arrived since. A new key is chosen before the feed reports it. */
  #resumeReveal: (() => void) | undefined;
  readonly #source: KeyTreeDataSource;

  constructor(me: CurrentUserInfo, separator: string, source: KeyTreeDataSource) {
    this.separator = separator;
    this.#source = source;
    this.roots = me.roots.map((root) =>
      createTreeNode({ key: root.start, folder: root.single !== true, parent: undefined, within: root, depth: 0 }),
    );
    for (const root of this.roots) if (root.folder) void this.open(root);
    this.rows = this.#flatten();
  }

  /** The prefix that is omitted from the names of a folder's children. */
  prefixOf(folder: KeyTreeNode): JsonBytes {
    if (folder.parent !== undefined) return folder.key;
    return isPrefixJsonRange(folder.within) ? folder.within.start : '';
  }

  async open(folder: KeyTreeNode): Promise<void> {
    if (!folder.folder || folder.open) return;
    folder.open = true;
    this.changed();
    if (folder.children === undefined) await this.more(folder);
    // If the folder contains just one subfolder, open that too.
    const [only] = folder.children ?? [];
    if (folder.children?.length === 1 && only?.folder === true && folder.next === undefined) await this.open(only);
  }

  close(folder: KeyTreeNode): void {
    folder.open = false;
    this.changed();
  }

  /** Loads the next page of a folder. */
  more(folder: KeyTreeNode): Promise<void> {
    if (folder.loading !== undefined) return folder.loading;
    if (folder.children !== undefined && folder.next === undefined) return Promise.resolve();
    const loading = this.#more(folder).then(() => {
      if (folder.loading === loading) folder.loading = undefined;
      this.changed();
    });
    folder.loading = loading;
    return loading;
  }

  async #more(folder: KeyTreeNode): Promise<void> {
    folder.error = undefined;
    const page: TreeNodePage = {
      start: folder.next ?? folder.from ?? folder.within.start,
      end: undefined,
      revision: 0,
      readAt: Infinity,
    };
    try {
      await this.#read(folder, page, folder.children === undefined ? treeFirstPageSize : nextPage);
    } catch (error) {
      folder.error = (error as Error).message;
    }
  }

  /** Shows a folder's entries starting at a key, skipping all earlier ones; without a key, from the beginning. */
  async jump(folder: KeyTreeNode, key: JsonBytes | undefined): Promise<void> {
    const from = key === undefined || compareJsonBytes(key, folder.within.start) <= 0 ? undefined : key;
    Object.assign(folder, { from, children: undefined, pages: [], next: undefined, loading: undefined, open: true });
    await this.more(folder);
    this.#scrollTarget = folder.children?.[0] ?? folder;
    this.changed();
  }

  /** Opens the folders that contain a key or a prefix, and scrolls to its row. */
  async reveal(key: JsonBytes, kind: 'key' | 'prefix' = 'key'): Promise<void> {
    this.#resumeReveal = undefined;
    let at = this.roots.find((root) =>
      root.folder ? isKeyInJsonRange(key, root.within) : jsonBytesEqual(root.key, key),
    );
    while (at?.folder === true) {
      const folder: KeyTreeNode = at;
      if (!folder.open) void this.open(folder);
      if (kind === 'prefix' && jsonBytesEqual(folder.key, key)) break;
      if (folder.children === undefined) await this.more(folder);
      const entry = this.#entryOf(folder, key).key;
      const find = (): KeyTreeNode | undefined => folder.children?.find((n) => jsonBytesEqual(n.key, entry));
      if (find() === undefined && !isLoaded(folder, entry)) await this.jump(folder, entry);
      at = find();
      if (at === undefined) this.#resumeReveal = () => void (find() && this.reveal(key, kind));
    }
    this.#scrollTarget = at;
    this.changed();
  }

  /** Returns the index of the row to scroll to, and clears that scroll request. Returns -1 if there is no such row. */
  takeScrollTarget(): number {
    const wanted = this.#scrollTarget;
    const index =
      wanted === undefined ? -1 : this.rows.findIndex(({ kind, node: n }) => kind === 'node' && n === wanted);
    if (index >= 0) this.#scrollTarget = undefined;
    return index;
  }

  /** Rereads the visible entries whose changes the feed has skipped. */
  refresh(rows: readonly KeyTreeRow[]): void {
    const seen = new Map<TreeNodePage, KeyTreeNode>();
    for (const { kind, node: n } of rows) {
      const folder = kind === 'node' ? n.parent : n;
      const page =
        folder === undefined ? undefined : kind === 'node' ? findPageForKey(folder, n.key) : folder.pages.at(-1);
      if (folder !== undefined && page !== undefined) seen.set(page, folder);
    }
    for (const [page, folder] of seen) {
      if (page.revision > 0 && page.revision >= this.#completeFrom) continue;
      if (!this.#isDue(page.readAt)) continue;
      const children = folder.children ?? [];
      const size =
        (page.end === undefined ? children.length : sortedInsertionIndex(children, page.end)) -
        sortedInsertionIndex(children, page.start);
      page.readAt = Infinity;
      // Keep the entries if the read fails. The page shows the error above all views.
      void this.#read(folder, page, size + treeFirstPageSize).catch(() => (page.readAt = this.#source.now()));
    }
  }

  /**
   * Whether data that was last read at `readAt` may be read again. If it is too early, schedules a redraw for the time
   * when it may.
   */
  #isDue(readAt: number): boolean {
    const left = readAt + rereadMs - this.#source.now();
    if (left > 0 && left < Infinity)
      this.#later ??= setTimeout(() => {
        this.#later = undefined;
        this.changed();
      }, left);
    return left <= 0;
  }

  /** Reads one page of a folder's entries from the server, replacing any entries already loaded for that page. */
  async #read(folder: KeyTreeNode, page: TreeNodePage, limit: number): Promise<void> {
    const { pages } = folder;
    const entries: PrefixListEntry[] = [];
    let start: JsonBytes | undefined = page.start;
    let revision = Infinity;
    do {
      const within: JsonKeyRange = { start, end: page.end ?? folder.within.end };
      const question: ConsoleParams<'folder'> = {
        within,
        prefix: this.prefixOf(folder),
        separator: this.separator,
        limit,
      };
      const found = this.#source.folder(question);
      const answer: PrefixListPage = found instanceof Promise ? await found : found;
      entries.push(...answer.entries);
      revision = Math.min(revision, answer.revision);
      start = answer.next;
      // Keep reading until this page reaches the start of the next loaded page, however many entries were added.
    } while (start !== undefined && page.end !== undefined);
    // The user has since jumped to another position in the folder.
    if (folder.pages !== pages) return;
    const isLast = page.end === undefined;
    const isNew = !folder.pages.includes(page);
    const before = folder.children ?? [];
    const from = sortedInsertionIndex(before, page.start);
    const to = page.end === undefined ? before.length : sortedInsertionIndex(before, page.end);
    const known = new Map(before.slice(from, to).map((n) => [treeNodeId(n), n]));
    const now = entries.map(
      (entry) => known.get(treeNodeId({ key: entry.key, folder: entry.folder === true })) ?? this.#child(folder, entry),
    );
    folder.children = [...before.slice(0, from), ...now, ...before.slice(to)];
    if (isLast) page.end = folder.next = start;
    if (isNew) folder.pages.push(page);
    page.revision = revision < this.#recentFrom ? 0 : revision;
    page.readAt = this.#source.now();
    for (const change of this.#recent.values())
      if (change.revision > revision && isKeyInJsonRange(change.key, folder.within)) this.#applyTo(folder, change);
    this.changed();
  }

  #child(parent: KeyTreeNode, { key, folder }: PrefixListEntry): KeyTreeNode {
    return createTreeNode({
      key,
      folder: folder === true,
      parent,
      within: folder === true ? intersectJsonRanges(jsonPrefixRange(key), parent.within) : { start: key },
      depth: parent.depth + 1,
    });
  }

  /** Counts the keys of folders whose count is unknown, or outdated because the feed skipped changes. */
  async count(folders: readonly KeyTreeNode[]): Promise<void> {
    if (this.#counting) return;
    const isStale = (n: KeyTreeNode): boolean =>
      n.count === undefined || (n.countedRevision < this.#completeFrom && this.#isDue(n.countedAt));
    const candidates = folders.filter((n) => n.folder && isStale(n)).slice(0, countedAtOnce);
    if (candidates.length === 0) return;
    this.#counting = true;
    try {
      const { counts } = await this.#source.counts({ ranges: candidates.map(treeNodeRange) });
      candidates.forEach((n, i) => this.#setCount(n, counts[i]?.keys ?? -1, counts[i]?.revision ?? 0));
    } catch {
      // A folder is usable without its count.
      for (const n of candidates) n.count ??= -1;
    } finally {
      for (const n of candidates) n.countedAt = this.#source.now();
      this.#counting = false;
      this.changed();
    }
  }

  #setCount(n: KeyTreeNode, keys: number, revision: number): void {
    n.count = keys;
    n.countedRevision = revision < this.#recentFrom ? 0 : revision;
    for (const change of this.#recent.values())
      if (isKeyInJsonRange(change.key, n.within)) applyChangeToCount(n, change);
    this.#checkEmpty(n);
  }

  /** Updates the tree with one message from the change feed. */
  applyFeedMessage({ revision, opened, skipped, changes, trouble }: FeedMessage): void {
    if (opened === true || (this.#hadProblem && trouble === undefined)) this.roots.forEach(forgetErrors);
    this.#hadProblem = trouble !== undefined;
    if (opened === true || skipped > 0) {
      this.#completeFrom = this.#recentFrom = revision;
      this.#recent.clear();
    }
    for (const change of changes) {
      const name = `${change.revision}/${jsonBytesMapKey(change.key)}`;
      if (this.#recent.has(name)) continue;
      this.#recent.set(name, change);
      this.#apply(change);
    }
    for (const [name, change] of this.#recent) {
      if (this.#recent.size <= recentMax) break;
      this.#recent.delete(name);
      this.#recentFrom = Math.max(this.#recentFrom, change.revision);
    }
    this.changed();
  }

  #apply(change: FeedKeyChange): void {
    for (const root of this.roots) {
      if (!root.folder) {
        if (jsonBytesEqual(root.key, change.key)) highlightTreeNode(root);
        continue;
      }
      if (!isKeyInJsonRange(change.key, root.within)) continue;
      for (let at: KeyTreeNode | undefined = root; at !== undefined; at = this.#applyTo(at, change)) {
        applyChangeToCount(at, change);
        this.#checkEmpty(at);
        // Highlight only a closed folder. In an open one, the changed entry itself is visible.
        if (!at.open) highlightTreeNode(at);
      }
    }
  }

  /** Applies a change to the entries of one folder. Returns the subfolder that contains the key. */
  #applyTo(folder: KeyTreeNode, change: FeedKeyChange): KeyTreeNode | undefined {
    const { children } = folder;
    if (children === undefined) return undefined;
    const { key, isFolder } = this.#entryOf(folder, change.key);
    const at = sortedInsertionIndex(children, key);
    const there = children[at];
    const found = there !== undefined && jsonBytesEqual(there.key, key) ? there : undefined;
    const page = findPageForKey(folder, key);
    // Ignore changes beyond the last loaded page; they will be included when the next page is loaded.
    if (page === undefined || !isLoaded(folder, key) || page.revision >= change.revision)
      return found?.folder === true ? found : undefined;
    if (found?.folder === true) return found;
    if (found === undefined) {
      if (change.type === 'delete') return undefined;
      const fresh = this.#child(folder, { key, folder: isFolder });
      highlightTreeNode(fresh);
      children.splice(at, 0, fresh);
    } else if (change.type === 'delete') children.splice(at, 1);
    else highlightTreeNode(found);
    return undefined;
  }

  /** Returns the entry of a folder that stands for a key: the key itself, or a subfolder. */
  #entryOf(folder: KeyTreeNode, key: JsonBytes): { readonly key: JsonBytes; readonly isFolder: boolean } {
    const subfolder = childKeyPrefix(key, this.prefixOf(folder), this.separator);
    return subfolder === undefined ? { key, isFolder: false } : { key: subfolder, isFolder: true };
  }

  /**
   * If a folder's key count has dropped to 0, marks its entry in the parent folder for rereading. Only the server knows
   * whether the folder is really empty.
   */
  #checkEmpty({ count, parent, key }: KeyTreeNode): void {
    const page = count === 0 && parent !== undefined ? findPageForKey(parent, key) : undefined;
    if (page === undefined) return;
    page.revision = 0;
    if (page.readAt < Infinity) page.readAt = -Infinity;
  }

  changed(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    this.#source.beforeDrawing(() => {
      this.#scheduled = false;
      this.#resumeReveal?.();
      this.rows = this.#flatten();
      this.onChange?.();
    });
  }

  #flatten(): readonly KeyTreeRow[] {
    const rows: KeyTreeRow[] = [];
    const add = (n: KeyTreeNode): void => {
      rows.push({ kind: 'node', node: n });
      if (!n.open) return;
      if (n.from !== undefined) rows.push({ kind: 'earlier', node: n });
      for (const child of n.children ?? []) add(child);
      if (n.children === undefined || n.next !== undefined || n.error !== undefined)
        rows.push({ kind: 'more', node: n });
      else if (n.children.length === 0) rows.push({ kind: 'empty', node: n });
    };
    this.roots.forEach(add);
    return rows;
  }
}

/** Whether a key lies between the first and the last loaded entry of a folder. */
function isLoaded({ from, next }: KeyTreeNode, key: JsonBytes): boolean {
  return (
    (from === undefined || compareJsonBytes(key, from) >= 0) && (next === undefined || compareJsonBytes(key, next) < 0)
  );
}

/** Forgets errors, so that failed reads are repeated. */
function forgetErrors(n: KeyTreeNode): void {
  n.error = undefined;
  if (n.count === -1) n.count = undefined;
  n.children?.forEach(forgetErrors);
}

function applyChangeToCount(n: KeyTreeNode, { type, version, revision }: FeedKeyChange): void {
  if (n.count === undefined || n.count < 0 || revision <= n.countedRevision) return;
  n.count = Math.max(0, n.count + (type === 'delete' ? -1 : version === 1 ? 1 : 0));
}
