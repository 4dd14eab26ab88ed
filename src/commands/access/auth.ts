import { Auth } from '../../api/gen/methods.ts';
import { findEtcdErrorName } from '../../bulk/txn-splitter.ts';
import { confirmationFlags, confirmWithPreview } from '../cli/confirm.ts';
import { badArgsError } from '../process/exit.ts';
import { writeStdout } from '../process/output.ts';
import type { CommandSpec } from '../cli/spec.ts';

function requireNoArguments(name: string, args: readonly string[]): void {
  if (args.length > 0) throw badArgsError(`auth ${name} command does not accept any arguments`);
}

export const authCommand: CommandSpec = {
  name: 'auth',
  group: 'Authentication commands',
  summary: 'Turn authentication on and off',
  about: ['With authentication on, every call needs a user, and the user permission for the keys.'],
  commands: [
    {
      name: 'disable',
      args: '',
      summary: 'Turn authentication off',
      about: ['Lets everyone do everything again. Users and roles are kept.'],
      examples: [
        { command: 'auth disable --user=root:secret', about: 'as root' },
        {
          command: 'auth disable --cert=root.pem --key=root-key.pem --cacert=ca.pem',
          about: "as root by a certificate's name",
        },
      ],
      flags: [...confirmationFlags],
      async run(inv) {
        requireNoArguments('disable', inv.args);
        if (!(await confirmWithPreview(inv, () => Promise.resolve({ deed: 'let everyone read and write every key' }))))
          return;
        await inv.call(Auth.authDisable, {});
        writeStdout('Authentication Disabled\n');
      },
    },
    {
      name: 'enable',
      args: '',
      summary: 'Turn authentication on',
      about: ['Needs a user root; gives it the role root when it has none.'],
      examples: [
        { command: 'auth enable', about: 'after `user add root`' },
        { command: 'auth enable --user=root:secret', about: 'when it may be on already' },
      ],
      flags: [...confirmationFlags],
      async run(inv) {
        requireNoArguments('enable', inv.args);
        if (!(await confirmWithPreview(inv, () => Promise.resolve({ deed: 'refuse every call without a user' }))))
          return;
        try {
          await inv.call(Auth.authEnable, {});
        } catch (error) {
          if (findEtcdErrorName(error) !== 'rootRoleNotExist') throw error;
          await inv.call(Auth.roleAdd, { name: 'root' }).catch(ignoreErrorReason('roleAlreadyExist'));
          await inv.call(Auth.userGrantRole, { user: 'root', role: 'root' });
          await inv.call(Auth.authEnable, {});
        }
        writeStdout('Authentication Enabled\n');
      },
    },
    {
      name: 'status',
      args: '',
      summary: 'Show whether authentication is on',
      about: ['Shows whether authentication is on, and the revision of users and roles.'],
      examples: [
        { command: 'auth status', about: 'as two lines' },
        { command: 'auth status -w json', about: 'as JSON' },
      ],
      async run(inv) {
        requireNoArguments('status', inv.args);
        inv.print('authStatus', await inv.call(Auth.authStatus, {}));
      },
    },
  ],
};

function ignoreErrorReason(reason: string): (error: unknown) => undefined {
  return (error) => {
    if (findEtcdErrorName(error) === reason) return undefined;
    throw error;
  };
}
