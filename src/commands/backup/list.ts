import type { CommandSpec } from '../cli/spec.ts';
import { badArgsError, ExitCode } from '../process/exit.ts';
import { writeStderr } from '../process/output.ts';
import { backupSourceFlags, withStorage } from './open-storage.ts';
import { formatManifests, manifestToJsonObject, parseBackupOutputFormat } from './print.ts';

export const backupListCommand: CommandSpec = {
  name: 'list',
  summary: 'Show the backups of a place',
  about: [
    'Shows what can be restored, the newest first: name, time, revision, size, version of the server, cluster, and whether it is encrypted. It names the full backup that each differential one needs. Of a continuous backup it says between which times any moment can be restored.',
  ],
  examples: [
    { command: 'backup list --from=/mnt/backups -w table', about: 'as a table' },
    { command: 'backup list --from=/mnt/backups -w json', about: 'with checksums, for a program' },
  ],
  flags: [...backupSourceFlags],
  required: ['from'],
  async run(inv) {
    if (inv.args.length > 0) throw badArgsError('backup list takes no arguments: the place is given by --from');
    const format = await parseBackupOutputFormat(inv);
    return withStorage(inv, 'from', async ({ backups, place }) => {
      const files = await place.list();
      const { entries, problems } = await backups.readBackupCatalog(place, files);
      const spans = await backups.findRecoveryWindows(place, files, entries);
      for (const problem of problems) writeStderr(`left out: ${problem}\n`);
      if (format !== 'json') for (const span of spans) writeStderr(`${backups.formatRecoveryWindow(span)}\n`);
      if (format !== 'json')
        for (const { name, since } of entries)
          if (since !== undefined) writeStderr(`${name} is a differential backup: it needs ${since}\n`);
      if (entries.length === 0) writeStderr(`no backup in ${place.name}\n`);
      inv.page(
        format === 'json'
          ? `${JSON.stringify({ backups: entries.map(manifestToJsonObject), ...(spans.length > 0 ? { continuous: spans } : {}) })}\n`
          : await formatManifests(entries, format),
      );
      // If no entry could be read, the place is not empty, so report an error.
      return entries.length === 0 && problems.length > 0 ? ExitCode.Error : 0;
    });
  },
};
