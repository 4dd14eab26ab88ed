import type { Disk } from '../../../../src/base/disk.ts';
import {
  completeDatabaseLayout,
  type DatabaseFileKind,
  findDatabaseFiles,
  replaceByPlaceholder,
} from '../../../../src/server/bootstrap/database-file.ts';

/**
 * Puts the database files in `snapDir` in order as a member does at start-up, and returns the kind of database found.
 * Unlike a real start, it does not check the WAL or convert a bbolt file.
 */
export function reconcileDatabaseFile(disk: Disk, snapDir: string): DatabaseFileKind {
  const { kind } = findDatabaseFiles(disk, snapDir);
  completeDatabaseLayout(disk, snapDir);
  if (kind === 'store') replaceByPlaceholder(disk, snapDir);
  return kind;
}
