import { defineCommand } from '../cli/spec.ts';
import { backupListCommand } from './list.ts';
import { pruneCommand } from './prune.ts';
import { backupFetchCommand, backupRestoreCommand } from './restore.ts';
import { backupRelistCommand } from './relist.ts';
import { backupRunCommand } from './run.ts';
import { backupShowCommand } from './show.ts';
import { backupVerifyCommand } from './verify.ts';

export const backupCommand = defineCommand({
  name: 'backup',
  group: 'Cluster maintenance commands',
  tsetcdOnly: true,
  summary: 'Take, verify and restore backups',
  permission: 'root',
  about: [
    'Stores backups in a directory or an S3 bucket. A backup is listed in the catalog only after it has been verified and stored. An unencrypted full backup is an ordinary snapshot file.',
  ],
  commands: [
    backupFetchCommand,
    backupListCommand,
    pruneCommand,
    backupRelistCommand,
    backupRestoreCommand,
    backupRunCommand,
    backupShowCommand,
    backupVerifyCommand,
  ],
});
