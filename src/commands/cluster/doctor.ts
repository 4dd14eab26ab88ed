import { badArgsError, CommandError, ExitCode } from '../process/exit.ts';
import { clientOptionsFromFlags, resolveEndpoints, unresolvableEndpoint } from '../cli/client-options.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { startProgressIndicator } from '../cli/progress.ts';
import type { CommandSpec } from '../cli/spec.ts';
import { pluralizeCount } from '../../base/text/plural.ts';
import { writeStdout } from '../process/output.ts';
import type { DoctorFinding, FindingSeverity } from '../../ops/doctor/rule-context.ts';
import type { DoctorReport } from '../../ops/doctor/diagnose.ts';
import { captureConnectionArgs } from './remedy-command.ts';
import { OperationError } from '../../base/operation-error.ts';

/** Exit codes as in Nagios plugins. */
const exitCodes: Readonly<Record<DoctorReport['verdict'], number>> = {
  healthy: 0,
  warning: 1,
  critical: 2,
  unknown: 3,
};

/** How long to wait for one answer, ms, unless --command-timeout is shorter. */
const probeTimeoutMsMax = 3_000;

export const doctorCommand: CommandSpec = {
  name: 'doctor',
  args: '',
  group: 'Cluster maintenance commands',
  tsetcdOnly: true,
  summary: 'Look for what is wrong with a cluster',
  about: [
    'Looks at the given endpoints and at all members that these know: addresses and names, certificates, clocks, majority, versions, space, disks, network, history, users. Each finding says what is wrong and what to do. It only reads, and is done within seconds, even if members are away.',
    'Exits with 0 when nothing is wrong, with 1 for warnings, with 2 when something is critical, and with 3 when the members could not be looked at: what monitoring systems know from Nagios. The first line sums up. What could not be looked at, for lack of a permission or of metrics, is listed as unseen.',
    'Timeouts of heartbeats and elections, and passwords that are easy to guess, cannot be seen from outside. Two followers that run etcd report a connection for up to a quarter of an hour after a firewall has begun to drop it.',
  ],
  examples: [
    { command: 'doctor', about: 'the cluster of the given endpoints' },
    { command: 'doctor --fail-on=critical -w json', about: 'for monitoring' },
    { command: 'doctor --deep', about: 'compare the data of members, however much it is' },
  ],
  flags: [
    { name: 'deep', type: 'bool', usage: "read all data to compare the members'; without it, up to 64 MiB" },
    {
      name: 'fail-on',
      type: 'string',
      default: 'warning',
      value: 'SEVERITY',
      usage: 'exit with 0 for findings that are less than this: warning or critical',
      complete: ['warning', 'critical'],
    },
  ],
  async run(inv) {
    if (inv.args.length > 0) throw badArgsError('doctor command accepts no arguments');
    const failOn = inv.flags.string('fail-on');
    if (failOn !== 'warning' && failOn !== 'critical')
      throw badArgsError(`--fail-on is warning or critical, not ${JSON.stringify(failOn)}`);
    const typed = captureConnectionArgs(inv.program.shell?.flags ?? inv.flags);
    const { format } = await inv.printer();
    if (format !== 'simple' && format !== 'json')
      throw new CommandError(ExitCode.BadFeature, `${format} not supported as output format`);
    const report = await examine(inv, typed);
    writeStdout(format === 'json' ? `${JSON.stringify(report)}\n` : formatReport(report));
    return report.verdict === 'warning' && failOn === 'critical' ? exitCodes.healthy : exitCodes[report.verdict];
  },
};

async function examine(inv: CommandInvocation, typed: ReturnType<typeof captureConnectionArgs>): Promise<DoctorReport> {
  const [{ collectFacts }, { diagnoseCluster }, { lookup }] = await Promise.all([
    import('../../ops/doctor/collect-facts.ts'),
    import('../../ops/doctor/diagnose.ts'),
    import('node:dns/promises'),
  ]);
  let client;
  try {
    const options = await clientOptionsFromFlags(inv.flags);
    client = { ...options, endpoints: options.endpoints.filter((e) => e !== unresolvableEndpoint) };
  } catch (error) {
    // Unusable certificates are reported as a finding, and prevent all other checks.
    if (!(error instanceof OperationError) || (await resolveEndpoints(inv.flags)).every((e) => e === '')) throw error;
    const remedy = 'see to --cert, --key and --cacert: `cert check` says what a file holds';
    const finding: DoctorFinding = { id: 'settings', severity: 'critical', what: error.message, remedy };
    return { verdict: 'critical', members: 0, spare: 0, findings: [finding], unseen: [] };
  }
  if (client.endpoints.length === 0) throw new CommandError(ExitCode.BadConnection, 'no endpoint is given');
  const deep = inv.flags.bool('deep');
  const meter = await startProgressIndicator(inv, 'doctor');
  const { env } = inv.program;
  const isNamed = inv.flags.given('context') || (env['TSETCD_CONTEXT'] ?? '') !== '';
  const byVariable = (env['ETCDCTL_ENDPOINTS'] ?? '') !== '';
  const byDomain = (env['ETCDCTL_DISCOVERY_SRV'] ?? '') !== '';
  const called = { ...typed, byVariable, byDomain, context: isNamed ? undefined : inv.flags.context?.name };
  const lookMs = Math.min(probeTimeoutMsMax, Math.max(1, inv.commandTimeoutMs));
  try {
    meter.say('looking at the members');
    return diagnoseCluster(await collectFacts({ client, lookMs, deep, lookup, called }), inv.programName);
  } finally {
    meter.end();
  }
}

function formatReport({ verdict, members, spare, findings, unseen }: DoctorReport): string {
  const count = (severity: FindingSeverity): number => findings.filter((f) => f.severity === severity).length;
  const [critical, warnings] = [count('critical'), count('warning')];
  const found = [
    ...(critical > 0 ? [pluralizeCount(critical, 'problem')] : []),
    ...(warnings > 0 ? [pluralizeCount(warnings, 'warning')] : []),
  ];
  const state = members === 0 ? [] : [`${pluralizeCount(members, 'member')}, ${spare} may fail`];
  const lines = [
    `${verdict}: ${[...found, ...state, ...(members === 0 && found.length === 0 ? ['who the members are is not known'] : [])].join('; ')}`,
  ];
  for (const { severity, what, remedy } of findings) {
    lines.push(`${severity.padEnd(8)}  ${what}`);
    // Behind a pasted command, an interactive zsh takes a comment for arguments.
    for (const line of remedy.split('  # ')) lines.push(`${' '.repeat(10)}${line}`);
  }
  for (const what of unseen) lines.push(`${'unseen'.padEnd(8)}  ${what}`);
  return `${lines.join('\n')}\n`;
}
