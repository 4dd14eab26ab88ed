/**
 * The proxy's metrics: its own under etcd's names, those of its calls, and those of the process.
 */
import { MetricsRegistry, type Counter, type Gauge } from '../../base/metrics.ts';
import { Code } from '../../api/status.ts';
import type { GrpcCallObserver } from '../../wire/server/observer.ts';

/** Process metrics, read on each scrape. */
export interface ProxyProcessMetrics {
  cpuSeconds(): number;
  residentBytes(): number;
  virtualBytes(): number;
  openFds(): number;
  maxFds(): number;
  startSeconds(): number;
}

export class ProxyMetrics {
  readonly registry = new MetricsRegistry();
  /** Number of watchers that share a watch on the members. */
  readonly watchersCoalescing: Gauge;
  readonly eventsCoalescing: Counter;
  readonly cacheKeys: Gauge;
  readonly cacheHits: Gauge;
  readonly cacheMisses: Gauge;

  constructor(process: ProxyProcessMetrics) {
    const r = this.registry;
    this.watchersCoalescing = r.gauge(
      'etcd_grpc_proxy_watchers_coalescing_total',
      'Total number of current watchers coalescing',
    );
    this.eventsCoalescing = r.counter('etcd_grpc_proxy_events_coalescing_total', 'Total number of events coalescing');
    this.cacheKeys = r.gauge('etcd_grpc_proxy_cache_keys_total', 'Total number of keys/ranges cached');
    this.cacheHits = r.gauge('etcd_grpc_proxy_cache_hits_total', 'Total number of cache hits');
    this.cacheMisses = r.gauge('etcd_grpc_proxy_cache_misses_total', 'Total number of cache misses');
    r.read('process_cpu_seconds_total', 'counter', 'Processor time of this process, in seconds.', () =>
      process.cpuSeconds(),
    );
    r.read('process_resident_memory_bytes', 'gauge', 'Resident memory in bytes.', () => process.residentBytes());
    r.read('process_virtual_memory_bytes', 'gauge', 'Virtual memory in bytes.', () => process.virtualBytes());
    r.read('process_open_fds', 'gauge', 'Open file descriptors.', () => process.openFds());
    r.read('process_max_fds', 'gauge', 'File descriptors that may be open.', () => process.maxFds());
    r.read('process_start_time_seconds', 'gauge', 'Start of the process, in seconds since the epoch.', () =>
      process.startSeconds(),
    );
  }

  /** Returns an observer that counts calls as a member does. */
  observer(): GrpcCallObserver {
    const labels = ['grpc_method', 'grpc_service', 'grpc_type'];
    const r = this.registry;
    const started = r.counters('grpc_server_started_total', 'RPCs started.', labels);
    const handled = r.counters('grpc_server_handled_total', 'RPCs completed, by code.', ['grpc_code', ...labels]);
    const received = r.counters('grpc_server_msg_received_total', 'Messages received.', labels);
    const sent = r.counters('grpc_server_msg_sent_total', 'Messages sent.', labels);
    const codes = Object.keys(Code);
    return {
      method: (method) => {
        const cut = method.path.lastIndexOf('/');
        const which = [method.path.slice(cut + 1), method.path.slice(1, cut), grpcMethodType(method)];
        const [began, ended] = [started.with(...which), codes.map((code) => handled.with(code, ...which))];
        const [came, went] = [received.with(...which), sent.with(...which)];
        return {
          started: () => began.inc(),
          handled: (_call, code) => ended[code]?.inc(),
          received: () => came.inc(),
          sent: () => went.inc(),
        };
      },
    };
  }
}

/** gRPC's name for the kind of a method. */
export function grpcMethodType(method: { readonly requestStream: boolean; readonly responseStream: boolean }): string {
  if (method.requestStream) return method.responseStream ? 'bidi_stream' : 'client_stream';
  return method.responseStream ? 'server_stream' : 'unary';
}
