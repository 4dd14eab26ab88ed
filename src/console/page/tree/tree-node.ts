/** Nodes of the tree, and ranges of keys as the tree uses them. */
import type { JsonBytes, JsonKeyRange, AccessRange } from '../../protocol.ts';
import { jsonPrefixRange, compareJsonBytes, jsonBytesMapKey, jsonBytesEqual } from '../bytes.ts';

/** A changed node is highlighted for this long, ms. */
const highlightMs = 2_500;

/** Entries of a folder that were read together. */
export interface TreeNodePage {
  readonly start: JsonBytes;
  /** The start of the next page; undefined for the last page of a folder. */
  end: JsonBytes | undefined;
  /**
   * The revision at which the entries were read; later changes are applied to them. 0 if they must
   * be read again.
   */
  revision: number;
  /** The time of the last read, by `performance.now()`; Infinity during a read. */
  readAt: number;
}

export interface KeyTreeNode {
  /** Unique among all nodes. */
  readonly id: number;
  readonly key: JsonBytes;
  readonly folder: boolean;
  readonly parent: KeyTreeNode | undefined;
  readonly within: JsonKeyRange;
  readonly depth: number;
  open: boolean;
  /** Sorted by key; undefined until the folder is opened. */
  children: KeyTreeNode[] | undefined;
  /** The pages from which `children` were read. */
  pages: TreeNodePage[];
  /** The key at which the folder's listing starts if the user has jumped ahead; undefined if it starts at the top. */
  from: JsonBytes | undefined;
  /** The start of the next page. */
  next: JsonBytes | undefined;
  /** Resolves when the requested page has arrived. */
  loading: Promise<void> | undefined;
  error: string | undefined;
  /** The number of keys under this folder; -1 if they could not be counted. */
  count: number | undefined;
  /** The revision at which the keys were counted; later changes are applied to the count. */
  countedRevision: number;
  countedAt: number;
  /** The node is highlighted until this time, by `performance.now()`. */
  markedUntil: number;
}

let lastId = 0;

export function createTreeNode(
  given: Pick<KeyTreeNode, 'key' | 'folder' | 'parent' | 'within' | 'depth'>,
): KeyTreeNode {
  return {
    ...given,
    id: ++lastId,
    open: false,
    children: undefined,
    pages: [],
    next: undefined,
    loading: undefined,
    from: undefined,
    error: undefined,
    count: undefined,
    countedRevision: 0,
    countedAt: -Infinity,
    markedUntil: 0,
  };
}

export function highlightTreeNode(n: KeyTreeNode): void {
  n.markedUntil = performance.now() + highlightMs;
}

export function treeNodeRange(n: KeyTreeNode): AccessRange {
  return n.folder ? n.within : { start: n.key, single: true };
}

export const treeNodeId = (n: Pick<KeyTreeNode, 'key' | 'folder'>): string =>
  `${n.folder ? 'f' : 'k'}${jsonBytesMapKey(n.key)}`;

/** Returns the index of a key in a sorted list, or the index at which it belongs. */
export function sortedInsertionIndex(nodes: readonly KeyTreeNode[], key: JsonBytes): number {
  let [low, high] = [0, nodes.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    const at = nodes[middle];
    if (at !== undefined && compareJsonBytes(at.key, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Returns the page that contains a key, or would contain it. */
export function findPageForKey(folder: KeyTreeNode, key: JsonBytes): TreeNodePage | undefined {
  return folder.pages.find(({ end }) => end === undefined || compareJsonBytes(key, end) < 0);
}

export function isKeyInJsonRange(key: JsonBytes, { start, end }: JsonKeyRange): boolean {
  return compareJsonBytes(key, start) >= 0 && (end === undefined || compareJsonBytes(key, end) < 0);
}

export const isKeyInAccessRanges = (key: JsonBytes, ranges: readonly AccessRange[]): boolean =>
  ranges.some((range) => (range.single === true ? jsonBytesEqual(range.start, key) : isKeyInJsonRange(key, range)));

/** Whether each of the `inner` ranges lies within one of the `outer` ones. */
export function containsRanges(outer: readonly AccessRange[], inner: readonly AccessRange[]): boolean {
  const contains = ({ start, end, single }: AccessRange, range: AccessRange): boolean =>
    single !== true &&
    compareJsonBytes(start, range.start) <= 0 &&
    (end === undefined || (range.end !== undefined && compareJsonBytes(range.end, end) <= 0));
  return inner.every((range) =>
    range.single === true ? isKeyInAccessRanges(range.start, outer) : outer.some((one) => contains(one, range)),
  );
}

/** Returns the intersection of two ranges. A role may allow only a part of a folder. */
export function intersectJsonRanges(a: JsonKeyRange, b: JsonKeyRange): JsonKeyRange {
  const start = compareJsonBytes(a.start, b.start) >= 0 ? a.start : b.start;
  const end = a.end === undefined || (b.end !== undefined && compareJsonBytes(b.end, a.end) < 0) ? b.end : a.end;
  return { start, end };
}

export const isWholeKeyspace = ({ start, end }: JsonKeyRange): boolean => end === undefined && start === '';

/** Whether a range consists of all keys with its start as a prefix. */
export function isPrefixJsonRange({ start, end }: JsonKeyRange): boolean {
  return start !== '' && end !== undefined && jsonBytesEqual(jsonPrefixRange(start).end ?? '', end);
}
