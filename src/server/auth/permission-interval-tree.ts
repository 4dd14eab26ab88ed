/**
 * A user's grants, in the same interval tree as etcd uses, so that empty ranges such as `[x, a)` get the same result.
 * Whether such a range is allowed depends on the nodes that a search visits, and so on the shape of the tree. In a
 * mixed cluster, members apply the same log: if one rejected a transaction and another did not, their data would
 * diverge permanently.
 *
 * A red-black tree without removal, filled in insertion order; each node stores the greatest range end in its subtree.
 * Source: Cormen et al., Introduction to Algorithms, chapters 13.3 and 14.3, which etcd's `pkg/adt` follows.
 */

interface Node {
  readonly start: string;
  readonly end: string;
  /** The greatest end in this subtree. */
  max: string;
  red: boolean;
  left: Node | undefined;
  right: Node | undefined;
}

type Side = 'left' | 'right';

/** The key range covered by the grants that a search has visited so far, and whether there was a gap between them. */
interface CoveredSpan {
  start: string | undefined;
  end: string;
  gap: boolean;
}

export class PermissionIntervalTree {
  #root: Node | undefined;

  /** Adds `[start, end)`, as latin1 strings, which sort like their bytes. */
  add(start: string, end: string): void {
    this.#root = insert(this.#root, start, end);
    this.#root.red = false;
  }

  covers(start: string, end: string): boolean {
    const met: CoveredSpan = { start: undefined, end: '', gap: false };
    visit(this.#root, { start, end }, met);
    return !met.gap && met.start !== undefined && met.start <= start && end <= met.end;
  }
}

/** @returns the subtree's new root */
function insert(node: Node | undefined, start: string, end: string): Node {
  if (node === undefined) return { start, end, max: end, red: true, left: undefined, right: undefined };
  const side: Side = start < node.start || (start === node.start && end < node.end) ? 'left' : 'right';
  let child = insert(node[side], start, end);
  node[side] = child;
  updateMaxEnd(node);
  const below: Side | undefined = child.left?.red === true ? 'left' : child.right?.red === true ? 'right' : undefined;
  if (!child.red || below === undefined) return node;
  // The child and one of its children are both red. Restore the red-black invariant: recolour if the child's sibling is
  // red too, otherwise rotate.
  const other = node[opposite(side)];
  node.red = true;
  if (other?.red === true) {
    child.red = false;
    other.red = false;
    return node;
  }
  if (below !== side) child = node[side] = rotateUp(child, below);
  child.red = false;
  return rotateUp(node, side);
}

/** Rotates the child on that side into its parent's place. */
function rotateUp(node: Node, side: Side): Node {
  const child = node[side] as Node;
  node[side] = child[opposite(side)];
  child[opposite(side)] = node;
  updateMaxEnd(node);
  updateMaxEnd(child);
  return child;
}

function opposite(side: Side): Side {
  return side === 'left' ? 'right' : 'left';
}

function updateMaxEnd(node: Node): void {
  node.max = node.end;
  if (node.left !== undefined && node.left.max > node.max) node.max = node.left.max;
  if (node.right !== undefined && node.right.max > node.max) node.max = node.right.max;
}

/**
 * Visits the grants that overlap `range` in order of start key, and adds them to `met`. Returns false as soon as there
 * is a gap between two of them.
 */
function visit(
  node: Node | undefined,
  range: { readonly start: string; readonly end: string },
  met: CoveredSpan,
): boolean {
  if (node === undefined) return true;
  if (range.start < node.start && range.end <= node.start) return visit(node.left, range, met);
  if (range.start >= node.end) {
    // Whether a node in this subtree may still overlap the range.
    const reaches = node.start < range.end && !(node.start < range.start && node.max <= range.start);
    return !reaches || (visit(node.left, range, met) && visit(node.right, range, met));
  }
  return visit(node.left, range, met) && extendCoveredSpan(node, met) && visit(node.right, range, met);
}

function extendCoveredSpan(node: Node, met: CoveredSpan): boolean {
  if (met.start === undefined) {
    met.start = node.start;
    met.end = node.end;
    return true;
  }
  if (met.end < node.start) met.gap = true;
  else if (node.end > met.end) met.end = node.end;
  return !met.gap;
}
