import type { FlagSpec } from '../cli/spec.ts';
import { sortFlagsByName } from '../util/snapshot.ts';
import { decryptFlags } from './key-flags.ts';
import { clusterIdFlag, backupSourceFlags } from './open-storage.ts';

/** Flags of a command that can also read backups, merged with its own and sorted. */
export const withBackupFlags = (own: readonly FlagSpec[]): FlagSpec[] =>
  sortFlagsByName([...decryptFlags, ...backupSourceFlags, clusterIdFlag, ...own]);
