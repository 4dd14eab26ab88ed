// Tests reading embedded assets outside a single executable, and on runtimes that lack `node:sea`.
import { afterEach, expect, it, vi } from 'vitest';
import { readEmbeddedAsset } from '../../../src/host/single-executable.ts';

afterEach(() => vi.restoreAllMocks());

it('readEmbeddedAsset returns undefined outside a single executable, or without node:sea', () => {
  expect(readEmbeddedAsset('workers/disk.cjs')).toBeUndefined();
  vi.spyOn(process, 'getBuiltinModule').mockReturnValue(undefined as never);
  expect(readEmbeddedAsset('workers/disk.cjs')).toBeUndefined();
});
