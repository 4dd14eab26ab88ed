import type { FlagSpec } from '../cli/spec.ts';
import { sortFlagsByName } from '../util/snapshot.ts';
import { decryptFlags } from './key-flags.ts';
import { clusterIdFlag, backupSourceFlags } from './open-storage.ts';

/** Returns a command's own flags plus the flags for reading backups, sorted by name. */
export const withBackupFlags = <const Own extends readonly FlagSpec[]>(own: Own) =>
  sortFlagsByName([...decryptFlags, ...backupSourceFlags, clusterIdFlag, ...own]);
