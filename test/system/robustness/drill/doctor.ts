/** An operator action: runs `doctor` with one of the login methods, then runs the commands it suggests. */
import { AlarmRequest_AlarmAction as AlarmAction, AlarmType } from '../../../../src/api/gen/etcdserverpb.ts';
import { Maintenance } from '../../../../src/api/gen/methods.ts';
import { type OperatorAction, type DrillContext, shuffled, runCommand } from './run-command.ts';

interface Finding {
  readonly id: string;
  readonly severity: string;
  readonly what: string;
  readonly remedy: string;
}

interface Report {
  /** The number of members that doctor could query. */
  readonly members: number;
  readonly spare: number;
  readonly findings: readonly Finding[];
  readonly unseen: readonly string[];
}

export const doctor: OperatorAction = async (context) => {
  const { cluster, randomInt } = context;
  await cluster.waitForFailureDetection();
  const at = shuffled(randomInt, cluster.up);
  const isCorrupt =
    randomInt(5) === 0 && cluster.health.spare >= 0 && (await corruptAlarm(context, AlarmAction.ACTIVATE));
  // Operators often query only the member that has a problem, so prefer a partitioned one.
  const lone = at
    .filter((s) => s.cut)
    .concat(at)
    .slice(0, 1);
  const asked = randomInt(2) === 0 ? lone : at;
  const through = randomInt(3) === 0 ? await cluster.balancer(asked) : undefined;
  const options = { at: asked, through, passwordFile: randomInt(2) === 0 };
  const { code, stdout, stderr } = await runCommand(context, ['doctor', '-w', 'json'], options);
  let report: Report;
  try {
    report = JSON.parse(stdout) as Report;
  } catch {
    return { fault: `doctor gives no report: ${stdout}${stderr}` };
  }
  if (report.findings.some((f) => /login is refused/.test(f.what)))
    return { fault: 'doctor cannot log in, and other commands can' };
  const isTold = report.findings.some((f) => f.id === 'certificate-ends');
  // doctor cannot inspect the peer certificates if no member responds, or if it reports a failed peer handshake.
  const isHidden =
    report.members === 0 || report.unseen.some((what) => /presents to its peers: the handshake failed/.test(what));
  if (cluster.options.tls === 'peers end soon' && !isTold && !isHidden)
    return { fault: 'doctor does not tell that the certificates which members show each other end tomorrow' };
  const badAdvice = await pasted(context, report.findings);
  if (badAdvice !== undefined) return { fault: badAdvice };
  if (!isCorrupt) return { fault: untrue(context, code, report) };
  await corruptAlarm(context, AlarmAction.DEACTIVATE);
  // A partitioned member cannot process logins, so doctor may be unable to list the alarms.
  if (report.unseen.some((what) => what.startsWith('alarms: '))) return {};
  const said = report.findings.find((f) => f.id === 'corrupt');
  if (said === undefined) return { fault: 'doctor does not tell of data that differ' };
  return {
    fault: /member (remove )?0\b/.test(`${said.what} ${said.remedy}`)
      ? `doctor blames a member 0, which nobody is: ${said.what}`
      : undefined,
  };
};

/** Raises or clears a CORRUPT alarm for member ID 0, which members use when they cannot tell whose data is wrong. */
async function corruptAlarm({ cluster, note }: DrillContext, action: AlarmAction): Promise<boolean> {
  const client = cluster.client([...cluster.health.fit]);
  try {
    await client.call(Maintenance.alarm, { action, alarm: AlarmType.CORRUPT, memberID: 0n });
    note(`the alarm for data that differ is ${action === AlarmAction.ACTIVATE ? 'raised' : 'taken back'}`);
    return true;
  } finally {
    client.close();
  }
}

/** Compares doctor's report with the cluster's actual state, and describes the first error, if any. */
function untrue({ cluster }: DrillContext, code: number | null, report: Report): string | undefined {
  const { spare, fit, voters } = cluster.health;
  const critical = report.findings
    .filter((f) => f.severity === 'critical' && f.id !== 'certificate-ends')
    .map((f) => f.what);
  if (spare < 0) return code === 0 ? 'doctor finds nothing wrong with a cluster that takes no writes' : undefined;
  if (fit.length < voters) {
    if (code === 0) return `doctor finds nothing wrong, and ${voters - fit.length} of ${voters} members take no part`;
    // doctor may underestimate the fault tolerance if it cannot reach every member, but must never overestimate it.
    if (report.spare > spare) return `doctor says that ${report.spare} may fail; in truth ${spare} may`;
  }
  if (report.findings.some((f) => f.id === 'no-leader' && /cluster (rescue|replace)|member remove/.test(f.remedy)))
    return 'doctor advises to give up members while the cluster serves';
  if (critical.some((what) => /no quorum, so writes fail/.test(what)))
    return `doctor says that a cluster takes no writes that does: ${critical.join('; ')}`;
  if (fit.length === voters && critical.length > 0)
    return `doctor finds a healthy cluster in a critical state: ${critical.join('; ')}`;
  return undefined;
}

/** Runs the commands that doctor suggests, adding `--dry-run` to those that change the membership. */
async function pasted(context: DrillContext, findings: readonly Finding[]): Promise<string | undefined> {
  for (const { remedy } of findings)
    for (const line of remedy.replace(/ {2}#.*/, '').split(/; | && /)) {
      const [, place, rest] = /^(?:ETCDCTL_ENDPOINTS=(\S+) )?tsetcd (.+)$/.exec(line) ?? [];
      if (rest === undefined) continue;
      if (/^member add (?!.*--learner)/.test(rest)) return `doctor advises to add a voter that does not run: ${line}`;
      const words = [...rest.split(' '), ...(rest.startsWith('member') ? ['--dry-run'] : [])];
      const at = context.cluster.machines.filter((s) => place?.split(',').includes(s.clientUrl));
      const { code, stderr } = await runCommand(context, words, at.length === 0 ? {} : { at });
      if (code === 128 || /conflicting|user name is empty/.test(stderr))
        return `what doctor advises cannot be pasted: ${line}: ${stderr}`;
    }
  return undefined;
}
