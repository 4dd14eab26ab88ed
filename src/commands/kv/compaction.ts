import { KV } from '../../api/gen/methods.ts';
import { confirmationFlags, confirmWithPreview } from '../cli/terminal/confirm.ts';
import { isTerminal } from '../process/caller.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { writeStdout, writeStderr } from '../process/output.ts';
import { defineCommand } from '../cli/spec.ts';
import { counter, mapNumberParseError, parseInt64 } from '../../base/text/go-numbers.ts';
import type { ActionPreview } from '../../ops/action-preview.ts';
import { compactionWarning } from '../../client/health/space-advice.ts';

export const compactionCommand = defineCommand({
  name: 'compaction',
  args: '<revision>',
  group: 'Key-value commands',
  summary: 'Compact the history before a revision',
  longWork: { afterInterrupt: 'A compaction that has begun continues on the members, and cannot be undone.' },
  namespace: 'whole-store',
  about: [
    'Discards key versions older than a revision, so that their space can be reused. Reads and watches at older revisions then fail, and earlier changes can no longer be undone.',
    'With --physical the command waits until the old revisions are removed from the database.',
  ],
  examples: [
    { command: 'compaction 1000', about: 'discard the history before revision 1000' },
    { command: 'compaction --physical 1000', about: 'the same, waiting until it is done' },
  ],
  flags: [
    { name: 'physical', type: 'bool', usage: 'wait until the old revisions are removed from the database' },
    ...confirmationFlags,
  ],
  async run(inv) {
    const text = inv.onlyArg('compaction command needs 1 argument');
    const revision = mapNumberParseError(
      () => counter(parseInt64(text, 10)),
      (why) => new CommandError(ExitCode.Error, why),
    );
    const preview = async (): Promise<ActionPreview> => {
      const { header } = await inv.call(KV.range, { key: new Uint8Array(1), countOnly: true });
      if (inv.flags.bool('dry-run') && isTerminal(2)) writeStderr(`Warning: ${compactionWarning}\n`);
      return { action: `compact the history before revision ${revision}; the newest is ${header?.revision ?? 0}` };
    };
    if (!(await confirmWithPreview(inv, preview))) return;
    // With `--physical`, wait without a timeout, since removing the old revisions from storage may take a long time.
    const physical = inv.flags.bool('physical');
    await inv.call(KV.compact, { revision, physical }, physical ? { timeoutMs: undefined } : {});
    writeStdout(`compacted revision ${revision}\n`);
  },
});
