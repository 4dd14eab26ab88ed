// The Windows mode of the in-memory disks refuses what it should, so that tests which pass in it mean something.
import { expect, it } from 'vitest';
import { MemoryDisk } from '../../src/base/memory-disk.ts';
import { FakeClock } from '../support/fake-clock.ts';
import { applyWindowsRules } from '../support/windows-disk.ts';

const create = { write: true, create: true };

it.each<[string, (disk: MemoryDisk) => void]>([
  ['renaming over an open file', (disk) => disk.rename('/other', '/d/f')],
  ['renaming its directory', (disk) => disk.rename('/d', '/e')],
  ['removing its directory', (disk) => disk.removeTree('/d')],
  [
    'using its name again after it was deleted',
    (disk) => {
      if (disk.stat('/d/f') !== undefined) disk.unlink('/d/f');
      disk.open('/d/f', create);
    },
  ],
])('%s is refused until the file is closed', (_name, act) => {
  const disk = new MemoryDisk(new FakeClock());
  applyWindowsRules(disk);
  disk.mkdir('/d', 0o700);
  disk.open('/other', create).close();
  const file = disk.open('/first', create);
  disk.rename('/first', '/d/f');
  expect(() => act(disk)).toThrow(/EPERM|ENOTEMPTY/);
  file.close();
  act(disk);
});
