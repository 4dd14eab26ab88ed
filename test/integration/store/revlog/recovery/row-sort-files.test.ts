// Tests that the index sorter closes its temporary files. A large store needs hundreds, and file descriptors are
// limited.
import { expect, it, vi } from 'vitest';
import { RealDisk } from '../../../../../src/host/disk/real-disk.ts';
import { IndexEntrySorter } from '../../../../../src/store/revlog/recovery/row-sort.ts';
import { scratch } from '../../../../support/member.ts';

const temp = scratch();

it('IndexEntrySorter closes the sorted files that it returns and leaves them on disk', () => {
  const disk = new RealDisk();
  const open = vi.spyOn(disk, 'open');
  const sort = new IndexEntrySorter({ disk, dir: temp.dir, batchBytes: 1000 });
  const row = { sub: 0, tombstone: false, segment: 1, offset: 0, size: 9, lease: 0n, version: 1, createRevision: 1 };
  for (let main = 1; main <= 100; main++) sort.add({ ...row, key: Buffer.from(`key${main}`), main });
  const files = sort.toFiles();
  expect(files.length).toBeGreaterThan(1);
  for (const { path } of files) expect(disk.stat(path)).toBeDefined();
  for (const result of open.mock.results)
    if (result.type === 'return') expect(() => result.value.size()).toThrow('EBADF');
});
