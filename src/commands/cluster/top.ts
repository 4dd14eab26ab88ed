import type { CommandInvocation } from '../cli/invocation.ts';
import type { CommandSpec } from '../cli/spec.ts';
import { badArgsError, CommandError, ExitCode } from '../process/exit.ts';

/**
 * Shortest interval between two readings, ms. For each one, the members must write all their
 * metrics.
 */
const intervalMsMin = 500;

export const topCommand: CommandSpec = {
  name: 'top',
  args: '',
  group: 'Cluster maintenance commands',
  tsetcdOnly: true,
  summary: 'Watch what the members are busy with',
  about: [
    'Shows each member with its requests by kind, the times of the slowest hundredth of reads, writes and syncs of its log, watchers, database size and lag, and beside them the keys and prefixes that change most. On a terminal it goes on: `q` ends it, `p` halts it and lets it go on. In a pipe, or with --once, it prints what happened within one interval.',
    'Changes are seen by a watch, which carries their values too: --prefix makes it one of fewer keys. Reads of single keys cannot be seen from outside. Times of reads and writes are told by members from 3.7 on.',
  ],
  examples: [
    { command: 'top', about: 'all members and all keys' },
    { command: 'top --prefix=registry/ --interval=5s', about: 'changes below a prefix, every five seconds' },
    { command: 'top --once -w json', about: 'for a program' },
  ],
  flags: [
    { name: 'interval', type: 'duration', default: '2s', usage: 'pause between two readings, no less than 500ms' },
    { name: 'once', type: 'bool', usage: 'print one interval and end, on a terminal too' },
    {
      name: 'prefix',
      type: 'string',
      value: 'PREFIX',
      usage: 'changes of keys below this prefix only',
      complete: 'keys',
    },
  ],
  async run(inv: CommandInvocation) {
    if (inv.args.length > 0) throw badArgsError('top command accepts no arguments');
    const intervalMs = inv.flags.duration('interval');
    if (intervalMs < intervalMsMin) throw badArgsError(`--interval is at least ${intervalMsMin}ms`);
    const { format } = await inv.printer();
    if (format !== 'simple' && format !== 'json')
      throw new CommandError(ExitCode.BadFeature, `${format} not supported as output format`);
    const { runTop } = await import('./top/run.ts');
    return runTop(inv, { intervalMs, json: format === 'json' });
  },
};
