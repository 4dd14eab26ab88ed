import { confirmationFlags, confirmWithPreview } from '../cli/terminal/confirm.ts';
import { defineCommand, resultFormats } from '../cli/spec.ts';
import { badArgsError } from '../process/exit.ts';
import { writeStdout, writeStderr } from '../process/output.ts';
import { checkPeerUrls, warnOfUnusablePeerUrls } from './peer-urls.ts';
import { Replacement } from '../../ops/replace/replacement.ts';
import { clusterAccess, createReporter } from './engine-access.ts';
import { processClock } from '../../host/process-clock.ts';
import { Cluster } from '../../api/gen/methods.ts';

export const clusterReplaceCommand = defineCommand({
  name: 'replace',
  args: '<old>',
  tsetcdOnly: true,
  summary: 'Replace a member with a new one',
  longWork: { afterInterrupt: 'The steps above are done. Run the command again to finish.' },
  about: [
    'Adds the new member as a learner, prints how to start it, waits until it has caught up, promotes it, and removes the old member.',
    'If the old member is down or partitioned from the others, it is removed first, which keeps the quorum small. If only this machine cannot reach it, it stays until the new member is promoted. Identify the old member by name or ID. When only a disk is replaced, the new member may reuse the name and URLs.',
    'Each step checks the current state first. After an interruption, run the same command again.',
  ],
  examples: [
    {
      command: 'cluster replace m2 --name=m4 --peer-urls=http://10.0.0.4:2380',
      about: 'm4 on another machine instead of m2',
    },
    {
      command: 'cluster replace m2 --name=m4 --peer-urls=http://10.0.0.4:2380 --dry-run',
      about: 'only shows the planned steps',
    },
  ],
  flags: [
    { name: 'name', type: 'string', value: 'NAME', usage: 'name of the new member' },
    { name: 'peer-urls', type: 'string', value: 'URLS', usage: 'peer URLs of the new member, separated by commas' },
    {
      name: 'for',
      type: 'duration',
      allowsNegative: true,
      default: '15m',
      usage: 'how long to wait for the new member; 0s does not wait',
    },
    { name: 'fewer-may-fail', type: 'bool', usage: "proceed even if this lowers the cluster's fault tolerance" },
    ...confirmationFlags,
  ],
  required: ['name', 'peer-urls'],
  complete: ['members'],
  formats: resultFormats,
  async run(inv) {
    const [old] = inv.args;
    // Reject an empty name, which may come from an unset shell variable and would match members that have not started
    // yet.
    if (inv.args.length !== 1 || old === undefined || old === '')
      throw badArgsError('cluster replace needs one argument: the name or the ID of the old member');
    await inv.printer();
    const urls = checkPeerUrls(inv.flags.string('peer-urls').split(','));
    warnOfUnusablePeerUrls(urls);
    const { flags } = inv;
    await new Replacement({
      cluster: clusterAccess(inv),
      clock: processClock,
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
      print: inv.printsJson ? writeStderr : writeStdout,
    }).run();
    if (flags.bool('dry-run') || !inv.printsJson) return;
    // With --for=0s, the new member may still be a learner.
    const { members } = await inv.call(Cluster.memberList, { linearizable: true });
    const done = members.some(({ name, isLearner }) => name === flags.string('name') && !isLearner);
    await inv.printResult({ old, name: flags.string('name'), peerUrls: urls, done }, '');
  },
});
