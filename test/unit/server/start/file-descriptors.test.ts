// Tests how a member divides its file descriptor limit between clients and its own files.
import { expect, it } from 'vitest';
import { clientConnectionLimit, openSegmentLimit } from '../../../../src/server/start/file-descriptors.ts';

it('clientConnectionLimit reserves file descriptors for the WAL, the store and peers', () => {
  // If the descriptor limit is unknown (-1 or 0), clients get the maximum of 20,000 connections. Otherwise, the member
  // reserves half of the descriptors for itself, but at most 150.
  expect([-1, 0, 1, 2, 300, 301, 302, 1024, 1 << 20].map(clientConnectionLimit)).toEqual([
    20_000, 20_000, 1, 1, 150, 151, 152, 874, 20_000,
  ]);
});

it('openSegmentLimit grows only with file descriptors that clients cannot use', () => {
  expect([0, 64, 1024, 2048, 20_300, 21_100, 65_536, 1 << 20].map(openSegmentLimit)).toEqual([
    96, 16, 16, 96, 96, 196, 4096, 4096,
  ]);
});

it.each([400, 1024, 2047, 2048, 4096, 20_000, 20_300])(
  'connection and segment limits leave at least 130 of %d file descriptors free',
  (all) => {
    expect(all - clientConnectionLimit(all) - openSegmentLimit(all)).toBeGreaterThanOrEqual(130);
  },
);
