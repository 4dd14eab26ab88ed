/** Assembles the gRPC proxy, with the members behind it and one port for clients. */
import { Election, Lock, Maintenance, type MethodDef } from '../../api/gen/methods.ts';
import { Backup } from '../../api/gen/tsetcdpb.ts';
import type { Timer } from '../../base/clock.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { Client } from '../../client/client.ts';
import { FailoverConnection } from '../../client/connection.ts';
import type { CallLayer } from '../../client/layers/layer.ts';
import { LeasingLayer } from '../../client/layers/leasing.ts';
import { NamespaceTranslator, NamespaceLayer } from '../../client/layers/namespace.ts';
import type { ClientOptions } from '../../client/options.ts';
import { OrderingLayer } from '../../client/layers/ordering.ts';
import { GrpcHandlerTable } from '../../wire/call.ts';
import { ClusterProxy, type ClusterProxyOptions } from './cluster-proxy.ts';
import { forwardAndClearCache, registerAuthProxy, registerKvProxy } from './kv-proxy.ts';
import { registerLeaseProxy } from './lease-proxy.ts';
import { ProxyMetrics, type ProxyProcessMetrics } from './metrics.ts';
import { RangeCache } from './range-cache.ts';
import { ProxyUpstream } from './upstream.ts';
import { WatchProxy } from './watch-proxy.ts';
import { sleep } from '../../base/sleep.ts';

/** Delay between attempts of the linearizable read that `--experimental-serializable-ordering` needs at startup, ms. */
const orderingRetryMs = 1000;

export interface GrpcProxyOptions extends Omit<ClusterProxyOptions, 'upstream' | 'client'> {
  readonly client: ClientOptions;
  readonly processMetrics: ProxyProcessMetrics;
  readonly namespace: string;
  readonly leasingPrefix: string;
  readonly serializableOrdering: boolean;
  /** Interval at which endpoints are updated from the member list; 0: never. */
  readonly autoSyncMs: number;
}

export class GrpcProxy {
  readonly table = new GrpcHandlerTable();
  readonly metrics: ProxyMetrics;
  /** A client for the members that applies the proxy's namespace, leasing and ordering options. */
  readonly client: Client;
  readonly #cluster: ClusterProxy;
  readonly #connection: FailoverConnection;
  readonly #leasing: LeasingLayer | undefined;
  readonly #sync: Timer | undefined;

  private constructor(options: GrpcProxyOptions, connection: FailoverConnection, ordering: OrderingLayer | undefined) {
    const { clock, log } = options;
    this.#connection = connection;
    this.metrics = new ProxyMetrics(options.processMetrics);
    let layer: CallLayer = ordering ?? connection;
    if (options.namespace !== '')
      layer = new NamespaceLayer(layer, new NamespaceTranslator(utf8Bytes(options.namespace)));
    if (options.leasingPrefix !== '') layer = this.#leasing = new LeasingLayer(layer, options.leasingPrefix);
    const upstream = new ProxyUpstream(layer, clock, layer === connection);
    this.client = new Client(layer);
    const cache = new RangeCache(this.metrics.cacheKeys, clock);
    this.#cluster = new ClusterProxy({ ...options, upstream, client: this.client });
    registerKvProxy(this.table, upstream, cache, this.metrics);
    registerAuthProxy(this.table, upstream, cache);
    new WatchProxy({ upstream, cache, metrics: this.metrics, log }).register(this.table);
    registerLeaseProxy(this.table, upstream, cache);
    this.#cluster.register(this.table);
    for (const method of [...Object.values(Maintenance), ...Object.values(Lock), ...Object.values(Election)]) {
      if (method.responseStream) upstream.forwardStream(this.table, method as MethodDef);
      // Locks and elections write keys too, so their calls must clear the cache.
      else if (!method.path.startsWith('/etcdserverpb.') && method !== Election.leader)
        forwardAndClearCache(this.table, method as MethodDef, upstream, cache);
      else upstream.pass(this.table, method as MethodDef);
    }
    upstream.forwardStream(this.table, Backup.changes);
    if (options.autoSyncMs > 0) {
      const direct = new Client(connection);
      this.#sync = clock.every(options.autoSyncMs, () => {
        const before = connection.endpoints.join();
        direct.sync().then(
          () => {
            const { endpoints } = connection;
            if (endpoints.join() !== before) log.info('set etcd endpoints by autoSync', { endpoints });
          },
          (error: unknown) => log.info('Auto sync endpoints failed.', { error }),
        );
      });
    }
  }

  /**
   * Starts the proxy. With `serializableOrdering`, first waits for a linearizable read; no later read may return an
   * older revision than that one.
   */
  static async open(options: GrpcProxyOptions): Promise<GrpcProxy> {
    const connection = new FailoverConnection(options.client);
    let ordering: OrderingLayer | undefined;
    if (options.serializableOrdering) {
      ordering = new OrderingLayer(connection);
      const { log, clock } = options;
      log.info('waiting for linearized read from cluster to recover ordering');
      for (;;) {
        try {
          await new Client(ordering).get('_', { keysOnly: true });
          break;
        } catch (error) {
          log.warn('ordering recovery failed, retrying in 1s', { error });
          await sleep(clock, orderingRetryMs);
        }
      }
    }
    return new GrpcProxy(options, connection, ordering);
  }

  async close(): Promise<void> {
    this.#sync?.cancel();
    await this.#cluster.close();
    await this.#leasing?.release();
    this.client.close();
    this.#connection.close();
  }
}
