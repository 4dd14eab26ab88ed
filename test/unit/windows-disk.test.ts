// Tests that the in-memory disks' Windows mode enforces Windows' restrictions, which other tests rely on.
import { expect, it } from 'vitest';
import type { Disk } from '../../src/base/disk.ts';
import { MemoryDisk } from '../../src/base/memory-disk.ts';
import { FakeClock } from '../support/fake-clock.ts';
import { applyWindowsRules, rangeLocks } from '../support/windows-disk.ts';

const create = { write: true, create: true };

it.each<[string, (disk: MemoryDisk) => void]>([
  ['renaming over an open file', (disk) => disk.rename('/other', '/d/f')],
  ['renaming the directory of an open file', (disk) => disk.rename('/d', '/e')],
  ['removing the directory of an open file', (disk) => disk.removeTree('/d')],
  [
    'reusing the name of a deleted open file',
    (disk) => {
      if (disk.list('/d').includes('f')) disk.unlink('/d/f');
      disk.open('/d/f', create);
    },
  ],
])('the simulated Windows disk refuses %s until the file is closed', (_name, act) => {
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

function windowsDisk(clock = new FakeClock()): Disk {
  const disk = new MemoryDisk(clock);
  applyWindowsRules(disk);
  disk.mkdir('/d', 0o700);
  return disk;
}

it('the simulated Windows disk defers deleting an open file until it is closed', () => {
  const disk = windowsDisk();
  const file = disk.open('/d/f', create);
  disk.unlink('/d/f');
  expect(disk.list('/d')).toEqual(['f']);
  for (const use of [() => disk.stat('/d/f'), () => disk.unlink('/d/f'), () => disk.rename('/d/f', '/g')])
    expect(use).toThrow(/EPERM/);
  file.close();
  expect([disk.list('/d'), disk.stat('/d/f')]).toEqual([[], undefined]);
});

it('the simulated Windows disk keeps a closed file open until its pending job finishes', () => {
  const clock = new FakeClock();
  const disk = windowsDisk(clock);
  const file = disk.open('/d/f', create);
  disk.thread('writer').submit([{ kind: 'sync', file }], () => undefined);
  file.close();
  expect(() => disk.rename('/d', '/e')).toThrow(/EPERM/);
  clock.drain();
  disk.rename('/d', '/e');
});

it('Windows byte-range locks block other handles, but lock() leaves the content readable', () => {
  const disk = windowsDisk();
  const [holder, other] = [disk.open('/d/f', create), disk.open('/d/f', create)];
  holder.write(Uint8Array.of(1, 2), 0);
  // Take a byte-range lock on the content, as etcd does.
  rangeLocks(disk, holder).tryLock(0, 0, 1);
  expect(() => other.read(new Uint8Array(2), 0)).toThrow(/EBUSY/);
  expect(() => other.write(Uint8Array.of(3), 0)).toThrow(/EBUSY/);
  expect(other.lock()).toBe(false);
  holder.close();

  expect(other.lock()).toBe(true);
  expect(disk.open('/d/f', create).read(new Uint8Array(2), 0)).toBe(2);
});
