// Tests file locking through fcntl (in the single executable) and on Windows, and loading the native lock package.
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { describe, expect, it } from 'vitest';
import {
  type FcntlFfi,
  createFfiFileLock,
  createWindowsFileLock,
  loadNativeLocks,
  UnsupportedPlatformError,
} from '../../../../src/host/disk/file-lock.ts';

/** The bytes of a 64-bit Linux `struct flock` that covers the whole file. */
const whole = (type: number): number[] => [type, ...new Array<number>(31).fill(0)];

/** A fake fcntl. `F_OFD_SETLK` returns the values of `set` in turn, and `F_OFD_GETLK` reports the lock type `found`. */
function kernel(set: number[], found: number): { readonly lock: (fd: number) => boolean; readonly asked: unknown[] } {
  const asked: unknown[] = [];
  const fcntl = (fd: number, command: number, flock: Uint8Array): number => {
    asked.push([fd, command, [...flock]]);
    if (command === 37) return set.shift() ?? -1;
    flock[0] = found;
    return 0;
  };
  const ffi: FcntlFfi = {
    dlopen: (path, functions) => {
      expect([path, Object.keys(functions)]).toEqual([null, ['fcntl']]);
      return { functions: { fcntl } };
    },
  };
  return { lock: createFfiFileLock(ffi), asked };
}

it('the fcntl lock takes a write lock on the whole of an unlocked file', () => {
  const { lock, asked } = kernel([0], 2);
  expect([lock(9), asked]).toEqual([true, [[9, 37, whole(1)]]]);
});

it('the fcntl lock returns false when another process holds the file', () => {
  const { lock, asked } = kernel([-1], 1);
  expect([lock(9), asked]).toEqual([
    false,
    [
      [9, 37, whole(1)],
      [9, 36, whole(1)],
    ],
  ]);
});

it('the fcntl lock tries up to three times if the holder has just released the file', () => {
  expect(kernel([-1, -1, 0], 2).lock(9)).toBe(true);
  const { lock, asked } = kernel([-1, -1, -1, 0], 2);
  expect(() => lock(9)).toThrow(expect.objectContaining({ code: 'ENOLCK' }));
  expect(asked.length).toBe(6);
});

describe('the Windows file lock', () => {
  /** Fakes the Windows lock API. `held` maps the offset of each locked byte to the file descriptor that holds it. */
  function windows(held: Map<number, number>): (fd: number) => boolean {
    return createWindowsFileLock({
      tryLock: (fd, offset, length) => length === 1 && !held.has(offset) && held.set(offset, fd).has(offset),
      unlock: (_fd, offset) => void held.delete(offset),
    });
  }

  it('locks a byte far beyond the data, and excludes a second holder', () => {
    const held = new Map<number, number>();
    expect([windows(held)(3), windows(held)(4)]).toEqual([true, false]);
    expect([...held]).toEqual([[2 ** 52, 3]]);
  });

  it("fails when etcd has locked the file's first byte", () => {
    const held = new Map([[0, 9]]);
    expect([windows(held)(3), [...held]]).toEqual([false, [[0, 9]]]);
  });
});

describe('the native lock package', () => {
  const require = createRequire(import.meta.url);
  const binary = (target: string): string => `fs-native-extensions/prebuilds/${target}/fs-native-extensions.node`;

  it("is loaded without the package's loader, which finds nothing on Alpine", () => {
    const asked: string[] = [];
    loadNativeLocks((path) => {
      asked.push(path);
      return require(path);
    });
    expect(asked).toEqual([binary(`${process.platform}-${process.arch}`)]);
  });

  it.each(['linux-x64', 'linux-arm64'])('for %s needs nothing that only glibc has, so musl can load it', (target) => {
    const text = readFileSync(require.resolve(binary(target)), 'latin1');
    expect([...new Set(text.match(/\blib[\w+-]+\.so[.\d]*/g))]).toEqual(['libc.so.6']);
    expect(text.match(/\0(__\w+_chk|__isoc\w+|fcntl64|fallocate64|gnu_\w+)\0/g)).toBeNull();
  });

  it.each(['darwin-x64', 'darwin-arm64', 'win32-x64', 'win32-arm64'])('has a binary for %s', (target) => {
    expect(existsSync(require.resolve(binary(target)))).toBe(true);
  });

  it.each([
    ['ADDON_NOT_FOUND', 'the platform linux-s390x is not supported'],
    ['MODULE_NOT_FOUND', 'the package fs-native-extensions is missing'],
  ])('gives a clear error when loading fails with %s', (code, message) => {
    const load = (): never => {
      throw Object.assign(new Error(code), { code });
    };
    expect(() => loadNativeLocks(load, 'linux-s390x')).toThrow(UnsupportedPlatformError);
    expect(() => loadNativeLocks(load, 'linux-s390x')).toThrow(message);
  });
});
