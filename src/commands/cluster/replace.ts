import { confirmationFlags, confirmWithPreview } from '../cli/confirm.ts';
import type { CommandSpec } from '../cli/spec.ts';
import { badArgsError, CommandError, ExitCode } from '../process/exit.ts';
import { writeStdout } from '../process/output.ts';
import { checkPeerUrls } from './peer-urls.ts';
import { Replacement } from '../../ops/replace/replacement.ts';
import { clusterAccess, createReporter } from './engine-access.ts';

export const clusterReplaceCommand: CommandSpec = {
  name: 'replace',
  args: '<old>',
  tsetcdOnly: true,
  summary: 'Put a new member in the place of an old one',
  about: [
    'Adds the new member as a learner, prints the command to start it with, waits until it has caught up, gives it its vote, and takes the old one out.',
    'A member that is gone, or cut off from the others, is taken out first: beside it and one more, a cluster of three would need all of its members. One that only this machine does not reach stays until its successor has its vote. The old one is named by its name or its id; when only its disk is new, the new one may have its name and URLs.',
    'Each step looks first at what there is: after an interruption give the same command again.',
  ],
  examples: [
    {
      command: 'cluster replace m2 --name=m4 --peer-urls=http://10.0.0.4:2380',
      about: 'm4 on another machine instead of m2',
    },
    {
      command: 'cluster replace m2 --name=m4 --peer-urls=http://10.0.0.4:2380 --dry-run',
      about: 'only says in which order',
    },
  ],
  flags: [
    { name: 'name', type: 'string', value: 'NAME', usage: 'name of the new member' },
    { name: 'peer-urls', type: 'string', value: 'URLS', usage: 'peer URLs of the new member, separated by commas' },
    {
      name: 'for',
      type: 'duration',
      default: '15m',
      value: 'TIME',
      usage: 'wait so long for the new member; 0s: not at all',
    },
    { name: 'fewer-may-fail', type: 'bool', usage: 'go on although fewer members than now may fail afterwards' },
    ...confirmationFlags,
  ],
  required: ['name', 'peer-urls'],
  complete: ['members'],
  async run(inv) {
    const [old] = inv.args;
    // Members that have not started have an empty name, and a variable that is not set is empty,
    // too.
    if (inv.args.length !== 1 || old === undefined || old === '')
      throw badArgsError('cluster replace needs one argument: the name or the id of the old member');
    const { format } = await inv.printer();
    if (format !== 'simple') throw new CommandError(ExitCode.BadFeature, `${format} not supported as output format`);
    const urls = checkPeerUrls(inv.flags.string('peer-urls').split(','));
    const { flags } = inv;
    return new Replacement({
      cluster: clusterAccess(inv),
      reporter: createReporter(inv),
      old,
      urls,
      name: flags.string('name'),
      allowsLowerTolerance: flags.bool('fewer-may-fail'),
      waitMs: flags.duration('for'),
      isDryRun: flags.bool('dry-run'),
      env: inv.program.env,
      confirm: (preview) => confirmWithPreview(inv, preview),
      login: () => ({ user: flags.string('user').replace(/:.*/s, ''), certificate: flags.string('cert') !== '' }),
      print: writeStdout,
    }).run();
  },
};
