/**
 * Lists the server programs as commands, for help and completion. `bin/tsetcd` starts a member
 * before it loads any of this.
 */
import { badArgsError } from './process/exit.ts';
import { defineCommand } from './cli/spec.ts';

export const serverCommand = defineCommand({
  name: 'server',
  args: '[flags]',
  group: 'Server and tool commands',
  tsetcdOnly: true,
  summary: 'Run a member of a cluster',
  about: [
    'Runs a member with the flags, variables and configuration file of etcd; without flags, a single-member cluster with its data in `default.etcd` and clients on port 2379. `server --help` lists the flags.',
    'At a terminal it prints a summary, then the log as text. With --log-format=json, or when the log is redirected, it writes the JSON lines of etcd.',
  ],
  examples: [
    { command: 'server', about: 'a single member with default settings' },
    {
      command:
        'server --name=m2 --join=10.0.0.1 --listen-peer-urls=http://10.0.0.2:2380 --listen-client-urls=http://10.0.0.2:2379',
      about: 'joins a running cluster',
    },
    { command: 'server --config-file=etcd.conf.yml --check-config', about: 'prints the effective configuration' },
  ],
  rawArgs: true,
  async rawFlags() {
    const { serverFlagTable } = await import('../server/config/flag-table.ts');
    return serverFlagTable
      .filter((f) => f.kind !== 'ignored')
      .map((f) => ({ value: f.kind === 'bool' ? `--${f.name}` : `--${f.name}=`, about: f.help.split('\n')[0] ?? '' }));
  },
  run: () => {
    throw badArgsError(
      'start a member with `tsetcd server [flags]`: `server` must be the first argument and spelled out, and global flags apply only to client commands',
    );
  },
});

export const utilCommand = defineCommand({
  name: 'util',
  args: '[command]',
  group: 'Server and tool commands',
  tsetcdOnly: true,
  summary: 'Work offline on data directories and snapshot files',
  about: ['Provides the commands of etcdutl and some additional ones; `util --help` lists them.'],
  examples: [
    { command: 'util snapshot status backup.db', about: 'what is in a snapshot file' },
    { command: 'util --help', about: 'all commands' },
  ],
  rawArgs: true,
  run: (inv) => inv.program.runUtil?.(inv.args),
});
