import { AlarmRequest_AlarmAction as AlarmAction, AlarmType } from '../../api/gen/etcdserverpb.ts';
import { KV, Maintenance } from '../../api/gen/methods.ts';
import { RpcError } from '../../api/status.ts';
import { sleep } from '../../base/sleep.ts';
import { findLogins } from '../../base/text/secrets.ts';
import { formatUnpaddedHexId } from '../../base/text/hex-id.ts';
import { findEtcdErrorName } from '../../bulk/txn-splitter.ts';
import type { Client } from '../../client/client.ts';
import { formatRpcError } from '../../client/rpc-error-text.ts';
import { processClock } from '../../host/process-clock.ts';
import { isOutage } from '../cli/errors/rpc-failure.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { defineCommand } from '../cli/spec.ts';
import type { EndpointHealth } from '../printers/response-kinds.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { writeStderr } from '../process/output.ts';
import { createEndpointClient, findTargets, rejectEmptyEndpoint, reportProxy, type Targets } from './each-endpoint.ts';

/** The key that the health check reads; it need not exist. */
const probeKey = Buffer.from('health');
/** The pause between the attempts of `--wait`, ms. */
const retryMs = 500;

interface Probe {
  readonly endpoint: string;
  /** With any password in the endpoint masked. */
  readonly shown: EndpointHealth;
  readonly failure: RpcError | undefined;
}

interface Attempt extends Targets {
  readonly probes: readonly Probe[];
}

async function probe(inv: CommandInvocation, endpoint: string): Promise<Probe> {
  const client = await createEndpointClient(inv, endpoint);
  const began = performance.now();
  const options = { timeoutMs: inv.commandTimeoutMs };
  let error: string;
  let failure: RpcError | undefined;
  try {
    rejectEmptyEndpoint(inv, endpoint);
    await client.call(KV.range, { key: probeKey }, options).catch((e: unknown) => {
      // A permission error still shows that the read reached a quorum, so the cluster is healthy.
      if (findEtcdErrorName(e) !== 'permissionDenied') throw e;
    });
    error = await describeActiveAlarms(client, options);
  } catch (e) {
    if (!(e instanceof RpcError)) throw e;
    [failure, error] = [e, formatRpcError(e)];
  }
  const tookMs = performance.now() - began;
  client.close();
  const logins = inv.isTsetcd ? findLogins(endpoint) : [];
  const mask = (text: string): string =>
    logins.reduce((shown, [login, masked]) => shown.replaceAll(login, () => masked), text);
  return { endpoint, failure, shown: { endpoint: mask(endpoint), health: error === '', tookMs, error: mask(error) } };
}

async function describeActiveAlarms(client: Client, options: { timeoutMs: number }): Promise<string> {
  try {
    const { alarms } = await client.call(Maintenance.alarm, { action: AlarmAction.GET }, options);
    if (alarms.length === 0) return '';
    const names = alarms.map((a) => {
      if (a.alarm === AlarmType.NOSPACE) return 'NOSPACE ';
      return a.alarm === AlarmType.CORRUPT ? 'CORRUPT ' : 'UNKNOWN ';
    });
    return `Active Alarm(s): ${names.join('')}`;
  } catch (e) {
    if (!(e instanceof RpcError)) throw e;
    return findEtcdErrorName(e) === 'permissionDenied' ? '' : `Unable to fetch the alarm list`;
  }
}

async function probeAll(inv: CommandInvocation): Promise<Attempt> {
  const targets = await findTargets(inv);
  await inv.printer();
  return { ...targets, probes: await Promise.all(targets.endpoints.map((endpoint) => probe(inv, endpoint))) };
}

/** Whether another attempt would be pointless. */
const isFinal = ({ probes, unstarted }: Attempt): boolean =>
  (unstarted.length === 0 && probes.every(({ shown }) => shown.health)) ||
  probes.some(({ failure }) => findEtcdErrorName(failure) === 'authFailed');

/** Returns the last attempt, which may outlast `waitMs`. */
async function probeUntilHealthy(inv: CommandInvocation, waitMs: number): Promise<Attempt> {
  const deadline = performance.now() + waitMs;
  const isLate = (): boolean => performance.now() >= deadline;
  for (;;) {
    const attempt = await probeAll(inv).catch((error: Error) => {
      if (isLate() || !isOutage(error)) throw error;
    });
    if (attempt !== undefined && (isFinal(attempt) || isLate())) return attempt;
    await inv.scope.race(sleep(processClock, retryMs));
  }
}

export const endpointHealthCommand = defineCommand({
  name: 'health',
  args: '',
  summary: 'Check the health of endpoints',
  about: [
    'Performs a linearizable read and lists alarms on all endpoints in parallel. Fails if any endpoint is unhealthy.',
    'With --wait, it repeats the check until all are healthy, and prints only the last one. With --cluster, it then also waits for members that were added but have not started. A wrong password fails at once.',
  ],
  examples: [
    { command: 'endpoint health', about: 'the given endpoints' },
    { command: 'endpoint health --cluster -w table', about: 'all members, as a table' },
    { command: 'endpoint health --cluster --wait=2m', about: 'until all members are healthy' },
  ],
  flags: [
    {
      name: 'wait',
      type: 'duration',
      usage: 'keep trying for this long, such as 2m',
      allowsNegative: true,
      tsetcdOnly: true,
    },
  ],
  async run(inv) {
    const waits = inv.flags.given('wait');
    const attempt = await (waits ? probeUntilHealthy(inv, inv.flags.duration('wait')) : probeAll(inv));
    reportProxy(inv, attempt);
    for (const { failure, endpoint } of attempt.probes)
      if (failure !== undefined)
        (await import('../cli/errors/explain-error.ts')).reportUnreachableEndpoint(failure, inv, endpoint);
    const list = attempt.probes.map(({ shown }) => shown);
    inv.print('endpointHealth', list);
    const unhealthy = list.filter(({ health }) => !health);
    if ((await inv.printer()).format === 'simple')
      for (const { endpoint, error } of unhealthy)
        writeStderr(`${endpoint} is unhealthy: failed to commit proposal: ${error}\n`);
    if (unhealthy.length > 0)
      throw new CommandError(ExitCode.Error, 'unhealthy cluster', { reason: 'endpointUnhealthy' });
    if (waits && attempt.unstarted.length > 0)
      throw new CommandError(
        ExitCode.Error,
        `added, but not started: member ${attempt.unstarted.map(formatUnpaddedHexId).join(', ')}`,
        { reason: 'memberUnstarted' },
      );
  },
});
