import { expect, it } from 'vitest';
import { readDeployFiles } from '../../../scripts/generate/deploy-files.mjs';
import { limitMallocRetention } from '../../../src/host/malloc.ts';

it('limitMallocRetention sets the thresholds that the systemd unit has, and trims on demand', () => {
  const calls: unknown[] = [];
  const functions = {
    mallopt: (parameter: number, value: number) => calls.push([parameter, value]),
    malloc_trim: (keep: bigint) => calls.push(keep),
  };
  const trim = limitMallocRetention(() => ({ dlopen: () => ({ functions }) }));
  const inUnit = (name: string) =>
    Number(new RegExp(`MALLOC_${name}_THRESHOLD_=(\\d+)`).exec(readDeployFiles().memberUnit)?.[1]);
  // In malloc.h, -1 is M_TRIM_THRESHOLD and -3 is M_MMAP_THRESHOLD.
  const thresholds = [
    [-1, inUnit('TRIM')],
    [-3, inUnit('MMAP')],
  ];
  expect(calls).toEqual(thresholds);
  trim();
  expect(calls).toEqual([...thresholds, 0n]);
});

it('limitMallocRetention does nothing without FFI, or if the C library lacks the functions', () => {
  const dlopen = () => {
    throw new Error('undefined symbol: malloc_trim');
  };
  for (const ffi of [undefined, { dlopen }]) expect(limitMallocRetention(() => ffi)).not.toThrow();
});
