import { expect, it } from 'vitest';
import { BackupError } from '../../../../src/backup/backup-error.ts';
import type { Manifest } from '../../../../src/backup/catalog.ts';
import { checkSkippedBackups, findBlockingReadError } from '../../../../src/backup/restore/skipped-backups.ts';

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

it.each([
  { what: 'another cluster', selected: 'a', manifest: { clusterId: 'b' }, isBlocking: false },
  { what: 'the selected cluster', selected: 'a', manifest: { clusterId: 'a' }, isBlocking: true },
  { what: 'an unknown cluster', selected: 'a', manifest: undefined, isBlocking: true },
  {
    what: 'another cluster, if altered',
    selected: 'a',
    manifest: { clusterId: 'b', isAltered: true },
    isBlocking: true,
  },
  { what: 'another cluster, if none is selected', selected: '', manifest: { clusterId: 'b' }, isBlocking: true },
])('a newer corrupt backup of $what blocks a restore: $isBlocking', ({ selected, manifest, isBlocking }) => {
  const catalogue = { entries: [base], problems: [{ backupId: id(5), manifest, message: '' }] };
  const check = () => checkSkippedBackups({ catalogue, files: [], clusterId: selected }, { ...base, base }, {});
  if (isBlocking) expect(check).toThrow(expect.objectContaining({ reason: 'newerBackupCorrupt' }));
  else expect(check).not.toThrow();
});

it("the changes after another cluster's corrupt backup do not make an old corrupt backup matter", () => {
  const problems = [
    { backupId: id(1), message: '' },
    { backupId: id(2), manifest: { clusterId: 'b', line: '0000000a' }, message: '' },
  ];
  const files = [{ name: `${id(6)}.11-30.changes`, bytes: 1, changedMs: 0 }];
  const check = (clusterId: string) =>
    checkSkippedBackups({ catalogue: { entries: [base], problems }, files, clusterId }, { ...base, base }, {});
  expect(() => check('a')).not.toThrow();
  expect(() => check('')).toThrow(expect.objectContaining({ reason: 'newerBackupCorrupt' }));
});
