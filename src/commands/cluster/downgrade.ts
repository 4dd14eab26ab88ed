import { DowngradeRequest_DowngradeAction as Action } from '../../api/gen/etcdserverpb.ts';
import { Maintenance } from '../../api/gen/methods.ts';
import { confirmationFlags, confirmAction } from '../cli/terminal/confirm.ts';
import { badArgsError } from '../process/exit.ts';
import { responseWithMessage } from '../printers/response-kinds.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { defineCommand } from '../cli/spec.ts';

async function requestDowngrade(inv: CommandInvocation, name: string, action: Action, version: string): Promise<void> {
  const response = await inv.call(Maintenance.downgrade, { action, version });
  inv.print(
    'downgrade',
    responseWithMessage(
      `Downgrade ${name} success, cluster version ${response.version}`,
      response,
      'DowngradeResponse',
    ),
  );
}

/** @throws CommandError */
function parseTargetVersion(args: readonly string[]): string {
  const [version] = args;
  if (version === undefined) throw badArgsError('TARGET_VERSION not provided');
  if (args.length > 1) throw badArgsError('too many arguments');
  if (version === '') throw badArgsError('target version not provided');
  return version;
}

export const downgradeCommand = defineCommand({
  name: 'downgrade',
  group: 'Cluster maintenance commands',
  summary: 'Downgrade the cluster by one minor version',
  permission: 'root',
  about: [
    'Prepares a cluster for the previous minor version: run validate, then enable, and wait until `endpoint status --cluster` shows that storage version for every member. Then restart the members with the older etcd, one at a time. Convert a tsetcd member with `tsetcd util migrate-to-etcd` while it is stopped.',
  ],
  commands: [
    defineCommand({
      name: 'cancel',
      args: '',
      summary: 'Abort a downgrade',
      about: ['Cancels a downgrade that is in progress.'],
      examples: [
        { command: 'downgrade cancel', about: 'ends it' },
        { command: 'downgrade cancel -w json', about: 'prints the response as JSON' },
      ],
      flags: [...confirmationFlags],
      async run(inv) {
        if (await confirmAction(inv, 'cancel the downgrade in progress'))
          await requestDowngrade(inv, 'cancel', Action.CANCEL, '');
      },
    }),
    defineCommand({
      name: 'enable',
      args: '<TARGET_VERSION>',
      summary: 'Start a downgrade',
      about: ['Prepares the cluster for members of the target version.'],
      examples: [
        { command: 'downgrade enable 3.6', about: 'to 3.6' },
        { command: 'downgrade enable 3.6.0 -w json', about: 'prints the response as JSON' },
      ],
      flags: [...confirmationFlags],
      async run(inv) {
        const version = parseTargetVersion(inv.args);
        if (await confirmAction(inv, `prepare the cluster for members of version ${version}`))
          await requestDowngrade(inv, 'enable', Action.ENABLE, version);
      },
    }),
    defineCommand({
      name: 'validate',
      args: '<TARGET_VERSION>',
      summary: 'Check whether a downgrade is possible',
      about: ['Checks that the cluster could be downgraded, without changing anything.'],
      examples: [
        { command: 'downgrade validate 3.6', about: 'to 3.6' },
        { command: 'downgrade validate 3.6 -w json', about: 'prints the response as JSON' },
      ],
      run: (inv) => requestDowngrade(inv, 'validate', Action.VALIDATE, parseTargetVersion(inv.args)),
    }),
  ],
});
