import type { CommandSpec } from '../cli/spec.ts';
import { backupListCommand } from './list.ts';
import { pruneCommand } from './prune.ts';
import { backupFetchCommand, backupRestoreCommand } from './restore.ts';
import { backupRelistCommand } from './relist.ts';
import { backupRunCommand } from './run.ts';
import { backupShowCommand } from './show.ts';
import { backupVerifyCommand } from './verify.ts';

export const backupCommand: CommandSpec = {
  name: 'backup',
  group: 'Cluster maintenance commands',
  tsetcdOnly: true,
  summary: 'Keep backups of a cluster, and restore them',
  about: [
    'Keeps backups in a folder or a bucket (S3), with a catalogue: what it lists was read back whole when it was made. Each is the file of a `snapshot save`, unless it is encrypted.',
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
};
