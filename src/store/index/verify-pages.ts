/**
 * Checks that each index page belongs to exactly one tree, filter or dead-row bitmap. Slow. A page without an owner is
 * never freed; a page with two is overwritten by one of them.
 */
import { invariant } from '../../base/invariant.ts';
import type { IndexRoots } from './key-index.ts';
import {
  branchCellHeaderBytes,
  indexCellFlag,
  childPageOffset,
  cellCountOffset,
  inlineKeyLengthOffset,
  leafCellHeaderBytes,
  overflowNextOffset,
  indexPageBytes,
  indexPageHeaderBytes,
  indexPageType,
  cellSlotBytes,
  pageTypeOffset,
} from './page-format.ts';
import { cacheFrameOffset, cacheFrameChunk, type IndexPageStore } from './page-store.ts';

/** @param marks  the log's dead-row bitmap pages */
export function verifyIndexPageOwnership(store: IndexPageStore, roots: IndexRoots, marks: Iterable<number>): void {
  const owned = new Set<number>();
  const own = (id: number): void => {
    invariant(!owned.has(id), 'a page of the index has one owner', { id });
    owned.add(id);
  };
  const copy = Buffer.alloc(indexPageBytes);
  const read = (id: number): void => {
    store.beginOp();
    const f = store.fetch(id);
    (store.chunks[cacheFrameChunk(f)] as Buffer).copy(
      copy,
      0,
      cacheFrameOffset(f),
      cacheFrameOffset(f) + indexPageBytes,
    );
  };
  const ownChain = (first: number): void => {
    for (let id = first; id !== 0; id = copy.readUInt32LE(overflowNextOffset)) {
      own(id);
      read(id);
    }
  };

  const trees = [...(roots.runs ?? [{ root: roots.keys }]), { root: roots.leases }, { root: roots.buckets }].map(
    ({ root }) => root,
  );
  for (const id of trees) own(id);
  /** The first overflow page of each long key. This is a set, since several cells can share a key's pages. */
  const keys = new Set<number>();
  const values: number[] = [];
  for (let id = trees.pop(); id !== undefined; id = trees.pop()) {
    read(id);
    const isLeaf = copy[pageTypeOffset] === indexPageType.leaf;
    for (let i = copy.readUInt16LE(cellCountOffset); i-- > 0;) {
      const cell = copy.readUInt16LE(indexPageHeaderBytes + cellSlotBytes * i);
      const flags = copy[cell] as number;
      const keyEnd =
        cell + (isLeaf ? leafCellHeaderBytes : branchCellHeaderBytes) + copy.readUInt16LE(cell + inlineKeyLengthOffset);
      const isLong = (flags & indexCellFlag.longKey) !== 0;
      if (isLong) keys.add(copy.readUInt32LE(keyEnd + 4));
      if (isLeaf) {
        if (flags & indexCellFlag.longPayload) values.push(copy.readUInt32LE(keyEnd + (isLong ? 8 : 0) + 4));
      } else {
        const child = copy.readUInt32LE(cell + childPageOffset);
        own(child);
        trees.push(child);
      }
    }
  }
  for (const first of [...keys, ...values]) ownChain(first);
  for (const { filter } of roots.runs ?? []) for (const id of filter?.pages ?? []) if (id !== 0) own(id);
  for (const id of marks) if (id !== 0) own(id);
  invariant(owned.size === store.livePages, 'each page of the index has an owner', {
    owned: owned.size,
    pages: store.livePages,
  });
}
