// Tests that a member's tracing spans reach the collector, and are flushed at shutdown.
import { type AddressInfo, createServer } from 'node:net';
import { expect, it } from 'vitest';
import { TraceService } from '../../../../src/api/gen/otlp-collector.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { startTracing } from '../../../../src/server/observe/tracing.ts';
import { GrpcHandlerTable } from '../../../../src/wire/call.ts';
import { defaultWireLimits } from '../../../../src/wire/server/limits.ts';
import { ClientListener } from '../../../../src/wire/server/listener.ts';
import { GrpcServer } from '../../../../src/wire/server/server-call.ts';

it('startTracing exports a sampled call with the configured service name and instance ID', async () => {
  const got: unknown[] = [];
  const table = new GrpcHandlerTable();
  table.addUnary(TraceService.export, (call) => {
    for (const { resource, scopeSpans } of call.request.resourceSpans) {
      got.push(resource?.attributes.map((a) => a.value?.stringValue));
      for (const s of scopeSpans) got.push([s.scope?.name, s.scope?.version, ...s.spans.map((span) => span.name)]);
    }
    call.reply({ partialSuccess: undefined });
  });
  const clock = new RealClock();
  const grpc = new GrpcServer({ table, limits: defaultWireLimits, clock });
  const listener = new ClientListener({ grpc, http: (_request, response) => response.end(''), log: silentLog });
  const server = createServer((socket) => listener.accept(socket));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const config = { address, serviceName: 'etcd', instanceId: 'i1', samplesPerMillion: 1_000_000 };
  const { tracer, spans, close } = startTracing({
    config,
    clock,
    random: new SeededRandom(1),
    log: silentLog,
    serverVersion: '3.7.1',
  });
  const call = tracer.call('/etcdserverpb.KV/Put', new Map(), '127.0.0.1:2379', clock.mono());
  call?.child('put');
  call?.finish(0);
  expect(got).toEqual([]);
  await close();
  server.close();
  await listener.close(0);
  expect(got).toEqual([
    ['i1', 'etcd'],
    ['go.etcd.io/etcd', '', 'put'],
    ['tsetcd/wire', '3.7.1', 'etcdserverpb.KV/Put'],
  ]);
  expect([spans.sent, spans.lost]).toEqual([2, 0]);
});
