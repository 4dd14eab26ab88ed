// @module-tag windows-disk
import { expect, it } from 'vitest';
import { SeededRandom } from '../../support/seeded-random.ts';
import {
  copyFileBytes,
  makeDirsDurably,
  parentDirPath,
  removeDirInBackground,
  tryUnlink,
  lengthWithoutTrailingZeros,
} from '../../../src/store/files.ts';
import { SimDisk } from '../../simulation/sim-disk.ts';
import { FaultyDisk } from '../../support/faulty-disk.ts';
import { FakeClock } from '../../support/fake-clock.ts';

const makeDisk = (): FaultyDisk => new FaultyDisk({ defer: (fn) => fn() });
const block = 1 << 20;

it.each([
  ['data/member/wal', 'data/member'],
  ['/data', '/'],
  ['data', '.'],
  ['/d/x', '/d'],
])('parentDirPath of %s is %s', (path, parent) => {
  expect(parentDirPath(path)).toBe(parent);
});

it('makeDirsDurably creates nested directories that survive a power loss', () => {
  const clock = {
    mono: () => 0,
    wall: () => 0,
    after: () => ({ cancel() {} }),
    every: () => ({ cancel() {} }),
    defer: (fn: () => void) => fn(),
  };
  const disk = new SimDisk({ clock, random: new SeededRandom(1), faults: { crashKeeps: 'nothing' } });
  disk.mkdir('/there', 0o755);
  disk.settle();
  makeDirsDurably(disk, '/there/a/b/c', 0o700);
  makeDirsDurably(disk, '/there/a/b/c', 0o700);
  disk.crash();
  expect(disk.stat('/there/a/b/c')).toMatchObject({ isDirectory: true, mode: 0o700 });
});

it.each([0, 1, block - 1, block, block + 1, 2 * block + 5])(
  'copyFileBytes copies exactly the first %d bytes',
  (bytes) => {
    const disk = makeDisk();
    const from = disk.open('/from', { write: true, create: true });
    const content = new SeededRandom(bytes + 1).bytes(bytes + 100);
    from.write(content, 0);
    const into = disk.open('/into', { write: true, create: true });
    copyFileBytes(from, into, bytes);
    expect(into.size()).toBe(bytes);
    const copied = Buffer.alloc(bytes);
    into.read(copied, 0);
    expect(copied.equals(content.subarray(0, bytes))).toBe(true);
    // A source file that is shorter than expected causes an I/O error.
    expect(() => copyFileBytes(from, into, bytes + 101)).toThrow('read /from: EIO');
  },
);

it.each([
  [0, 0],
  [500, 0],
  [500, 1],
  [500, 500],
  [block, block],
  [block + 1, block + 1],
  [3 * block, block + 7],
  [3 * block, 7],
])('lengthWithoutTrailingZeros of a zero-padded file of %d bytes is %d', (length, used) => {
  const file = makeDisk().open('/file', { write: true, create: true });
  file.truncate(length);
  if (used > 0) file.write(Buffer.of(1), used - 1);
  expect(lengthWithoutTrailingZeros(file)).toBe(used);
});

it('tryUnlink returns whether it removed the file, and rethrows non-disk errors', () => {
  const disk = makeDisk();
  disk.open('/file', { write: true, create: true }).close();
  disk.fault = (op) => (op === 'unlink' ? 'EACCES' : undefined);
  expect(tryUnlink(disk, '/file')).toBe(false);
  disk.fault = () => undefined;
  expect(tryUnlink(disk, '/file')).toBe(true);
  expect(disk.list('/')).toEqual([]);
  disk.unlink = () => {
    throw new TypeError('a bug');
  };
  expect(() => tryUnlink(disk, '/file')).toThrow('a bug');
});

it.each<[string, string | undefined, readonly string[]]>([
  ['an existing directory', undefined, ['aside', 'other']],
  ['a directory that cannot be renamed', 'rename', ['aside', 'dir', 'other']],
  ['a directory whose files cannot be removed', 'unlink', ['aside', 'other']],
])('background directory removal calls back once for %s', (_, failing, left) => {
  const clock = new FakeClock();
  const disk = new FaultyDisk(clock);
  for (const name of ['top/dir', 'top/aside', 'top/other']) disk.mkdir(name, 0o700);
  for (const name of ['a', 'b']) disk.open(`top/dir/${name}`, { write: true, create: true }).close();
  disk.fault = (op) => (op === failing ? 'EIO' : undefined);
  const thread = disk.thread();
  let over = 0;
  const remove = (dir: string): void =>
    removeDirInBackground({
      disk,
      dir,
      aside: 'top/aside',
      submit: (ops, done) => (thread.submit(ops, done), true),
      done: () => over++,
    });
  remove('top/dir');
  expect(disk.stat('top/dir') === undefined).toBe(failing !== 'rename');
  while (clock.step());
  expect([disk.list('top'), over]).toEqual([left, 1]);
  remove('top/none');
  expect([disk.list('top'), over]).toEqual([left, 2]);
});
