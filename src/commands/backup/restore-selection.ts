import type { RestoreSelection } from '../../backup/restore/restore-point.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { badArgsError } from '../process/exit.ts';
import { loadDecryptionKeyRing, type DecryptFlags } from './key-flags.ts';
import { type BackupContext, parseAtFlagMs, type BackupSelectionFlags } from './open-storage.ts';

/** Reads `backupSelectionFlags` and the keys. @throws CommandError */
export async function parseRestoreSelection(
  inv: CommandInvocation<BackupSelectionFlags & DecryptFlags>,
  { backups }: BackupContext,
): Promise<RestoreSelection> {
  const { flags } = inv;
  const keys = await loadDecryptionKeyRing(inv, backups);
  for (const other of ['revision', 'backup'] as const)
    if (flags.given('at') && flags.given(other))
      throw badArgsError(`--at and --${other} cannot be given together`, 'conflictingFlags');
  const revision = flags.given('revision') ? flags.int('revision') : undefined;
  if (revision !== undefined && revision < 1) throw badArgsError('--revision must be 1 or greater');
  const target = { revision, atMs: await parseAtFlagMs(inv), clusterId: flags.string('cluster-id') };
  return { target, backupName: flags.string('backup'), keys };
}
