import { expect, it } from 'vitest';
import {
  compareMinorVersions,
  compareVersions,
  isPreviousMinorVersion,
  majorMinorVersion,
} from '../../../src/base/version.ts';

it('versions compare numerically, and compareMinorVersions ignores the patch level', () => {
  expect(['3.10.0', '3.6.1', '3.7.0', '3.6.10'].sort(compareVersions)).toEqual(['3.6.1', '3.6.10', '3.7.0', '3.10.0']);
  expect(compareMinorVersions('3.7.9', '3.7')).toBe(0);
  expect(compareMinorVersions('not_decided', '3.0.0')).toBeLessThan(0);
  expect(majorMinorVersion('3.7.1')).toBe('3.7');
});

it.each([
  ['3.7.1', '3.7.2', -1],
  ['3.7.1', '3.7.1', 0],
  ['3.7', '3.7.0', 0],
  ['4.0.0', '3.9.9', 1],
  ['3.8.0', '3.7.9', 1],
  // A missing or non-numeric part counts as 0, and anything after the patch number is ignored.
  ['', '0.0.0', 0],
  ['3.x.1', '3.0.1', 0],
  ['3.7.1.5', '3.7.1.6', 0],
])('compareVersions orders %s and %s correctly in both directions', (a, b, sign) => {
  expect([Math.sign(compareVersions(a, b)), Math.sign(compareVersions(b, a))]).toEqual([sign, sign === 0 ? 0 : -sign]);
});

it('isPreviousMinorVersion is true only for the directly preceding minor version', () => {
  expect(isPreviousMinorVersion('3.6', '3.7.1')).toBe(true);
  expect([
    isPreviousMinorVersion('3.5.0', '3.7.0'),
    isPreviousMinorVersion('3.7.0', '3.7.0'),
    isPreviousMinorVersion('2.6.0', '3.7.0'),
  ]).toEqual([false, false, false]);
});
