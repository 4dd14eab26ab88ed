/** Assembles the gRPC proxy, with the members behind it and one port for clients. README.md explains the layers. */
import { Election, Lock, Maintenance, type MethodDef } from '../../api/gen/methods.ts';
import { Backup } from '../../api/gen/tsetcdpb.ts';
import { wholeStoreRefusal } from '../../api/status.ts';
import type { Timer } from '../../base/clock.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { Client } from '../../client/client.ts';
import { FailoverConnection } from '../../client/connection.ts';
import type { CallLayer } from '../../client/layers/layer.ts';
import { NamespaceTranslator, NamespaceLayer } from '../../client/layers/namespace.ts';
import type { ChannelFactory, ClientOptions } from '../../client/options.ts';
import { OrderingLayer } from '../../client/layers/ordering.ts';
import { waitAtMost } from '../../client/timers.ts';
import { GrpcHandlerTable } from '../../wire/call.ts';
import { ClusterProxy, type ClusterProxyOptions } from './cluster-proxy.ts';
import { createCredentialsWarning, isAuthRefusal } from './credentials.ts';
import { forwardAndClearCache, registerAuthProxy, registerKvProxy } from './kv-proxy.ts';
import { registerLeaseProxy } from './lease-proxy.ts';
import { MemberMonitor } from './member-monitor.ts';
import { MemberWaitLayer } from './member-wait-layer.ts';
import { ProxyMetrics, type ProxyProcessMetrics } from './metrics.ts';
import { ProxyLeasingLayer } from './proxy-leasing.ts';
import { RangeCache } from './range-cache.ts';
import { RevisionLayer } from './revision-layer.ts';
import { SlicedWatchLayer } from './sliced-watch-layer.ts';
import { ProxyUpstream } from './upstream.ts';
import { WatchProxy } from './watch-proxy.ts';
import { sleep } from '../../base/sleep.ts';

/** Delay between attempts of the linearizable read that `--experimental-serializable-ordering` needs at startup, ms. */
const orderingRetryMs = 1000;
/** How long the proxy tries to revoke its own leases, ms. If no member responds, they expire. */
const revokeTimeoutMs = 3000;

/** The methods that return the whole store, which no namespace can confine. */
const wholeStoreMethods: ReadonlySet<object> = new Set([Maintenance.snapshot, Backup.changes]);

export interface GrpcProxyOptions extends Omit<ClusterProxyOptions, 'upstream' | 'client'> {
  readonly client: ClientOptions & { readonly connect: ChannelFactory };
  readonly processMetrics: ProxyProcessMetrics;
  readonly namespace: string;
  readonly leasingPrefix: string;
  readonly serializableOrdering: boolean;
  /** Interval at which endpoints are updated from the member list; 0: never. */
  readonly autoSyncMs: number;
  /** The outage after which streams end that would otherwise wait forever, ms; by default none. */
  readonly streamOutageLimitMs?: number | undefined;
}

/** The proxy's connection to the members, below its namespace and leasing. */
interface MemberAccess {
  readonly metrics: ProxyMetrics;
  readonly cache: RangeCache;
  readonly members: MemberMonitor;
  readonly revisions: RevisionLayer;
  readonly ordering: OrderingLayer | undefined;
}

export class GrpcProxy {
  readonly table = new GrpcHandlerTable();
  readonly metrics: ProxyMetrics;
  /** A client for the members that applies the proxy's namespace, leasing and ordering options. */
  readonly client: Client;
  /** Like `client`, but without leasing, so that each response comes from a member. */
  readonly memberClient: Client;
  /** Returns how long a new client connection should wait, ms. */
  readonly acceptDelayMs: () => number;
  readonly #cluster: ClusterProxy;
  readonly #members: MemberMonitor;
  readonly #leasing: ProxyLeasingLayer | undefined;
  readonly #sync: Timer | undefined;

  private constructor(options: GrpcProxyOptions, { metrics, cache, members, revisions, ordering }: MemberAccess) {
    const { clock, log, leasingPrefix } = options;
    this.#members = members;
    this.metrics = metrics;
    revisions.onRestore = (revision) => {
      log.warn('the revision went back, as after a restore; cleared the cache', { event: 'proxySawRestore', revision });
      ordering?.reset(revision);
      void this.#leasing?.dropKeys(revokeTimeoutMs);
    };
    let layer: CallLayer = ordering ?? revisions;
    const namespace = options.namespace === '' ? undefined : new NamespaceTranslator(utf8Bytes(options.namespace));
    if (namespace !== undefined) layer = new NamespaceLayer(layer, namespace);
    this.memberClient = new Client(layer);
    if (leasingPrefix !== '')
      layer = this.#leasing = new ProxyLeasingLayer(layer, { prefix: leasingPrefix, cache, clock, log });
    // Without an optional layer, nothing reads or changes a response, so it need not be decoded.
    const isRaw = layer === revisions;
    const sliced = new SlicedWatchLayer(layer, clock, namespace);
    const upstream = new ProxyUpstream(sliced, clock, isRaw, members, options.streamOutageLimitMs);
    this.acceptDelayMs = () => upstream.acceptsFromMs - clock.mono();
    this.client = new Client(layer);
    this.#cluster = new ClusterProxy({ ...options, upstream, client: this.client });
    registerKvProxy(this.table, upstream, cache, this.metrics);
    registerAuthProxy(this.table, upstream, cache);
    new WatchProxy({ upstream, cache, metrics: this.metrics, log }).register(this.table);
    registerLeaseProxy(this.table, upstream, cache);
    this.#cluster.register(this.table);
    const forwarded = [...Object.values(Maintenance), ...Object.values(Lock), ...Object.values(Election)];
    for (const method of [...forwarded, Backup.changes]) {
      if (namespace !== undefined && wholeStoreMethods.has(method))
        this.table.addStream(method as MethodDef, (call) => call.fail(wholeStoreRefusal));
      else if (method.responseStream) upstream.forwardStream(this.table, method as MethodDef);
      // Locks and elections write keys too, so their calls must clear the cache.
      else if (!method.path.startsWith('/etcdserverpb.') && method !== Election.leader)
        forwardAndClearCache(this.table, method as MethodDef, upstream, cache);
      else upstream.pass(this.table, method as MethodDef);
    }
    if (options.autoSyncMs > 0) this.#sync = startAutoSync(this.memberClient, options);
  }

  /**
   * Starts the proxy. With `serializableOrdering`, first waits for a linearizable read; no later read may return an
   * older revision than that one.
   */
  static async open(options: GrpcProxyOptions): Promise<GrpcProxy> {
    const { clock, log } = options;
    const metrics = new ProxyMetrics(options.processMetrics);
    const cache = new RangeCache(metrics.cacheKeys, clock);
    // Revisions do not reveal every restore, but each one breaks the connections.
    const onReconnect = (): void => cache.reset();
    const members = new MemberMonitor({ clock, log, endpoints: () => connection.endpoints, onReconnect });
    const connection: CallLayer = new FailoverConnection({
      ...options.client,
      connect: members.track(options.client.connect),
    });
    const revisions = new RevisionLayer(new MemberWaitLayer(connection, members, clock), cache, clock);
    const ordering = options.serializableOrdering ? new OrderingLayer(revisions) : undefined;
    if (ordering !== undefined) await recoverOrdering(new Client(ordering), options);
    return new GrpcProxy(options, { metrics, cache, members, revisions, ordering });
  }

  async close(): Promise<void> {
    this.#sync?.cancel();
    await waitAtMost(revokeTimeoutMs, Promise.all([this.#cluster.close(), this.#leasing?.release()]));
    this.#members.close();
    this.client.close();
  }
}

async function recoverOrdering(client: Client, { log, clock }: GrpcProxyOptions): Promise<void> {
  log.info('waiting for linearized read from cluster to recover ordering');
  for (;;) {
    try {
      await client.get('_', { keysOnly: true });
      return;
    } catch (error) {
      if (isAuthRefusal(error))
        return log.warn(
          'authentication is enabled and the proxy has no credentials, so ordering begins with the first read of a client',
          { event: 'proxyNeedsCredentials', flag: '--experimental-serializable-ordering' },
        );
      log.warn('ordering recovery failed, retrying in 1s', { error });
      await sleep(clock, orderingRetryMs);
    }
  }
}

function startAutoSync(client: Client, { log, clock, autoSyncMs }: GrpcProxyOptions): Timer {
  const warnOfCredentials = createCredentialsWarning(log, '--endpoints-auto-sync-interval');
  return clock.every(autoSyncMs, () => {
    const before = client.endpoints.join();
    client.sync().then(
      () => {
        const { endpoints } = client;
        if (endpoints.join() !== before) log.info('set etcd endpoints by autoSync', { endpoints });
      },
      (error: unknown) =>
        isAuthRefusal(error) ? warnOfCredentials() : log.info('Auto sync endpoints failed.', { error }),
    );
  });
}
