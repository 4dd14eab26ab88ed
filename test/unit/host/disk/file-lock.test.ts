// The lock of the single executable, by the system's own call: who has it, who has not, and file systems without locks.
import { expect, it } from 'vitest';
import { type FcntlFfi, createFfiFileLock } from '../../../../src/host/disk/file-lock.ts';

/** `struct flock` as Linux has it on 64-bit machines: a whole file, from its beginning. */
const whole = (type: number): number[] => [type, ...new Array<number>(31).fill(0)];

/** A kernel that answers `F_OFD_SETLK` with these, one after the other, and `F_OFD_GETLK` with the kind of lock that there is. */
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

it('a free file is locked for writing, whole', () => {
  const { lock, asked } = kernel([0], 2);
  expect([lock(9), asked]).toEqual([true, [[9, 37, whole(1)]]]);
});

it('one that another has is not', () => {
  const { lock, asked } = kernel([-1], 1);
  expect([lock(9), asked]).toEqual([
    false,
    [
      [9, 37, whole(1)],
      [9, 36, whole(1)],
    ],
  ]);
});

it('a lock that was given back meanwhile is tried again, three times in all', () => {
  expect(kernel([-1, -1, 0], 2).lock(9)).toBe(true);
  const { lock, asked } = kernel([-1, -1, -1, 0], 2);
  expect(() => lock(9)).toThrow(expect.objectContaining({ code: 'ENOLCK' }));
  expect(asked.length).toBe(6);
});
