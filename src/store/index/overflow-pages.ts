/**
 * Chains of overflow pages, which hold the keys and payloads that are too long for a cell. A chain is identified by its
 * first page. The versions of a key share one chain, which counts its references.
 */
import { invariant } from '../../base/invariant.ts';
import {
  overflowNextOffset,
  overflowDataBytes,
  indexPageHeaderBytes,
  indexPageLayout,
  indexPageType,
  overflowRefCountOffset,
  pageTypeOffset,
  overflowUsedOffset,
} from './page-format.ts';
import { cacheFrameOffset, cacheFrameChunk, type IndexPageStore } from './page-store.ts';

/** Writes a new chain, and returns its first page. */
export function writeOverflow(store: IndexPageStore, bytes: Uint8Array): number {
  let next = 0;
  for (let part = Math.ceil(bytes.length / overflowDataBytes) - 1; part >= 0; part--) {
    const id = store.allocate(indexPageType.overflow);
    const f = store.fetch(id);
    const v = store.views[cacheFrameChunk(f)] as DataView;
    const base = cacheFrameOffset(f);
    const chunk = bytes.subarray(part * overflowDataBytes, (part + 1) * overflowDataBytes);
    v.setUint16(base + overflowUsedOffset, chunk.length, true);
    v.setUint32(base + overflowNextOffset, next, true);
    (store.chunks[cacheFrameChunk(f)] as Buffer).set(chunk, base + indexPageHeaderBytes);
    next = id;
  }
  return next;
}

export function readOverflow(store: IndexPageStore, first: number, length: number): Buffer {
  const out = Buffer.allocUnsafeSlow(length);
  let at = 0;
  for (let id = first; id !== 0;) {
    const f = store.fetch(id);
    const b = store.chunks[cacheFrameChunk(f)] as Buffer;
    const v = store.views[cacheFrameChunk(f)] as DataView;
    const base = cacheFrameOffset(f);
    const n = v.getUint16(base + overflowUsedOffset, true);
    invariant(
      b[base + pageTypeOffset] === indexPageType.overflow && at + n <= length,
      'an overflow chain has the length of its value',
      { id },
    );
    b.copy(out, at, base + indexPageHeaderBytes, base + indexPageHeaderBytes + n);
    at += n;
    id = v.getUint32(base + overflowNextOffset, true);
  }
  invariant(at === length, 'an overflow chain has the length of its value', { at, length });
  return out;
}

/** Compares a long key that is stored in overflow pages with `key`, without copying it out of those pages. */
export function compareOverflow(store: IndexPageStore, first: number, length: number, key: Uint8Array): number {
  let at = 0;
  for (let id = first; id !== 0;) {
    const f = store.fetch(id);
    const b = store.chunks[cacheFrameChunk(f)] as Buffer;
    const v = store.views[cacheFrameChunk(f)] as DataView;
    const base = cacheFrameOffset(f);
    const n = v.getUint16(base + overflowUsedOffset, true);
    invariant(
      b[base + pageTypeOffset] === indexPageType.overflow && at + n <= length,
      'an overflow chain has the length of its value',
      { id },
    );
    const m = Math.min(n, key.length - at);
    const d = b.compare(key, at, at + m, base + indexPageHeaderBytes, base + indexPageHeaderBytes + m);
    if (d !== 0) return d;
    if (m < n) return 1;
    at += n;
    id = v.getUint32(base + overflowNextOffset, true);
  }
  invariant(at === length, 'an overflow chain has the length of its value', { at, length });
  return length - key.length;
}

/**
 * Registers another cell that refers to a chain of overflow pages. Returns false if the counter
 * is full; the cell then needs its own pages.
 */
export function shareOverflow(store: IndexPageStore, first: number): boolean {
  const f = store.touch(first);
  const v = store.views[cacheFrameChunk(f)] as DataView;
  const at = cacheFrameOffset(f) + overflowRefCountOffset;
  const more = v.getUint32(at, true);
  if (more === 0xffffffff) return false;
  v.setUint32(at, more + 1, true);
  store.layout = Math.max(store.layout, indexPageLayout.sharedKeys);
  return true;
}

/** Releases one reference to a chain of overflow pages. The last one frees the pages. */
export function freeOverflow(store: IndexPageStore, first: number): void {
  const head = store.fetch(first);
  const more = (store.views[cacheFrameChunk(head)] as DataView).getUint32(
    cacheFrameOffset(head) + overflowRefCountOffset,
    true,
  );
  if (more > 0) {
    store.touch(first);
    (store.views[cacheFrameChunk(head)] as DataView).setUint32(
      cacheFrameOffset(head) + overflowRefCountOffset,
      more - 1,
      true,
    );
    return;
  }
  for (let id = first; id !== 0;) {
    const f = store.fetch(id);
    const next = (store.views[cacheFrameChunk(f)] as DataView).getUint32(
      cacheFrameOffset(f) + overflowNextOffset,
      true,
    );
    store.free(id);
    id = next;
  }
}
