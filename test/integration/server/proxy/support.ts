/** An in-process proxy in front of in-process members, with clients for both. */
import { startMember, type EmbeddedMember } from '../../../../src/server/embed.ts';
import { Client } from '../../../../src/client/client.ts';
import type { ClientOptions } from '../../../../src/client/options.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { processMetricReaders } from '../../../../src/host/process-metrics.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { GrpcProxy, type GrpcProxyOptions } from '../../../../src/server/proxy/grpc-proxy.ts';
import { connectHttp2 } from '../../../../src/wire/client/http2-channel.ts';
import { defaultWireLimits } from '../../../../src/wire/server/limits.ts';
import { ClientListener } from '../../../../src/wire/server/listener.ts';
import { GrpcServer } from '../../../../src/wire/server/server-call.ts';

export interface ProxyUnderTest {
  readonly member: EmbeddedMember;
  readonly proxy: GrpcProxy;
  readonly endpoint: string;
  /** Creates a client of the proxy, which is closed with the proxy. */
  client(options?: Partial<ClientOptions>): Client;
  /** Returns the value of one of the proxy's metrics, or 0 if it is absent. */
  metric(name: string): number;
  /** Like `metric`, but reads the member's metrics. */
  memberMetric(name: string): number;
  close(): Promise<void>;
}

export async function startProxyFor(
  member: EmbeddedMember,
  options: Partial<GrpcProxyOptions> = {},
): Promise<ProxyUnderTest> {
  const clock = new RealClock();
  const proxy = await GrpcProxy.open({
    client: { endpoints: member.endpoints, connect: connectHttp2, failFast: true },
    clock,
    log: silentLog,
    processMetrics: processMetricReaders,
    hostname: 'host',
    namespace: '',
    leasingPrefix: '',
    serializableOrdering: false,
    autoSyncMs: 0,
    advertiseClientUrl: '',
    resolverPrefix: '',
    resolverTtlSeconds: 0,
    ...options,
  });
  const grpc = new GrpcServer({
    table: proxy.table,
    limits: defaultWireLimits,
    clock,
    observer: proxy.metrics.observer(),
  });
  const listener = new ClientListener({ grpc, http: (_request, response) => response.end() });
  await listener.listen({ host: '127.0.0.1' });
  const clients: Client[] = [];
  return {
    member,
    proxy,
    endpoint: listener.address,
    client(o = {}) {
      const client = new Client({ endpoints: [listener.address], connect: connectHttp2, ...o });
      clients.push(client);
      return client;
    },
    metric: (name) => metricValue(proxy.metrics.registry.text(), name),
    memberMetric: (name) => metricValue(member.metrics(), name),
    async close() {
      for (const client of clients) client.close();
      await listener.close(0);
      await proxy.close();
    },
  };
}

export function metricValue(text: string, name: string): number {
  const line = text.split('\n').find((l) => l.startsWith(`${name} `) || l.startsWith(`${name}{`));
  return line === undefined ? 0 : Number(line.slice(line.lastIndexOf(' ') + 1));
}

export { startMember };
