/** The commands and flags of `tsetcd util`, the equivalent of etcdutl. */
import { resolve, sep } from 'node:path';
import { type CommandSpec, type FlagSpec, defineCommand, longRead } from './cli/spec.ts';
import { completeWordCommand, completionCommand } from './tools/completion.ts';
import { helpCommandSpec } from './tools/help.ts';
import { versionCommand } from './tools/version.ts';
import { writeStderr } from './process/output.ts';
import { checkToolOutputFormat, printOfflineToolResult, runOfflineTool, skipCorruptFlag } from './util/run-tool.ts';
import { etcdutlSnapshotCommand } from './util/snapshot.ts';

export const etcdutlGlobalFlags = [
  {
    name: 'timeout',
    type: 'duration',
    default: '10s',
    usage: 'how long to wait for a data directory that is in use; 0 waits forever',
  },
  {
    name: 'write-out',
    short: 'w',
    type: 'string',
    default: 'simple',
    value: 'FORMAT',
    usage: 'output format: fields, json, protobuf, simple or table',
    complete: ['simple', 'json', 'fields', 'table'],
  },
] as const satisfies readonly FlagSpec[];

const dataDir = {
  name: 'data-dir',
  type: 'string',
  value: 'DIR',
  usage: 'data directory of a stopped member',
  complete: 'files',
} as const satisfies FlagSpec;
const walDir = {
  name: 'wal-dir',
  type: 'string',
  value: 'DIR',
  usage: 'the existing WAL directory, if it is outside the data directory',
  complete: 'files',
} as const satisfies FlagSpec;

const defrag = defineCommand({
  name: 'defrag',
  args: '',
  summary: 'Defragment a data directory',
  longWork: { afterInterrupt: 'No data was lost. Run the command again to finish.' },
  about: ['Rewrites the database of a stopped member, and returns unused space to the file system.'],
  examples: [
    { command: 'util defrag --data-dir=default.etcd', about: 'a stopped member' },
    {
      command: 'util defrag --data-dir=default.etcd --timeout=1m',
      about: 'waits up to a minute for a member to shut down',
    },
  ],
  flags: [dataDir],
  required: ['data-dir'],
  async run(inv) {
    await runOfflineTool(inv, (offline, tool) => offline.defragDataDir(tool, inv.flags.string('data-dir')));
  },
});

const hashkv = defineCommand({
  name: 'hashkv',
  args: '<filename>',
  summary: 'Show the key-value hash of a database file',
  longWork: longRead,
  about: ['Shows the hash that `endpoint hashkv` gives on a running member. The file is not changed.'],
  examples: [
    { command: 'util hashkv backup.db', about: 'of a snapshot file' },
    {
      command: 'util hashkv default.etcd/member/snap/db --rev=1000',
      about: 'of a data directory, up to revision 1000',
    },
  ],
  flags: [{ name: 'rev', type: 'int', usage: 'hash keys up to this revision; 0 means the latest' }, skipCorruptFlag],
  argCount: 1,
  complete: ['files'],
  async run(inv) {
    checkToolOutputFormat(inv);
    const h = await runOfflineTool(inv, (offline, tool) =>
      offline.computeOfflineHashKv(tool, inv.args[0] ?? '', inv.flags.int('rev')),
    );
    await printOfflineToolResult(inv, {
      simple: [String(h.hash), String(h.hashRevision), String(h.compactRevision)],
      json: { hash: h.hash, hashRevision: h.hashRevision, compactRevision: h.compactRevision },
      fields: [
        ['Hash', h.hash],
        ['Hash revision', h.hashRevision],
        ['Compact revision', h.compactRevision],
      ],
      header: ['hash', 'hash revision', 'compact revision'],
    });
  },
});

const migrate = defineCommand({
  name: 'migrate',
  args: '',
  summary: 'Migrate a data directory to another storage version',
  longWork: { afterInterrupt: 'No data was lost. Run the command again to finish.' },
  about: [
    "Changes the storage version of a stopped member's data directory, but not the cluster version. To return to an older etcd, see `util migrate-to-etcd`.",
  ],
  examples: [
    { command: 'util migrate --data-dir=default.etcd --target-version=3.6', about: 'back to 3.6' },
    {
      command: 'util migrate --data-dir=default.etcd --target-version=3.6 --force',
      about: 'even if data of newer features would be lost',
    },
  ],
  flags: [
    dataDir,
    { name: 'force', type: 'bool', usage: 'set the version even if the data is incompatible with it' },
    { name: 'target-version', type: 'string', value: 'X.Y', usage: 'target version, 3.5 or later' },
  ],
  required: ['data-dir', 'target-version'],
  async run(inv) {
    await runOfflineTool(inv, (offline, tool) =>
      offline.migrateStorageVersion(tool, {
        dataDir: inv.flags.string('data-dir'),
        target: offline.parseTargetVersion(inv.flags.string('target-version')),
        force: inv.flags.bool('force'),
      }),
    );
  },
});

const wholeCluster = {
  name: 'whole-cluster',
  type: 'bool',
  usage: 'confirm that all members of a cluster older than 3.6 are stopped and migrated together',
} as const satisfies FlagSpec;

function migrationCommand(name: 'migrate-from-etcd' | 'migrate-to-etcd', summary: string, about: string): CommandSpec {
  return defineCommand({
    name,
    args: '',
    tsetcdOnly: true,
    summary,
    longWork: {
      afterInterrupt: 'The original directory is unchanged. Run the command again, with an empty directory as --to.',
    },
    about: [about],
    examples: [
      { command: `util ${name} --data-dir=old.etcd --to=new.etcd`, about: 'the member must be stopped' },
      {
        command: `util ${name} --data-dir=old.etcd --wal-dir=/fast/wal --to=new.etcd`,
        about: 'with its WAL elsewhere',
      },
    ],
    flags: [
      dataDir,
      skipCorruptFlag,
      { name: 'to', type: 'string', value: 'DIR', usage: 'the new data directory, empty or absent', complete: 'files' },
      {
        name: 'to-wal-dir',
        type: 'string',
        value: 'DIR',
        usage: 'the new WAL directory; by default inside the new data directory',
        complete: 'files',
      },
      walDir,
      ...(name === 'migrate-from-etcd' ? [wholeCluster] : []),
    ],
    required: ['data-dir', 'to'],
    async run(inv) {
      const { flags } = inv;
      const moved = await runOfflineTool(inv, (offline, tool) =>
        (name === 'migrate-from-etcd' ? offline.migrateFromEtcd : offline.migrateToEtcd)(tool, {
          dataDir: flags.string('data-dir'),
          walDir: flags.string('wal-dir'),
          to: flags.string('to'),
          toWalDir: flags.string('to-wal-dir'),
          wholeCluster: flags.bool('whole-cluster'),
          dropsV2Keys: inv.program.env['TSETCD_DROP_V2_KEYS'] === '1',
        }),
      );
      const hex = (id: bigint): string => BigInt.asUintN(64, id).toString(16);
      await inv.printResult(
        {
          memberId: hex(moved.memberId),
          clusterId: hex(moved.clusterId),
          dataDir: flags.string('to'),
          revision: moved.revision,
        },
        `Member ${hex(moved.memberId)} of cluster ${hex(moved.clusterId)} moved to ${flags.string('to')} at revision ${moved.revision}\n`,
      );
      // Warn if the new directory is inside the old one. This is a common mistake: shell completion writes DIR=/data/
      // with a trailing slash, so "$DIR.new" becomes /data/.new.
      if (resolve(flags.string('to')).startsWith(`${resolve(flags.string('data-dir'))}${sep}`))
        writeStderr(
          `${flags.string('to')} is inside the old data directory: do not delete ${flags.string('data-dir')} as a whole\n`,
        );
    },
  });
}

export const etcdutlRootCommand = defineCommand({
  name: '',
  summary: 'Work on data directories and snapshot files, without a server.',
  commands: [
    completionCommand,
    defrag,
    hashkv,
    helpCommandSpec,
    migrate,
    migrationCommand(
      'migrate-from-etcd',
      'Convert an etcd data directory for tsetcd',
      'Creates a tsetcd data directory from that of an etcd member, with the same IDs, revision, leases and users. A directory with keys of the v2 API is refused; TSETCD_DROP_V2_KEYS=1 leaves them behind.',
    ),
    migrationCommand(
      'migrate-to-etcd',
      'Convert a tsetcd data directory for etcd',
      'Creates a data directory on which etcd 3.7 can start. For etcd 3.6, first run `downgrade enable 3.6`, and wait until `endpoint status --cluster` shows storage version 3.6 for every member. Then stop, convert and restart one member at a time.',
    ),
    etcdutlSnapshotCommand,
    versionCommand,
    completeWordCommand,
  ],
});
