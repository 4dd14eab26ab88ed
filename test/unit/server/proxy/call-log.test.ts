// Tests the proxy's log lines for the start and end of a call, and their log levels.
import { expect, it } from 'vitest';
import { KV, Watch } from '../../../../src/api/gen/methods.ts';
import { Code } from '../../../../src/api/status.ts';
import { createGrpcCallLogger } from '../../../../src/server/proxy/call-log.ts';
import type { CompletedCallInfo } from '../../../../src/wire/server/observer.ts';
import { recordingLog } from '../bootstrap/harness.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

it('createGrpcCallLogger logs the start and end of a call and notifies the wrapped observer', () => {
  const { log, lines } = recordingLog();
  const counted: unknown[] = [];
  const inner = {
    started: () => void counted.push('started'),
    handled: (_call: CompletedCallInfo, code: Code, ms: number) => void counted.push([code, ms]),
    received: (bytes: number) => void counted.push(`received ${bytes}`),
    sent: (bytes: number) => void counted.push(`sent ${bytes}`),
  };
  const clock = new FakeClock({ startMs: 1000 });
  const observer = createGrpcCallLogger({ method: () => inner }, log, clock);
  const call = { peer: { address: '10.0.0.1:5' } } as CompletedCallInfo;
  const range = observer.method(KV.range as never);
  range.started();
  range.received(3);
  range.sent(4);
  range.handled(call, Code.OK, 250);
  expect(counted).toEqual(['started', 'received 3', 'sent 4', [Code.OK, 250]]);
  const fields = { 'grpc.service': 'etcdserverpb.KV', 'grpc.method': 'Range', 'grpc.method_type': 'unary' };
  const start = new Date(clock.wall() - 250).toISOString();
  expect(lines).toMatchObject([
    { message: 'started call', fields },
    {
      message: 'finished call',
      fields: {
        ...fields,
        'peer.address': '10.0.0.1:5',
        'grpc.code': 'OK',
        'grpc.time_ms': 250,
        'grpc.start_time': start,
      },
    },
  ]);
  observer.method(Watch.watch as never).started();
  expect(lines.at(-1)?.fields['grpc.method_type']).toBe('bidi_stream');
});

it.each([
  ['info', [Code.OK, Code.Canceled, Code.InvalidArgument, Code.NotFound, Code.AlreadyExists, Code.Unauthenticated]],
  [
    'warn',
    [
      Code.DeadlineExceeded,
      Code.PermissionDenied,
      Code.ResourceExhausted,
      Code.FailedPrecondition,
      Code.Aborted,
      Code.OutOfRange,
      Code.Unavailable,
    ],
  ],
  ['error', [Code.Unknown, Code.Unimplemented, Code.Internal, Code.DataLoss]],
] as const)('createGrpcCallLogger logs at level %s for the status codes %j', (level, codes) => {
  const { log, lines } = recordingLog();
  const inner = { started() {}, handled() {}, received() {}, sent() {} };
  const observer = createGrpcCallLogger({ method: () => inner }, log, new FakeClock({ startMs: 1000 })).method(
    KV.range as never,
  );
  for (const code of codes) observer.handled({ peer: { address: '' } } as CompletedCallInfo, code, 0);
  expect(lines.map((l) => l.level)).toEqual(codes.map(() => level));
});
