import { AlarmRequest_AlarmAction as AlarmAction, AlarmType } from '../../api/gen/etcdserverpb.ts';
import { Cluster, KV, Maintenance } from '../../api/gen/methods.ts';
import { RpcError } from '../../api/status.ts';
import { findLogins } from '../../base/text/secrets.ts';
import { etcdErrorName } from '../../client/errors.ts';
import { parseEndpoint } from '../../client/options.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { writeStderr } from '../process/output.ts';
import { defineCommand, longRead } from '../cli/spec.ts';
import type { EndpointHealth, ResponsesByKind } from '../printers/response-kinds.ts';
import {
  queryEachEndpoint,
  rejectEmptyEndpoint,
  createEndpointClient,
  resolveTargetEndpoints,
} from './each-endpoint.ts';
import { formatRpcError } from '../../client/rpc-error-text.ts';

/** The key that the health check reads; it need not exist. */
const probeKey = Buffer.from('health');

async function probe(inv: CommandInvocation, endpoint: string): Promise<EndpointHealth> {
  const client = await createEndpointClient(inv, endpoint);
  const began = performance.now();
  const options = { timeoutMs: inv.commandTimeoutMs };
  let error = '';
  try {
    try {
      rejectEmptyEndpoint(inv, endpoint);
      await client.call(KV.range, { key: probeKey }, options);
    } catch (e) {
      // A permission error still shows that the read reached a quorum, so the cluster is healthy.
      if (!(e instanceof RpcError && etcdErrorName(e.status) === 'permissionDenied')) throw e;
    }
    error = await describeActiveAlarms(client, options);
  } catch (e) {
    if (!(e instanceof RpcError)) throw e;
    error = formatRpcError(e);
    (await import('../cli/errors/explain-error.ts')).reportUnreachableEndpoint(e, inv, endpoint);
  }
  const tookMs = performance.now() - began;
  client.close();
  const logins = inv.isTsetcd ? findLogins(endpoint) : [];
  const mask = (text: string): string =>
    logins.reduce((shown, [login, masked]) => shown.replaceAll(login, () => masked), text);
  return { endpoint: mask(endpoint), health: error === '', tookMs, error: mask(error) };
}

async function describeActiveAlarms(
  client: Awaited<ReturnType<typeof createEndpointClient>>,
  options: { timeoutMs: number },
): Promise<string> {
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
    return etcdErrorName(e.status) === 'permissionDenied' ? '' : `Unable to fetch the alarm list`;
  }
}

const health = defineCommand({
  name: 'health',
  args: '',
  summary: 'Check the health of endpoints',
  about: [
    'Performs a linearizable read and lists alarms on all endpoints in parallel. Fails if any endpoint is unhealthy.',
  ],
  examples: [
    { command: 'endpoint health', about: 'the given endpoints' },
    { command: 'endpoint health --cluster -w table', about: 'all members, as a table' },
  ],
  async run(inv) {
    const endpoints = await resolveTargetEndpoints(inv);
    await inv.printer();
    const list = await Promise.all(endpoints.map((e) => probe(inv, e)));
    inv.print('endpointHealth', list);
    const { format } = await inv.printer();
    if (format === 'simple')
      for (const h of list)
        if (h.error !== '') writeStderr(`${h.endpoint} is unhealthy: failed to commit proposal: ${h.error}\n`);
    if (list.some((h) => !h.health)) throw new CommandError(ExitCode.Error, 'unhealthy cluster');
  },
});

/** The output formats that etcdctl also has. They show only the fields that etcdctl shows. */
const sharedFormats = ['simple', 'fields', 'json', 'table', 'protobuf'];

/** The tsetcd version of an endpoint, from its metrics; undefined for etcd. */
async function fetchTsetcdVersion(inv: CommandInvocation, endpoint: string): Promise<string | undefined> {
  const [{ probeHttp }, { ScrapedMetrics, tsetcdVersionFromMetrics }] = await Promise.all([
    import('../../client/health/endpoint-probe.ts'),
    import('../../client/health/metrics-text.ts'),
  ]);
  const client = await inv.clientOptions();
  const target = parseEndpoint(endpoint, client.tls !== undefined);
  const { code, body = '' } = await probeHttp(target, '/metrics', { client, probeTimeoutMs: inv.commandTimeoutMs });
  return code === 200 ? tsetcdVersionFromMetrics(new ScrapedMetrics(body)) : undefined;
}

const status = defineCommand({
  name: 'status',
  args: '',
  summary: 'Show the status of endpoints',
  about: [
    "Shows each endpoint's member ID, version, database size and size in use, quota, whether it is the leader or a learner, raft term and indexes, alarms, and downgrade status.",
    'With -w grid, csv, jsonl or yaml, it also shows the member name and the tsetcd release.',
  ],
  examples: [
    { command: 'endpoint status -w table', about: 'the given endpoints, as a table' },
    { command: 'endpoint status --cluster -w json', about: 'all members, as JSON' },
  ],
  async run(inv) {
    const list: ResponsesByKind['endpointStatus'][number][] = [];
    // A learner does not list the members, so its name comes from another endpoint.
    const names = new Map<bigint, string>();
    const failure = await queryEachEndpoint(inv, 'status', async (client, endpoint) => {
      const status = await client.call(Maintenance.status, {}, { timeoutMs: inv.commandTimeoutMs });
      const isRequested = !sharedFormats.includes((await inv.printer()).format);
      if (!isRequested) return void list.push({ endpoint, status });
      const [release, members] = await Promise.all([
        fetchTsetcdVersion(inv, endpoint),
        client.call(Cluster.memberList, { linearizable: false }, { timeoutMs: inv.commandTimeoutMs }).then(
          (response) => response.members,
          () => [],
        ),
      ]);
      for (const { ID, name } of members) names.set(ID, name);
      list.push({ endpoint, status, release });
    });
    inv.print(
      'endpointStatus',
      list.map((s) => ({ ...s, name: names.get(s.status.header?.memberId ?? 0n) })),
    );
    return failure === undefined ? 0 : ExitCode.Error;
  },
});

const hashkv = defineCommand({
  name: 'hashkv',
  args: '',
  summary: 'Show the key-value hash of endpoints',
  longWork: longRead,
  namespace: 'cluster-wide',
  about: [
    "Shows each endpoint's hash of its key history up to a revision. Members with the same history have the same hash.",
  ],
  examples: [
    { command: 'endpoint hashkv --cluster', about: 'all members: the hashes must agree' },
    { command: 'endpoint hashkv --rev=1000', about: 'up to revision 1000' },
  ],
  flags: [{ name: 'rev', type: 'int', usage: 'hash keys up to this revision; 0 means the latest' }],
  async run(inv) {
    const list: ResponsesByKind['endpointHashKv'][number][] = [];
    const failure = await queryEachEndpoint(inv, 'hash', async (client, endpoint) => {
      const hash = await client.call(
        Maintenance.hashKV,
        { revision: inv.flags.int('rev') },
        { timeoutMs: inv.commandTimeoutMs },
      );
      list.push({ endpoint, hash });
    });
    inv.print('endpointHashKv', list);
    if (failure !== undefined) throw failure;
  },
});

export const endpointCommand = defineCommand({
  name: 'endpoint',
  group: 'Cluster maintenance commands',
  summary: 'Inspect endpoints',
  printsDenials: 'with-hint',
  permission: 'root',
  about: ['Shows the health, status or key-value hash of the given endpoints, or of all members.'],
  persistentFlags: [
    { name: 'cluster', type: 'bool', usage: 'use the client URLs of all members instead of --endpoints' },
  ],
  commands: [hashkv, health, status],
});
