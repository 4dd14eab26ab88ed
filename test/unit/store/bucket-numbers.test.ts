// Tests the numbers that identify buckets on disk. Existing stores depend on them, so the list may only be appended to.
import { expect, it } from 'vitest';
import { bucketNames } from '../../../src/store/backend.ts';
import { bucketNumberToName, bucketNameToNumber } from '../../../src/store/bucket-numbers.ts';

it('the on-disk number of every bucket stays unchanged', () => {
  const numbers = ['alarm', 'auth', 'authRoles', 'authUsers', 'cluster', 'lease', 'members', 'members_removed', 'meta'];
  expect([...bucketNames].map(bucketNameToNumber).sort((a, b) => a - b)).toEqual(numbers.map((_, i) => i));
  for (const [number, name] of numbers.entries()) {
    expect(bucketNumberToName(number)).toBe(name);
    expect(bucketNameToNumber(bucketNumberToName(number))).toBe(number);
  }
  expect(() => bucketNumberToName(numbers.length)).toThrow('the bucket number is known');
});
