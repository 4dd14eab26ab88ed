/**
 * The package `tsetcd`: a client for etcd and tsetcd.
 *
 *   import { connect } from 'tsetcd';
 *   const client = connect({ endpoints: ['127.0.0.1:2379'] });
 *   await client.put('greeting', 'hello');
 *   for await (const batch of client.watch('greeting')) …
 */
import { requireSupportedNode } from '../host/platform/runtime.ts';
import { Client } from './client.ts';
import { type OptionSchema, validateOptions, checkOptionNames, checkOptions } from './known-options.ts';
import { resolveChannelTls, clientOptionSchema, type ClientOptions, type ConnectOptions } from './options.ts';
import { type ClusterHealth, type HealthOptions, checkCluster } from './health/cluster-check.ts';
import { chooseTransport } from './transports.ts';
import { checkArgumentCount } from './checks/ignored-arguments.ts';

/** The default client port. */
const defaultPort = 2379;
const defaultReachTimeoutMs = 10_000;
/** Twice the shortest ping interval that an etcd server allows. */
const pingMs = 10_000;
const pingTimeoutMs = 10_000;
const healthOptionSchema = {
  timeoutMs: true,
  members: true,
  clusterId: true,
  includeJustStarted: true,
  lookup: true,
} as const satisfies OptionSchema<HealthOptions>;

/**
 * Adds the default port to `localhost` and `http://10.0.0.1`; endpoints with a port, and sockets,
 * stay unchanged.
 */
function withDefaultPort(endpoint: string): string {
  const [, before, host, behind] = /^\s*(https?:\/\/)?([^/:[\]]+|\[[^\]]+\])(\/.*)?\s*$/i.exec(endpoint) ?? [];
  return host === undefined ? endpoint : `${before ?? ''}${host}:${defaultPort}${behind ?? ''}`;
}

/**
 * Creates a client. It connects on first use. The default endpoint is `127.0.0.1:2379`.
 *
 *   connect()
 *   connect('10.0.0.1,10.0.0.2')
 *   connect({ endpoints: ['https://10.0.0.1:2379'], tls: { caFile: 'ca.crt' }, username: 'app', password: 'secret' })
 *
 * @throws TypeError for unknown options, or Node's own error if a certificate file cannot be read
 */
export function connect(options: ConnectOptions | string | readonly string[] = {}): Client {
  checkArgumentCount(arguments, 1, 'connect({ endpoints, tls, username, password })');
  return new Client(resolveClientOptions(options));
}

/**
 * Checks every member, and reports how many more can fail. It distinguishes a member that is down from one that only
 * rejects this client, or that its peers can reach but this machine cannot.
 *
 *   const { members, faultTolerance } = await clusterHealth('10.0.0.1');
 *
 * @throws EtcdError if no endpoint returns the member list
 */
export function clusterHealth(
  options: ConnectOptions | string | readonly string[] = {},
  more: HealthOptions = {},
): Promise<ClusterHealth> {
  more = checkOptions(more, arguments, 1, 'clusterHealth(endpoints, { timeoutMs })');
  checkOptionNames(more, healthOptionSchema, 'clusterHealth({ endpoints, tls }, { timeoutMs })');
  return checkCluster(resolveClientOptions(options), more);
}

function resolveClientOptions(given: ConnectOptions | string | readonly string[] | null): ClientOptions {
  requireSupportedNode();
  const options = normalizeConnectOptions(given);
  validateOptions(options, { ...clientOptionSchema, transport: true }, 'connect');
  const { transport: _transport, ...more } = options;
  const { endpoints: where = `127.0.0.1:${defaultPort}` } = options;
  const endpoints: unknown = typeof where === 'string' ? where.split(',') : (where ?? [`127.0.0.1:${defaultPort}`]);
  if (!Array.isArray(endpoints) || endpoints.some((e) => typeof e !== 'string'))
    throw new TypeError('endpoints must be a list of strings such as "127.0.0.1:2379"');
  const pathless = (endpoints as string[]).find((endpoint) => /^\s*unixs?:\/+\s*$/i.test(endpoint));
  if (pathless !== undefined) throw new TypeError(`bad endpoint "${pathless}"`);
  return {
    ...more,
    connect: chooseTransport(options),
    reachTimeoutMs: options.reachTimeoutMs ?? defaultReachTimeoutMs,
    keepaliveMs: options.keepaliveMs ?? pingMs,
    keepaliveTimeoutMs: options.keepaliveTimeoutMs ?? (options.keepaliveMs === undefined ? pingTimeoutMs : undefined),
    tls: resolveChannelTls(options.tls),
    endpoints: (endpoints as string[]).map(withDefaultPort),
  };
}

function normalizeConnectOptions(given: ConnectOptions | string | readonly string[] | null): ConnectOptions {
  if (typeof given === 'string' || Array.isArray(given)) return { endpoints: given as string | readonly string[] };
  if (given !== null && typeof given !== 'object')
    throw new TypeError(`connect takes endpoints or options, not a ${typeof given}`);
  return checkOptions((given as ConnectOptions | null) ?? {}, [given], 0, 'connect({ endpoints })');
}

export { Client } from './client.ts';
export { compare, op, Txn } from './txn.ts';
export type {
  Bytes,
  DeleteOptions,
  GetOptions,
  PageOptions,
  PutOptions,
  KeyRangeOptions,
  WatchClientOptions,
} from './arguments.ts';
export { Election, observe } from './concurrency/election.ts';
export { Mutex } from './concurrency/mutex.ts';
export { Semaphore } from './concurrency/semaphore.ts';
export { withLock, type LockOptions } from './concurrency/with-lock.ts';
export { Session, type SessionOptions, type WaitOptions } from './concurrency/session.ts';
export { stm, type StmView } from './concurrency/stm.ts';
export { EtcdError, LeaseExpiredError, WatchCanceledError } from './errors.ts';
export type { CallLayer } from './layers/layer.ts';
export { withLeasing } from './layers/leasing.ts';
export { Syncer, type SyncerOptions } from './mirror.ts';
export { withNamespace } from './layers/namespace.ts';
export { OrderViolationError, withOrdering } from './layers/ordering.ts';
export type { KeptLease } from './lease.ts';
export type { ClientOptions, ConnectOptions, BalancerPolicy, TlsOptions } from './options.ts';
export type { MemberUrlProblem } from '../base/text/member-url.ts';
export type { MemberState } from './health/cluster-health.ts';
export type { MemberHealth } from './health/presence.ts';
export type { ClusterHealth, HealthOptions } from './health/cluster-check.ts';
export { Barrier } from './recipes/barrier.ts';
export { BarrierFullError, DoubleBarrier } from './recipes/double-barrier.ts';
export { registerGrpcResolver, type GrpcModule } from './recipes/grpc-resolver.ts';
export { runAsLeader, type LeaderOptions } from './recipes/leader.ts';
export { Message } from './recipes/message.ts';
export { runPeriodically, type PeriodicOptions, type PeriodicRun } from './recipes/periodic.ts';
export { PriorityQueue } from './recipes/priority-queue.ts';
export { Queue } from './recipes/queue.ts';
export { TakenItem } from './recipes/queue-consumer.ts';
export { RWMutex } from './recipes/rw-mutex.ts';
export {
  discoverService,
  listService,
  registerService,
  watchService,
  type Registration,
  type RegistrationOptions,
  type Service,
  type ServiceEndpoint,
} from './recipes/services.ts';
export { Topic, type SubscribeOptions } from './recipes/topic.ts';
export { SupersededError } from './recipes/topic-position.ts';
export type { KeyChange } from './view/contents.ts';
export { InvalidValueError, type ParseValue, type StandardSchema } from './view/parse.ts';
export type { View, ViewChange, ViewOptions } from './view/view.ts';
export type { BackgroundRetry, CallTrace, ConnectionChange } from './diagnostics.ts';
export type { WatchBatch, Watcher } from './watcher.ts';
export type { CallOptions } from '../wire/channel.ts';
export { Code, errors, RpcError, type ErrorName, type Status } from '../api/status.ts';
/**
 * All methods of etcd's gRPC services, for `client.call`:
 * `await client.call(rpc.Maintenance.status, {})`. The fields are those of etcd's protos.
 */
export * as rpc from '../api/gen/methods.ts';
/** The event types: `PUT` for a write, `DELETE` for a deletion. */
export { Event_EventType as EventType } from '../api/gen/mvccpb.ts';
export type { Event, KeyValue } from './responses.ts';
export { prefixEnd, utf8Text } from '../base/bytes.ts';
