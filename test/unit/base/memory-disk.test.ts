// What the disk in memory refuses, with the system's codes; all else is the contract of every disk (disk.test.ts).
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
  ['a folder below a file', (d) => d.mkdir('/file/x', 0o700), ['ENOTDIR', 'mkdir', '/file/x']],
  ['the names in a file', (d) => d.list('/file'), ['ENOTDIR', 'list', '/file']],
  ['the names in what is not there', (d) => d.syncDir('/none'), ['ENOENT', 'list', '/none']],
  ['a file in place of a folder', (d) => d.rename('/file', '/empty'), ['EISDIR', 'rename', '/empty']],
  ['a folder in place of a file', (d) => d.rename('/dir', '/file'), ['ENOTDIR', 'rename', '/file']],
  ['a folder in place of a full one', (d) => d.rename('/empty', '/dir'), ['ENOTEMPTY', 'rename', '/dir']],
  ['a folder in place of an empty one', (d) => d.rename('/dir/full', '/empty'), undefined],
  ['a file in place of itself', (d) => d.rename('/file', '//file'), undefined],
  ['to unlink a folder', (d) => d.unlink('/dir'), ['EISDIR', 'unlink', '/dir']],
  ['to unlink the root', (d) => d.unlink('/'), ['ENOENT', 'unlink', '/']],
  ['a file below a file', (d) => d.open('/file/x', { write: true, create: true }), ['ENOENT', 'open', '/file/x']],
])('%s', (_, run, expected) => {
  expect(failure(() => run(disk))).toEqual(expected);
  // Nothing was lost for it.
  expect([disk.stat('/file')?.bytes, disk.stat('/other')?.bytes]).toEqual([5, 6]);
});

it('a name that is taken stands for what came there last', () => {
  disk.rename('/other', '/file');
  expect([disk.list('/'), disk.stat('/file')]).toEqual([
    ['dir', 'empty', 'file'],
    { bytes: 6, isDirectory: false, mode: 0o640 },
  ]);
  expect(disk.stat('/file/x')).toBeUndefined();
  expect(disk.stat('./empty/.')).toEqual({ bytes: 0, isDirectory: true, mode: 0o750 });
  expect(disk.freeBytes()).toBe(2 ** 40);
});

it('a file that is closed is used no more, and one for reading is not written to', () => {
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

it('jobs of a thread are told of in one later turn, in order', () => {
  const thread = disk.thread();
  const told: unknown[] = [];
  thread.submit([{ kind: 'unlink', path: '/other' }], (error, syncMs) => {
    told.push([error, syncMs]);
    // What is asked for meanwhile has a turn of its own.
    thread.submit([], () => told.push('last'));
  });
  thread.submit([{ kind: 'unlink', path: '/other' }], (error) => told.push(error?.code));
  expect([thread.pending, later.length, told]).toEqual([2, 1, []]);
  later.shift()?.();
  expect([thread.pending, later.length, told]).toEqual([1, 1, [[undefined, 0], 'ENOENT']]);
  later.shift()?.();
  expect([thread.pending, later.length, told.at(-1)]).toEqual([0, 0, 'last']);
  expect(() => thread.submit([{ kind: 'sync', file: undefined as never }], () => undefined)).toThrow(TypeError);
});
