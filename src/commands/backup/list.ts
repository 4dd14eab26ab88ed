import { defineCommand, longRead } from '../cli/spec.ts';
import { ExitCode } from '../process/exit.ts';
import { writeStderr } from '../process/output.ts';
import { backupSourceFlags, withStorage } from './open-storage.ts';
import { describeDifferentialBackups, formatManifests, manifestToJsonObject, manifestFormats } from './print.ts';

export const backupListCommand = defineCommand({
  name: 'list',
  summary: 'List the backups in a backup location',
  longWork: longRead,
  about: [
    'Lists the backups, newest first: name, time, revision, size, server version, cluster and encryption. For a differential backup it names the full backup on which it depends. For a continuous backup it shows the time range that can be restored.',
  ],
  examples: [
    { command: 'backup list --from=/mnt/backups -w table', about: 'as a table' },
    { command: 'backup list --from=/mnt/backups -w json', about: 'with checksums, as JSON' },
  ],
  flags: [...backupSourceFlags],
  required: ['from'],
  formats: manifestFormats,
  argsMax: 0,
  surplusArgsError: 'backup list takes no arguments: specify the backup location with --from',
  async run(inv) {
    const { format } = await inv.printer();
    return withStorage(inv, 'from', async ({ storage }) => {
      const backups = await import('../../backup/backups.ts');
      const files = await storage.list();
      const { entries, problems, unread } = await backups.readBackupCatalog(storage, files);
      const spans = await backups.findRecoveryWindows(storage, files, entries);
      for (const { message } of problems) writeStderr(`left out: ${message}\n`);
      if (format !== 'json') for (const span of spans) writeStderr(`${backups.formatRecoveryWindow(span)}\n`);
      if (format !== 'json') for (const note of describeDifferentialBackups(entries)) writeStderr(`${note}\n`);
      if (entries.length === 0) writeStderr(`no ${unread === undefined ? '' : 'readable '}backup in ${storage.name}\n`);
      inv.page(
        format === 'json'
          ? `${JSON.stringify({ backups: entries.map(manifestToJsonObject), ...(spans.length > 0 ? { continuous: spans } : {}) })}\n`
          : await formatManifests(entries, format, inv.showsHeadings && entries.length > 0),
      );
      // Exit with an error if no backup was listed and some manifests were unreadable, since the location only appears
      // to be empty.
      return entries.length === 0 && problems.length > 0 ? ExitCode.Error : 0;
    });
  },
});
