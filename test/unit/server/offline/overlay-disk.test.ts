// Tests the file names, directories and thread jobs of OverlayDisk, which keeps its changes off the underlying disk.
// inspect.test.ts covers file contents.
import { beforeEach, expect, it } from 'vitest';
import { utf8Bytes, utf8Text } from '../../../../src/base/bytes.ts';
import type { DiskError } from '../../../../src/base/disk.ts';
import type { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { OverlayDisk } from '../../../../src/server/offline/overlay-disk.ts';
import { readDiskFile, newDisk, writeDiskFile, readTree } from './harness.ts';

let base: MemoryDisk;
let overlay: OverlayDisk;

beforeEach(() => {
  base = newDisk();
  base.mkdir('/d/e', 0o750);
  writeDiskFile(base, '/d/a', utf8Bytes('below'));
  writeDiskFile(base, '/d/e/f', utf8Bytes('deep'));
  overlay = new OverlayDisk(base, new RealClock());
});

const codeOf = (run: () => unknown): string => {
  try {
    run();
  } catch (error) {
    return (error as DiskError).code;
  }
  return 'no error';
};

it('OverlayDisk lists both underlying directories and those created in the overlay', () => {
  expect(overlay.stat('/d/e')).toEqual({ bytes: 0, isDirectory: true, mode: 0o750 });
  expect(overlay.stat('/new')).toBeUndefined();
  expect(codeOf(() => overlay.list('/new'))).toBe('ENOENT');
  overlay.mkdir('/new');
  expect(overlay.stat('/new')).toEqual({ bytes: 0, isDirectory: true, mode: 0o700 });
  expect(overlay.list('/new')).toEqual([]);
  writeDiskFile(overlay, '/new/b', utf8Bytes('here'));
  writeDiskFile(overlay, '/new/a', utf8Bytes('here'));
  writeDiskFile(overlay, '/d/b', utf8Bytes('here'));
  expect([overlay.list('/new'), overlay.list('/d')]).toEqual([
    ['a', 'b'],
    ['a', 'b', 'e'],
  ]);
  expect(overlay.stat('/new/a')).toEqual({ bytes: 4, isDirectory: false, mode: 0o600 });
  overlay.removeTree('/new');
  expect(overlay.stat('/new')).toBeUndefined();
  overlay.removeTree('/d/e');
  overlay.removeTree('/none');
  expect(overlay.list('/d/e')).toEqual([]);
  expect(Object.keys(readTree(base, '/'))).toEqual(['/d/a', '/d/e/f']);
  expect(overlay.freeBytes('/d')).toBe(base.freeBytes());
});

it('OverlayDisk honours the create, exclusive and truncate options of open', () => {
  expect(codeOf(() => overlay.open('/d/a', { write: true, create: true, exclusive: true }))).toBe('EEXIST');
  expect(codeOf(() => overlay.open('/d/x', { write: true }))).toBe('ENOENT');
  expect(codeOf(() => overlay.open('/d/e', { write: true }))).toBe('EISDIR');
  expect(codeOf(() => overlay.rename('/d/x', '/d/y'))).toBe('ENOENT');
  overlay.open('/d/x', { write: true, create: true, exclusive: true }).write(utf8Bytes('x'), 0);
  overlay.open('/d/a', { write: true, create: true }).write(utf8Bytes('B'), 0);
  expect(utf8Text(readDiskFile(overlay, '/d/a'))).toBe('Below');
  overlay.open('/d/a', { write: true, truncate: true });
  expect([overlay.stat('/d/a')?.bytes, base.stat('/d/a')?.bytes]).toEqual([0, 5]);
});

it("OverlayDisk runs thread jobs at once and reports each job's first error asynchronously", async () => {
  const thread = overlay.thread();
  const file = overlay.open('/d/a', { write: true });
  const reported: unknown[] = [];
  thread.submit([{ kind: 'write', file, bytes: utf8Bytes('X'), position: 0 }], (error, syncMs) =>
    reported.push(error, syncMs),
  );
  const done = new Promise<void>((resolve) =>
    thread.submit(
      [
        { kind: 'unlink', path: '/d/none' },
        { kind: 'unlink', path: '/d/a' },
      ],
      (error, syncMs) => {
        reported.push(error?.code, syncMs);
        resolve();
      },
    ),
  );
  expect([reported, thread.pending, utf8Text(readDiskFile(overlay, '/d/a'))]).toEqual([[], 2, 'Xelow']);
  await done;
  expect([reported, thread.pending]).toEqual([[undefined, 0, 'ENOENT', 0], 0]);
  expect(() => thread.submit([{ kind: 'sync', file: undefined as never }], () => undefined)).toThrow(TypeError);
});
