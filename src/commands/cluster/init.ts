import { join } from 'node:path';
import type { InitResult } from '../../ops/init/init-cluster.ts';
import { adminDir, backupDir } from '../../ops/init/member-spec.ts';
import { defineCommand, resultFormats } from '../cli/spec.ts';
import { badArgsError } from '../process/exit.ts';
import { quoteShellWord } from '../../base/text/shell-word.ts';
import { bracketHost } from '../../base/host-port.ts';
import { printWarnings, runScriptTask } from './init-script-tasks.ts';

export const clusterInitCommand = defineCommand({
  name: 'init',
  args: '<name=host>…',
  tsetcdOnly: true,
  summary: 'Write the files for a production cluster, or for new members',
  about: [
    "Writes a directory for each member, with its configuration file, certificates, systemd unit and install script, and one for an encrypted continuous backup. The directory admin gets the client and peer CAs, the users' certificates, the backup's private key, Prometheus settings, and a script that enables authentication. The command contacts no machine, and prints the commands to run next.",
    'A member is NAME=HOST[:CLIENT_PORT[:PEER_PORT[:METRICS_PORT]]]. The default ports are 2379 and the next two. Put an IPv6 address in brackets if a port follows.',
    'If --dir already has members, a new member gets their settings, and joins their cluster once `admin/setup.sh --add-members NAME` has added it. If it has admin but no members, the members form a new cluster with the existing CAs, as after the loss of all machines.',
    'Existing files are never changed, except by --update-scripts.',
  ],
  examples: [
    { command: 'cluster init a=10.0.0.1 b=10.0.0.2 c=10.0.0.3 --dir prod', about: 'three members' },
    {
      command: 'cluster init a=db1.example.net:3379 --dir staging --backup-to /mnt/backups',
      about: 'one member on ports 3379 to 3381',
    },
  ],
  flags: [
    {
      name: 'dir',
      type: 'string',
      value: 'DIR',
      usage: 'directory for the files; the context is named after it',
      complete: 'files',
    },
    {
      name: 'backup-to',
      type: 'string',
      value: 'LOCATION',
      usage: "directory on the backup job's machine, or s3://BUCKET/PREFIX; /var/backups/tsetcd by default",
    },
    {
      name: 'backup-host',
      type: 'string',
      value: 'HOST',
      usage: 'machine of the backup job, as HOST[:METRICS_PORT]; by default this one, with metrics on 127.0.0.1:2382',
    },
    {
      name: 'update-scripts',
      type: 'bool',
      usage: 'instead of adding members, update the scripts and units that an earlier version wrote to --dir',
    },
    {
      name: 'script-task',
      type: 'string',
      value: 'TASK',
      hidden: true,
      usage: 'internal: read or edit settings for install.sh and setup.sh',
    },
  ],
  required: ['dir'],
  formats: resultFormats,
  async run(inv) {
    const { flags, args } = inv;
    const dir = flags.string('dir');
    if (flags.given('script-task')) return runScriptTask(inv, flags.string('script-task'), dir);
    const isUpdate = flags.bool('update-scripts');
    if (isUpdate && args.length > 0) throw badArgsError('cluster init --update-scripts takes no members');
    if ((args.length === 0 && !isUpdate) || dir === '')
      throw badArgsError('cluster init needs members, as NAME=HOST, and a directory in --dir', 'missingArgument');
    await inv.printer();
    if (isUpdate) {
      const { updateScripts } = await import('../../ops/init/cluster-directory.ts');
      const updated = updateScripts(dir);
      const lines = updated.map((path) => `Updated ${path}. The former file is ${path}.before.\n`);
      return inv.printResult({ dir, updated }, lines.join('') || `The scripts in ${dir} are up to date.\n`);
    }
    const { initCluster } = await import('../../ops/init/init-cluster.ts');
    const result = await initCluster({
      dir,
      members: args,
      backupTo: flags.given('backup-to') ? flags.string('backup-to') : undefined,
      backupHost: flags.given('backup-host') ? flags.string('backup-host') : undefined,
      nowMs: Date.now(),
    });
    printWarnings(result.warnings);
    const added = result.added.map(({ name }) => name);
    const commands = added.length === 0 ? [] : listNextCommands(dir, result);
    const note = result.isNewCluster
      ? `Backups go to ${result.backup.location}. Keep a copy of ${join(dir, adminDir)} in a safe place: it has the CA keys, and the only key that decrypts the backups.`
      : `Ignore the warnings of install.sh that a new member is not listed or has no data: it waits for setup.sh.\nTo replace a member that the cluster still lists, first run \`cluster replace\`, and delete that member's directory unless the new one has its name. Afterwards, install ${join(dir, backupDir)} and prometheus.yml again: setup.sh updates their endpoints.`;
    const lead =
      result.isNewCluster && result.hadAdmin
        ? 'They have the existing CAs, and default settings. To restore the data, follow docs/runbooks/restore-to-a-time.md now.\nTo start an EMPTY cluster instead, run:'
        : 'Next, run:';
    await inv.printResult(
      { dir, context: result.context, added, commands },
      added.length === 0
        ? `${dir} already has these members; nothing was changed.\n`
        : `Wrote the files for ${added.join(', ')} to ${dir}. ${lead}\n\n  ${commands.join('\n  ')}\n\n${note}\n`,
    );
  },
});

function listNextCommands(
  dir: string,
  { isNewCluster, needsScriptUpdate, added, context, backup }: InitResult,
): string[] {
  // scp would take a leading dash for an option, and the text before a colon for a host.
  const path = (...names: string[]): string => quoteShellWord(join(dir, ...names).replace(/^(?=-|[^/]{2,}:)/, './'));
  const install = ({ name, host }: { name: string; host: string }): string[] => [
    `scp -r ${path(name)} ${quoteShellWord(`${bracketHost(host)}:`)}`,
    `ssh -t ${host} sudo sh ${name}/install.sh`,
  ];
  const installBackup =
    backup.host === '127.0.0.1'
      ? [`sudo sh ${path(backupDir, 'install.sh')}`]
      : install({ name: backupDir, host: backup.host });
  const setup = `sh ${path(adminDir, 'setup.sh')}`;
  return [
    ...(needsScriptUpdate ? [`tsetcd cluster init --update-scripts --dir ${path()}`] : []),
    ...added.flatMap(install),
    ...(isNewCluster
      ? [setup, ...installBackup]
      : [`${setup} --add-members ${added.map(({ name }) => name).join(' ')}`]),
    `tsetcd doctor --context ${context}`,
  ];
}
