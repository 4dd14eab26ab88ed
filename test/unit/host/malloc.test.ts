// Tests that the single executable limits the free memory that malloc retains, and that other builds leave malloc
// alone.
import { expect, it } from 'vitest';
import { limitMallocRetention, type MallocFfi } from '../../../src/host/malloc.ts';

it('limitMallocRetention sets the malloc thresholds, and trims on demand', () => {
  const asked: unknown[] = [];
  const ffi: MallocFfi = {
    dlopen: (path, functions) => {
      expect([path, Object.keys(functions)]).toEqual([null, ['mallopt', 'malloc_trim']]);
      return {
        functions: {
          mallopt: (parameter, value) => asked.push([parameter, value]),
          malloc_trim: (keep) => asked.push(keep),
        },
      };
    },
  };
  const trim = limitMallocRetention(ffi);
  // In malloc.h, -1 is M_TRIM_THRESHOLD and -3 is M_MMAP_THRESHOLD.
  const reported = [
    [-1, 131_072],
    [-3, 131_072],
  ];
  expect(asked).toEqual(reported);
  trim();
  expect(asked).toEqual([...reported, 0n]);
});

it('limitMallocRetention does nothing when FFI is unavailable', () => {
  expect(limitMallocRetention()).not.toThrow();
});
