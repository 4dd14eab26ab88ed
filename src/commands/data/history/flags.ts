import { withBackupFlags } from '../../backup/backup-flags.ts';
import { outputFlags } from '../../cli/flags/output-flags.ts';
import type { FlagsOf } from '../../cli/spec.ts';

export const historyFlags = withBackupFlags([
  {
    name: 'backup',
    type: 'string',
    value: 'NAME',
    usage:
      'with --from: read the backups that are related to this one; name an older backup to see changes from before a cluster restore',
  },
  { name: 'deletions', type: 'bool', usage: 'show only deletions' },
  { name: 'prefix', type: 'bool', usage: 'show the changes of all keys with the given prefix' },
  {
    name: 'since',
    type: 'string',
    value: 'TIME',
    isQuantity: true,
    usage: 'show only changes since this time, such as 1h or 14:30',
  },
  { name: 'from-rev', type: 'int', usage: 'start at this revision' },
  { name: 'limit', type: 'int', usage: 'show only this many of the newest changes; 0 shows all' },
  {
    name: 'times',
    type: 'bool',
    usage: 'with -w csv or --columns, also show the time and user of each change',
  },
  { name: 'to-rev', type: 'int', usage: 'end at this revision; 0 for the newest' },
  ...outputFlags,
]);
export type HistoryFlags = FlagsOf<typeof historyFlags>;
