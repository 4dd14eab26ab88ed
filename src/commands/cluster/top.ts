import { defineCommand } from '../cli/spec.ts';
import { badArgsError } from '../process/exit.ts';
import { captureConnectionArgs } from './remedy-command.ts';

/** Minimum sampling interval, ms. Each sample makes the members render all their metrics. */
const intervalMsMin = 500;

export const topCommand = defineCommand({
  name: 'top',
  args: '',
  group: 'Cluster maintenance commands',
  tsetcdOnly: true,
  summary: 'Show live member load and the most active keys',
  namespace: () => '--namespace applies only to the keys that `top` lists; the load is that of the whole cluster',
  permission: 'root',
  about: [
    "Shows each member's request rates, p99 latency of reads, writes and WAL syncs, watchers, database size and lag, the busiest clients, denied calls, and the keys and prefixes that change most often. On a terminal it refreshes until you press `q`; `p` pauses and resumes. In a pipe, or with --once, it prints one interval.",
    'Changes are counted with a watch, which also transfers the values; use --prefix to reduce that load. Reads are not counted per key. Read and write latencies require members of version 3.7 or later.',
  ],
  examples: [
    { command: 'top', about: 'all members and all keys' },
    { command: 'top --prefix=registry/ --interval=5s', about: 'changes below a prefix, every five seconds' },
    { command: 'top --once -w json', about: 'as JSON' },
  ],
  flags: [
    { name: 'interval', type: 'duration', default: '2s', usage: 'refresh interval, at least 500ms' },
    { name: 'once', type: 'bool', usage: 'print one interval and exit, even on a terminal' },
    {
      name: 'prefix',
      type: 'string',
      empty: 'allowed',
      value: 'PREFIX',
      usage: 'count only changes to keys with this prefix',
      complete: 'keys',
    },
  ],
  argsMax: 0,
  formats: ['simple', 'json'],
  async run(inv) {
    const intervalMs = inv.flags.duration('interval');
    if (intervalMs < intervalMsMin) throw badArgsError(`--interval must be at least ${intervalMsMin}ms`);
    const called = captureConnectionArgs(inv.program.shell?.flags ?? inv.flags);
    const { format } = await inv.printer();
    const { runTop } = await import('./top/run.ts');
    return runTop(inv, { intervalMs, json: format === 'json', called });
  },
});
