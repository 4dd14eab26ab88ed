// Tests MemoryDisk's error codes and thread jobs. disk.test.ts covers the behaviour that all disks share.
import { beforeEach, expect, it } from 'vitest';
import type { DiskError } from '../../../src/base/disk.ts';
import { MemoryDisk } from '../../../src/base/memory-disk.ts';

const later: (() => void)[] = [];
let disk: MemoryDisk;

beforeEach(() => {
  later.length = 0;
  disk = new MemoryDisk({ defer: (fn) => void later.push(fn) });
  disk.mkdir('/dir/full', 0o700);
  disk.mkdir('/empty', 0o750);
  for (const path of ['/file', '/dir/full/file', '/other'])
    disk.open(path, { write: true, create: true, mode: 0o640 }).write(Buffer.from(path), 0);
});

function failure(run: () => unknown): unknown {
  try {
    run();
  } catch (error) {
    const { code, op, path } = error as DiskError;
    return [code, op, path];
  }
  return undefined;
}

it.each<[string, (disk: MemoryDisk) => unknown, unknown]>([
  ['refuses to create a directory under a file', (d) => d.mkdir('/file/x', 0o700), ['ENOTDIR', 'mkdir', '/file/x']],
  ['refuses to list a file', (d) => d.list('/file'), ['ENOTDIR', 'list', '/file']],
  ['refuses to sync a missing directory', (d) => d.syncDir('/none'), ['ENOENT', 'list', '/none']],
  ['refuses to rename a file over a directory', (d) => d.rename('/file', '/empty'), ['EISDIR', 'rename', '/empty']],
  ['refuses to rename a directory over a file', (d) => d.rename('/dir', '/file'), ['ENOTDIR', 'rename', '/file']],
  ['refuses to rename over a non-empty directory', (d) => d.rename('/empty', '/dir'), ['ENOTEMPTY', 'rename', '/dir']],
  ['renames a directory over an empty one', (d) => d.rename('/dir/full', '/empty'), undefined],
  ['allows renaming a file to itself', (d) => d.rename('/file', '//file'), undefined],
  ['refuses to unlink a directory', (d) => d.unlink('/dir'), ['EISDIR', 'unlink', '/dir']],
  ['refuses to unlink the root', (d) => d.unlink('/'), ['ENOENT', 'unlink', '/']],
  [
    'refuses to create a file under a file',
    (d) => d.open('/file/x', { write: true, create: true }),
    ['ENOENT', 'open', '/file/x'],
  ],
])('MemoryDisk %s', (_, run, expected) => {
  expect(failure(() => run(disk))).toEqual(expected);
  // The failed operation left both files intact.
  expect([disk.stat('/file')?.bytes, disk.stat('/other')?.bytes]).toEqual([5, 6]);
});

it('MemoryDisk.rename replaces an existing file', () => {
  disk.rename('/other', '/file');
  expect([disk.list('/'), disk.stat('/file')]).toEqual([
    ['dir', 'empty', 'file'],
    { bytes: 6, isDirectory: false, mode: 0o640 },
  ]);
  expect(disk.stat('/file/x')).toBeUndefined();
  expect(disk.stat('./empty/.')).toEqual({ bytes: 0, isDirectory: true, mode: 0o750 });
  expect(disk.freeBytes()).toBe(2 ** 40);
});

it('MemoryDisk rejects the use of a closed file, and writes to a read-only one', () => {
  const file = disk.open('/file', { write: true });
  expect(file.lock()).toBe(true);
  const reader = disk.open('/file', { write: false });
  expect([failure(() => reader.truncate(0)), failure(() => reader.allocate(9)), reader.lock()]).toEqual([
    ['EBADF', 'write', '/file'],
    ['EBADF', 'write', '/file'],
    false,
  ]);
  file.close();
  for (const use of [() => file.size(), () => file.sync(), () => file.lock(), () => file.read(Buffer.alloc(1), 0)])
    expect(failure(use)).toEqual(['EBADF', 'use', '/file']);
  expect(failure(() => file.write(Buffer.alloc(1), 0))).toEqual(['EBADF', 'write', '/file']);
  expect(reader.lock()).toBe(true);
});

it('MemoryDisk completes thread jobs in order, in one later event loop turn', () => {
  const thread = disk.thread();
  const reported: unknown[] = [];
  thread.submit([{ kind: 'unlink', path: '/other' }], (error, syncMs) => {
    reported.push([error, syncMs]);
    // A job that is submitted from a callback runs in a later turn of the event loop.
    thread.submit([], () => reported.push('last'));
  });
  thread.submit([{ kind: 'unlink', path: '/other' }], (error) => reported.push(error?.code));
  expect([thread.pending, later.length, reported]).toEqual([2, 1, []]);
  later.shift()?.();
  expect([thread.pending, later.length, reported]).toEqual([1, 1, [[undefined, 0], 'ENOENT']]);
  later.shift()?.();
  expect([thread.pending, later.length, reported.at(-1)]).toEqual([0, 0, 'last']);
  expect(() => thread.submit([{ kind: 'sync', file: undefined as never }], () => undefined)).toThrow(TypeError);
});
