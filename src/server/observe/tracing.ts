/** Sets up the tracer and the span exporter for `--enable-distributed-tracing`. */
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import type { Random } from '../../base/random.ts';
import type { CallTracer } from '../../base/trace.ts';
import { connectHttp2 } from '../../wire/client/http2-channel.ts';
import type { TracingConfig } from '../config/config.ts';
import { OtlpSpanExporter } from './span-exporter.ts';
import { Tracer } from './tracer.ts';

/** How long to wait for a connection to the collector, ms; shorter than the timeout of a call. */
const connectTimeoutMs = 5000;
const messageBytesMax = 4 * 1024 * 1024;

export interface Tracing {
  readonly tracer: CallTracer;
  readonly spans: OtlpSpanExporter;
  /** Sends the remaining spans, within a limited time. */
  close(): Promise<void>;
}

export function startTracing(options: {
  readonly config: TracingConfig;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly serverVersion: string;
}): Tracing {
  const { config, clock, random, log, serverVersion } = options;
  const channel = connectHttp2(
    { text: config.address, address: toCollectorAddress(config.address), secure: false, unix: false },
    {
      tls: undefined,
      connectTimeoutMs,
      keepaliveMs: 0,
      keepaliveTimeoutMs: 0,
      sendBytesMax: messageBytesMax,
      receiveBytesMax: messageBytesMax,
    },
  );
  const spans = new OtlpSpanExporter({
    channel,
    clock,
    log,
    serviceName: config.serviceName,
    instanceId: config.instanceId,
    version: serverVersion,
  });
  const { samplesPerMillion } = config;
  const tracer = new Tracer({ clock, random, samplesPerMillion, finished: (span) => spans.add(span) });
  log.info('distributed tracing setup enabled', {
    address: config.address,
    'service-name': config.serviceName,
    'service-instance-id': config.instanceId,
    'sampling-rate': samplesPerMillion,
  });
  return { tracer, spans, close: () => spans.close() };
}

/** Removes the prefix of gRPC's default resolver, and adds the default port 4317 of gRPC collectors. */
function toCollectorAddress(target: string): string {
  const address = target.replace(/^dns:\/\/\//, '');
  return /:\d+$/.test(address) ? address : `${address}:4317`;
}
