import { expect, it } from 'vitest';
import {
  sharedChunkBytesMax,
  type SharedRangeChunk,
  RangeChunkCache,
} from '../../../../../src/server/services/range/shared-chunks.ts';

const chunkOf = (bytes: number): SharedRangeChunk => ({
  chunk: { parts: [], rows: 1, bytes, isLast: false },
  nextKey: new Uint8Array(1),
});

it('RangeChunkCache caches chunks only when several streams read the same range', () => {
  const shared = new RangeChunkCache();
  const [first, other, chunk] = [shared.join('list'), shared.join('other'), chunkOf(1)];
  first.offer(0, chunk);
  const second = shared.join('list');
  first.offer(1, chunk);
  first.leave();
  expect([second.get(0), second.get(1), other.get(1)]).toEqual([undefined, chunk, undefined]);
  second.leave();
  expect(shared.join('list').get(1)).toBeUndefined();
});

it("RangeChunkCache shares one byte limit and frees it when a range's streams end", () => {
  const shared = new RangeChunkCache();
  const [a, a2, b] = [shared.join('a'), shared.join('a'), shared.join('b')];
  shared.join('b');
  a.offer(0, chunkOf(sharedChunkBytesMax));
  b.offer(0, chunkOf(1));
  expect([a2.get(0)?.chunk.bytes, b.get(0)]).toEqual([sharedChunkBytesMax, undefined]);
  a.leave();
  a2.leave();
  b.offer(0, chunkOf(sharedChunkBytesMax));
  expect(b.get(0)).toBeDefined();
});
