import { expect, it } from 'vitest';
import { humanBytes } from '../../../../src/base/text/human-bytes.ts';

it.each([
  [0, '0 B'],
  [9, '9 B'],
  [10, '10 B'],
  [999, '999 B'],
  [1000, '1.0 kB'],
  [1049, '1.0 kB'],
  [1050, '1.1 kB'],
  [9940, '9.9 kB'],
  [9950, '10 kB'],
  [12_400, '12 kB'],
  // Halves are rounded to the nearest even number.
  [12_500, '12 kB'],
  [13_500, '14 kB'],
  [20_480, '20 kB'],
  [999_000, '999 kB'],
  [1_000_000, '1.0 MB'],
  [2_147_483_648, '2.1 GB'],
  [5e12, '5.0 TB'],
  [5e15, '5.0 PB'],
  [5e18, '5.0 EB'],
  [5e21, '5000 EB'],
])('humanBytes formats %d as %s', (bytes, text) => expect(humanBytes(bytes)).toBe(text));
