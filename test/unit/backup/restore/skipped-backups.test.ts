import { expect, it } from 'vitest';
import { BackupError } from '../../../../src/backup/backup-error.ts';
import type { Manifest } from '../../../../src/backup/catalog.ts';
import { findBlockingReadError } from '../../../../src/backup/restore/skipped-backups.ts';

const id = (hour: number): string => `etcd-20260101T0${hour}0000Z-0000000a`;
const hourMs = (hour: number): number => Date.UTC(2026, 0, 1, hour);
const base = { name: `${id(4)}.db`, revision: 20, timeMs: hourMs(4) } as Manifest;

it.each([
  { what: 'is newer', hour: 5, isBlocking: true },
  { what: 'is newer than the target time', hour: 6, atMs: hourMs(5), isBlocking: false },
  { what: 'is older', hour: 3, isBlocking: false },
  { what: 'is older, like the changes that follow it', hour: 1, segment: `${id(2)}.11-15.changes`, isBlocking: false },
  { what: 'is older, but later changes follow it', hour: 1, segment: `${id(6)}.11-30.changes`, isBlocking: true },
  { what: 'is older than a chain without a base', hour: 1, segment: `${id(6)}.21-30.changes`, isBlocking: false },
])('a manifest that was not read and $what blocks a restore: $isBlocking', ({ hour, atMs, segment, isBlocking }) => {
  const error = new BackupError('SlowDown');
  const catalogue = { entries: [base], problems: [], unread: new Map([[id(hour), error]]) };
  const files = segment === undefined ? [] : [{ name: segment, bytes: 1, changedMs: 0 }];
  expect(findBlockingReadError({ catalogue, files }, { ...base, base }, atMs)).toBe(isBlocking ? error : undefined);
});
