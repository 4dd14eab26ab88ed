// Tests that the proxy counts calls under the same metric names as members do.
import { expect, it } from 'vitest';
import { KV, Watch } from '../../../../src/api/gen/methods.ts';
import { Code } from '../../../../src/api/status.ts';
import { ProxyMetrics, grpcMethodType } from '../../../../src/server/proxy/metrics.ts';
import type { CompletedCallInfo } from '../../../../src/wire/server/observer.ts';

it('ProxyMetrics counts a call by method, type and status code', () => {
  const one = (value: number) => (): number => value;
  const metrics = new ProxyMetrics({
    cpuSeconds: one(1),
    residentBytes: one(2),
    virtualBytes: one(3),
    openFds: one(4),
    maxFds: one(5),
    startSeconds: one(6),
  });
  const observer = metrics.observer();
  const range = observer.method(KV.range as never);
  range.started();
  range.received(100);
  range.sent(100);
  range.sent(100);
  range.handled({} as CompletedCallInfo, Code.NotFound, 1);
  observer.method(Watch.watch as never).started();
  const lines = metrics.registry
    .text()
    .split('\n')
    .filter((l) => /^(grpc|process)_/.test(l) && !/ 0$/.test(l));
  const labels = 'grpc_method="Range",grpc_service="etcdserverpb.KV",grpc_type="unary"';
  expect(lines.sort()).toEqual(
    [
      `grpc_server_started_total{${labels}} 1`,
      `grpc_server_started_total{grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"} 1`,
      `grpc_server_msg_received_total{${labels}} 1`,
      `grpc_server_msg_sent_total{${labels}} 2`,
      `grpc_server_handled_total{grpc_code="NotFound",${labels}} 1`,
      'process_cpu_seconds_total 1',
      'process_resident_memory_bytes 2',
      'process_virtual_memory_bytes 3',
      'process_open_fds 4',
      'process_max_fds 5',
      'process_start_time_seconds 6',
    ].sort(),
  );
});

it.each([
  [false, false, 'unary'],
  [false, true, 'server_stream'],
  [true, false, 'client_stream'],
  [true, true, 'bidi_stream'],
])(
  'grpcMethodType maps request streaming %s and response streaming %s to %s',
  (requestStream, responseStream, type) => {
    expect(grpcMethodType({ requestStream, responseStream })).toBe(type);
  },
);
