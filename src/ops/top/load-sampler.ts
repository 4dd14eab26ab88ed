/** Reads the state of all members at intervals, and computes rates from their counters. */
import type { Member, StatusResponse } from '../../api/gen/etcdserverpb.ts';
import { Cluster, Lease, Maintenance } from '../../api/gen/methods.ts';
import { RpcError } from '../../api/status.ts';
import type { Clock } from '../../base/clock.ts';
import { Client } from '../../client/client.ts';
import { ScrapedMetrics } from '../../client/health/metrics-text.ts';
import { parseEndpoint } from '../../client/options.ts';
import { isGrpcProxyMemberList, fetchMemberList } from '../../client/health/member-list.ts';
import { classifyMembers } from '../../client/health/presence.ts';
import { type Observation, memberIdFromMetrics } from '../../client/health/observation.ts';
import { probeHttp, type ProbeOptions } from '../../client/health/endpoint-probe.ts';
import { canonicalEndpointAddress } from '../../wire/client/channel-options.ts';
import { formatRpcError } from '../../client/rpc-error-text.ts';
import type { ClientLoad } from '../../api/client-load.ts';
import { rankClients } from '../../api/client-ranking.ts';
import type { DenialSummary } from '../../api/denial-summary.ts';
import { type CommandFormatter, summarizeDenials } from '../../api/denials.ts';
import { Usage, type UsageResponse } from '../../api/gen/tsetcdpb.ts';

/** Maximum number of members that are read; a longer list is a mistake. */
const membersMax = 64;
/**
 * Interval between lease counts, ms. Counting requires listing all leases, so it is done rarely and stops when there
 * are very many.
 */
const leasesEveryMs = 10_000;
const leasesMax = 100_000;
/** How long a member that refuses connections is dialled again, ms. The next sample tries it anyway. */
const reachTimeoutMs = 50;

interface MemberReading {
  readonly member: Member;
  readonly atMs: number;
  readonly status?: StatusResponse | undefined;
  readonly metrics?: ScrapedMetrics | undefined;
  readonly usage?: UsageResponse | undefined;
  /** Why the member's status is missing. */
  readonly away?: string | undefined;
  readonly observation?: Observation | undefined;
}

/** Requests per second. */
export interface RequestRates {
  readonly get: number;
  readonly put: number;
  readonly delete: number;
  readonly txn: number;
  readonly lease: number;
  /** All other requests. */
  readonly other: number;
}

/**
 * Metrics of one member; those that it does not report are undefined. Latencies are the 99th percentile since the last
 * sample, in ms.
 */
export interface MemberLoad {
  readonly id: string;
  readonly name: string;
  readonly role: 'leader' | 'follower' | 'learner' | 'away';
  readonly isStalled?: boolean | undefined;
  readonly away?: string | undefined;
  readonly requests?: RequestRates | undefined;
  readonly eventsPerSecond?: number | undefined;
  readonly watchers?: number | undefined;
  readonly readMs?: number | undefined;
  readonly writeMs?: number | undefined;
  readonly syncMs?: number | undefined;
  readonly dbBytes?: number | undefined;
  /** Number of log entries by which this member lags behind the most advanced one. */
  readonly lag?: number | undefined;
}

export interface ClusterLoad {
  readonly at: string;
  readonly revision: number;
  /** Undefined when there are too many leases to count, or without permission. */
  readonly leases?: number | undefined;
  /** Empty if only a gRPC proxy responds, which does not report the members. */
  readonly members: readonly MemberLoad[];
  /** The busiest clients. Only tsetcd members report them, and only to administrators. */
  readonly clients?: readonly ClientLoad[];
  /** The calls that were denied in the last hour, if there are any. They are reported like `clients`. */
  readonly denials?: readonly DenialSummary[];
}

export class ClusterLoadSampler {
  readonly #probeOptions: ProbeOptions;
  readonly #cluster: Client;
  readonly #clock: Pick<Clock, 'mono'>;
  readonly #formatCommand: CommandFormatter | undefined;
  /** One client per endpoint, which keeps its connection and login. */
  readonly #clients = new Map<string, Client>();
  /**
   * Endpoints given by the user, by the id of the member that answered there. Used in place of the
   * advertised URLs, which may not work from this machine.
   */
  readonly #given = new Map<bigint, string>();
  #members: readonly Member[] = [];
  #before = new Map<bigint, MemberReading>();
  #leases: number | undefined;
  #leasesDue = 0;

  constructor(
    probeOptions: ProbeOptions,
    cluster: Client,
    clock: Pick<Clock, 'mono'>,
    formatCommand?: CommandFormatter,
  ) {
    this.#formatCommand = formatCommand;
    this.#clock = clock;
    this.#probeOptions = probeOptions;
    this.#cluster = cluster;
  }

  /**
   * Reads all members. Rates are computed since the previous call, so the first result has none.
   * @throws RpcError when the first call finds no member that lists the others
   */
  async next(): Promise<ClusterLoad> {
    const { probeTimeoutMs: timeoutMs } = this.#probeOptions;
    const leases = this.#countLeases();
    try {
      const { members } =
        this.#members.length === 0
          ? await fetchMemberList(this.#probeOptions.client, timeoutMs)
          : await this.#cluster.call(Cluster.memberList, { linearizable: false }, { timeoutMs });
      if (!isGrpcProxyMemberList(members))
        this.#members = members.slice(0, membersMax).sort((a, b) => (a.name < b.name ? -1 : 1));
    } catch (error) {
      if (!(error instanceof RpcError) || this.#members.length === 0) throw error;
    }
    if (this.#given.size === 0) await this.#findGiven();
    const readings = await Promise.all(this.#members.map((member) => this.#read(member)));
    const newest = Math.max(0, ...readings.map((r) => r.status?.raftIndex ?? 0));
    const found = classifyMembers(
      this.#members,
      readings.flatMap((r) => r.observation ?? []),
      [],
    );
    const members = readings.map((reading, i) => {
      const load = computeMemberLoad(reading, this.#before.get(reading.member.ID), newest);
      // An unresponsive member may still be running, and a responsive one may be partitioned.
      const { presence, why } = found[i] ?? {};
      if (presence === 'stalled') return { ...load, away: why, isStalled: true };
      return presence === 'unreachable' || presence === 'cut-off' ? { ...load, away: why } : load;
    });
    this.#before = new Map(readings.map((r) => [r.member.ID, r]));
    await leases;
    const revision = Math.max(0, ...readings.map((r) => r.status?.header?.revision ?? 0));
    const clients = rankClients(readings.map(({ member, usage }) => ({ member: member.name, usage })));
    const denials = summarizeDenials(
      readings.map((r) => r.usage),
      this.#formatCommand,
    );
    const load = { at: new Date().toISOString(), revision, leases: this.#leases, members, clients };
    return denials.length === 0 ? load : { ...load, denials };
  }

  close(): void {
    for (const client of this.#clients.values()) client.close();
  }

  #getClient(endpoint: string): Client {
    let client = this.#clients.get(endpoint);
    if (client === undefined) {
      const { client: options, probeTimeoutMs } = this.#probeOptions;
      client = new Client({
        ...options,
        endpoints: [endpoint],
        connectTimeoutMs: probeTimeoutMs,
        failFast: true,
        reachTimeoutMs,
      });
      this.#clients.set(endpoint, client);
    }
    return client;
  }

  async #findGiven(): Promise<void> {
    const find = async (endpoint: string): Promise<void> => {
      const status = await this.#status(endpoint).catch(() => undefined);
      const id = status?.header?.memberId;
      if (id !== undefined && !this.#given.has(id)) this.#given.set(id, endpoint);
    };
    await Promise.all(this.#probeOptions.client.endpoints.slice(0, membersMax).map(find));
  }

  #status(endpoint: string): Promise<StatusResponse> {
    return this.#getClient(endpoint).call(Maintenance.status, {}, { timeoutMs: this.#probeOptions.probeTimeoutMs });
  }

  async #read(member: Member): Promise<MemberReading> {
    const given = this.#given.get(member.ID);
    const [advertised] = member.clientURLs;
    const endpoint = given ?? advertised;
    if (endpoint === undefined) return { member, atMs: this.#clock.mono(), away: 'not started yet' };
    const reading = await this.#readAt(member, endpoint);
    if (isReadingFromMember(member, reading)) return reading;
    // Behind a load balancer, each connection may lead to another member.
    const own = advertised === undefined || advertised === given ? undefined : await this.#readAt(member, advertised);
    if (own?.status === undefined || !isReadingFromMember(member, own)) return { ...reading, metrics: undefined };
    this.#given.set(member.ID, own.observation?.endpoint ?? endpoint);
    return own;
  }

  async #readAt(member: Member, endpoint: string): Promise<MemberReading> {
    const atMs = this.#clock.mono();
    const target = parseEndpoint(endpoint, this.#probeOptions.client.tls !== undefined);
    const http = probeHttp(target, '/metrics', this.#probeOptions);
    try {
      const status = await this.#status(endpoint);
      const usage = await this.#getClient(endpoint)
        .call(Usage.report, {}, { timeoutMs: this.#probeOptions.probeTimeoutMs })
        .catch(() => undefined);
      const { code, body } = await http;
      const metrics = code === 200 ? new ScrapedMetrics(body ?? '') : undefined;
      return {
        member,
        atMs,
        status,
        metrics,
        usage,
        observation: { endpoint, address: canonicalEndpointAddress(target), status, metrics },
      };
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      const { failure = { kind: 'failing', text: formatRpcError(error) } } = await http;
      return {
        member,
        atMs,
        away: failure.text,
        observation: { endpoint, address: canonicalEndpointAddress(target), failure },
      };
    }
  }

  async #countLeases(): Promise<void> {
    if (this.#clock.mono() < this.#leasesDue) return;
    const { probeTimeoutMs: timeoutMs } = this.#probeOptions;
    this.#leases = await this.#cluster.call(Lease.leaseLeases, {}, { timeoutMs }).then(
      (r) => r.leases.length,
      () => undefined,
    );
    this.#leasesDue = (this.#leases ?? Infinity) > leasesMax ? Infinity : this.#clock.mono() + leasesEveryMs;
  }
}

/** Whether a sample comes from this member, as far as can be determined. */
const isReadingFromMember = ({ ID }: Member, { status, metrics }: MemberReading): boolean =>
  (status?.header?.memberId ?? ID) === ID && (memberIdFromMetrics(metrics) ?? ID) === ID;

const requestTimes = 'etcd_server_request_duration_seconds';

function computeMemberLoad(
  { member, atMs, status, metrics, away }: MemberReading,
  before: MemberReading | undefined,
  newest: number,
): MemberLoad {
  const about = { id: member.ID.toString(16), name: member.name };
  if (status === undefined) return { ...about, role: 'away', away };
  const leads = status.leader === member.ID;
  const state = {
    ...about,
    role: leads ? 'leader' : status.isLearner ? 'learner' : 'follower',
    dbBytes: status.dbSize,
  } as const;
  const lag = Math.max(0, newest - status.raftAppliedIndex);
  const watchers = metrics?.sum('etcd_debugging_mvcc_watcher_total');
  const earlier = before?.metrics;
  // After a restart, the member's counters begin at zero.
  const isSame = metrics?.sum('process_start_time_seconds') === earlier?.sum('process_start_time_seconds');
  if (metrics === undefined || earlier === undefined || before === undefined || !isSame)
    return { ...state, lag, watchers };
  const seconds = Math.max(0.001, (atMs - before.atMs) / 1000);
  const rate = (name: string, labels = ''): number =>
    Math.max(0, (metrics.sum(name, labels) ?? 0) - (earlier.sum(name, labels) ?? 0)) / seconds;
  const calls = (method: string): number => rate('grpc_server_handled_total', `grpc_method="${method}"`);
  const ms = (name: string, labels?: RegExp): number | undefined => {
    const slowest = metrics.quantile(name, 0.99, { before: earlier, ...(labels === undefined ? {} : { labels }) });
    return slowest === undefined ? undefined : slowest * 1000;
  };
  const known = { get: calls('Range'), put: calls('Put'), delete: calls('DeleteRange'), txn: calls('Txn') };
  const lease = rate('grpc_server_msg_received_total', 'grpc_service="etcdserverpb.Lease"');
  const unaryLeases = rate('grpc_server_handled_total', 'grpc_service="etcdserverpb.Lease",grpc_type="unary"');
  const all = rate('grpc_server_handled_total', 'grpc_type="unary"');
  const other = Math.max(0, all - unaryLeases - known.get - known.put - known.delete - known.txn);
  return {
    ...state,
    requests: { ...known, lease, other },
    eventsPerSecond: rate('etcd_debugging_mvcc_events_total'),
    watchers,
    readMs: ms(requestTimes, /type="Range"/),
    writeMs: ms(requestTimes, /type="(?:Put|Txn|DeleteRange)"/),
    syncMs: ms('etcd_disk_wal_fsync_duration_seconds'),
    lag,
  };
}
