import { defineCommand } from '../cli/spec.ts';
import { ExitCode } from '../process/exit.ts';
import { writeStderr, writeStdout } from '../process/output.ts';
import { sortFlagsByName } from '../util/snapshot.ts';
import { decryptFlags } from './key-flags.ts';
import { backupSourceFlags, withStorage } from './open-storage.ts';
import { describeStorageError, BackupError } from '../../backup/backup-error.ts';

export const backupRelistCommand = defineCommand({
  name: 'relist',
  args: '[name ...]',
  summary: 'Rebuild missing backup manifests',
  longWork: { afterInterrupt: 'Some backups may not be in the catalog yet. Run the command again to finish.' },
  about: [
    'Each backup has a manifest, the .json file beside it. If only the .db files were copied, this command verifies the named backups, or all that have no manifest, and writes new manifests for the intact ones. Encrypted backups need their key.',
    'Fields that the backup file does not contain are taken from other backups of the same cluster, or recorded as unknown.',
  ],
  examples: [
    { command: 'backup relist --from=/mnt/copied', about: 'all backups without a manifest' },
    { command: 'backup relist --from=s3://backups/etcd --identity-file=key.txt', about: 'encrypted ones in a bucket' },
  ],
  flags: sortFlagsByName([
    ...decryptFlags,
    ...backupSourceFlags,
    {
      name: 'cluster-id',
      type: 'string',
      value: 'ID',
      usage: 'the cluster ID to record, if it cannot be inferred from other backups',
    },
  ]),
  required: ['from'],
  run: (inv) =>
    withStorage(inv, 'from', async ({ offline, tool, storage, quiet }) => {
      const backups = await import('../../backup/backups.ts');
      const { loadDecryptionKeyRing } = await import('./load-keys.ts');
      const keys = await loadDecryptionKeyRing(inv);
      const unlisted = await backups.findBackupsWithoutManifest(storage, await storage.list());
      const named = inv.args.map(backups.normalizeBackupName);
      for (const name of named)
        if (!unlisted.includes(name))
          throw new BackupError(
            `${name} is not in ${storage.name}, or already has a manifest`,
            '`backup list` shows the available backups',
          );
      const relisted: object[] = [];
      let failed = 0;
      // Rebuild the oldest manifest first, since a later backup's manifest refers to the backups before it.
      for (const name of (named.length > 0 ? named : unlisted).sort())
        try {
          const manifest = await backups.rebuildManifest(storage, name, {
            keys,
            clusterId: inv.flags.string('cluster-id'),
            check: (backup, tracer) => backups.verifyBackupContent({ offline, tool }, backup, tracer),
          });
          quiet();
          relisted.push({ name: manifest.name, revision: manifest.revision });
          if (!inv.printsJson) writeStdout(`${manifest.name}: manifest rebuilt, revision ${manifest.revision}\n`);
        } catch (error) {
          quiet();
          writeStderr(`${name}: ${describeStorageError(error)}\n`);
          failed++;
        }
      const files = await storage.list();
      for (const text of backups.describeOrphanedChains(
        files,
        (await backups.readBackupCatalog(storage, files)).entries,
      ))
        writeStderr(`${text}\n`);
      if (unlisted.length === 0) writeStderr('every backup has a manifest\n');
      await inv.printResult({ relisted, failed }, '');
      return failed === 0 ? 0 : ExitCode.Error;
    }),
});
