import type { Disk } from '../../../../src/base/disk.ts';
import {
  completeDatabaseLayout,
  type DatabaseFileKind,
  findDatabaseFiles,
  replaceByPlaceholder,
} from '../../../../src/server/bootstrap/database-file.ts';

/**
 * Runs the file operations of an accepted start, without comparing anything with the WAL. A bbolt file that would have
 * to be converted is kept.
 */
export function reconcileDatabaseFile(disk: Disk, snapDir: string): DatabaseFileKind {
  const { kind } = findDatabaseFiles(disk, snapDir);
  completeDatabaseLayout(disk, snapDir);
  if (kind === 'store') replaceByPlaceholder(disk, snapDir);
  return kind;
}
