import { badArgs, CommandError, ExitCode } from '../process/exit.ts';
import { clientOptions, endpointsOf, nowhere } from '../cli/client-options.ts';
import type { Invocation } from '../cli/invocation.ts';
import { progress } from '../cli/progress.ts';
import type { CommandSpec } from '../cli/spec.ts';
import { counted } from '../cli/words.ts';
import { stdout } from '../process/output.ts';
import type { Finding, Severity } from './doctor/case.ts';
import type { Report } from './doctor/judge.ts';
import { calledWith } from './doctor/remedy-line.ts';

/** Exit codes as in Nagios plugins. */
const exits: Readonly<Record<Report['verdict'], number>> = { healthy: 0, warning: 1, critical: 2, unknown: 3 };

/** How long to wait for one answer, ms, unless --command-timeout is shorter. */
const lookMsMax = 3_000;

export const doctor: CommandSpec = {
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
    if (inv.args.length > 0) throw badArgs('doctor command accepts no arguments');
    const failOn = inv.flags.string('fail-on');
    if (failOn !== 'warning' && failOn !== 'critical') throw badArgs(`--fail-on is warning or critical, not ${JSON.stringify(failOn)}`);
    const typed = calledWith(inv.program.shell?.flags ?? inv.flags);
    const { format } = await inv.printer();
    if (format !== 'simple' && format !== 'json') throw new CommandError(ExitCode.BadFeature, `${format} not supported as output format`);
    const report = await examine(inv, typed);
    stdout(format === 'json' ? `${JSON.stringify(report)}\n` : reportText(report));
    return report.verdict === 'warning' && failOn === 'critical' ? exits.healthy : exits[report.verdict];
  },
};

async function examine(inv: Invocation, typed: ReturnType<typeof calledWith>): Promise<Report> {
  const [{ look }, { judge }, { lookup }] = await Promise.all([
    import('./doctor/look.ts'),
    import('./doctor/judge.ts'),
    import('node:dns/promises'),
  ]);
  let client;
  try {
    const options = await clientOptions(inv.flags);
    client = { ...options, endpoints: options.endpoints.filter((e) => e !== nowhere) };
  } catch (error) {
    // Unusable certificates are reported as a finding, and prevent all other checks.
    if (!(error instanceof CommandError) || (await endpointsOf(inv.flags)).every((e) => e === '')) throw error;
    const remedy = 'see to --cert, --key and --cacert: `cert check` says what a file holds';
    const finding: Finding = { id: 'settings', severity: 'critical', what: error.message, remedy };
    return { verdict: 'critical', members: 0, spare: 0, findings: [finding], unseen: [] };
  }
  if (client.endpoints.length === 0) throw new CommandError(ExitCode.BadConnection, 'no endpoint is given');
  const deep = inv.flags.bool('deep');
  const meter = await progress(inv, 'doctor');
  const { env } = inv.program;
  const isNamed = inv.flags.given('context') || (env['TSETCD_CONTEXT'] ?? '') !== '';
  const byVariable = (env['ETCDCTL_ENDPOINTS'] ?? '') !== '';
  const byDomain = (env['ETCDCTL_DISCOVERY_SRV'] ?? '') !== '';
  const called = { ...typed, byVariable, byDomain, context: isNamed ? undefined : inv.flags.context?.name };
  const lookMs = Math.min(lookMsMax, Math.max(1, inv.commandTimeoutMs));
  try {
    meter.say('looking at the members');
    return judge(await look({ client, lookMs, deep, lookup, called }), inv.programName);
  } finally {
    meter.end();
  }
}

function reportText({ verdict, members, spare, findings, unseen }: Report): string {
  const count = (severity: Severity): number => findings.filter((f) => f.severity === severity).length;
  const [critical, warnings] = [count('critical'), count('warning')];
  const found = [...(critical > 0 ? [counted(critical, 'problem')] : []), ...(warnings > 0 ? [counted(warnings, 'warning')] : [])];
  const state = members === 0 ? [] : [`${counted(members, 'member')}, ${spare} may fail`];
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
