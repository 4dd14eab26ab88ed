/** `--experimental-enable-grpc-logging`: logs the beginning and the end of each call. */
import { Code, grpcCodeName } from '../../api/status.ts';
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import type { GrpcCallObserver } from '../../wire/server/observer.ts';
import { grpcMethodType } from './metrics.ts';

/** Codes that an operator should examine; other refusals are caused by clients. */
const errorLevelCodes: ReadonlySet<Code> = new Set([Code.Unknown, Code.Unimplemented, Code.Internal, Code.DataLoss]);
const warnLevelCodes: ReadonlySet<Code> = new Set([
  Code.DeadlineExceeded,
  Code.PermissionDenied,
  Code.ResourceExhausted,
  Code.FailedPrecondition,
  Code.Aborted,
  Code.OutOfRange,
  Code.Unavailable,
]);

export function createGrpcCallLogger(inner: GrpcCallObserver, log: Log, clock: Clock): GrpcCallObserver {
  return {
    method(method) {
      const observer = inner.method(method);
      const cut = method.path.lastIndexOf('/');
      const fields = {
        protocol: 'grpc',
        'grpc.component': 'server',
        'grpc.service': method.path.slice(1, cut),
        'grpc.method': method.path.slice(cut + 1),
        'grpc.method_type': grpcMethodType(method),
      };
      return {
        started() {
          observer.started();
          log.info('started call', fields);
        },
        handled(call, code, durationMs) {
          observer.handled(call, code, durationMs);
          const level = errorLevelCodes.has(code) ? 'error' : warnLevelCodes.has(code) ? 'warn' : 'info';
          log[level]('finished call', {
            ...fields,
            'peer.address': call.peer.address,
            'grpc.start_time': new Date(clock.wall() - durationMs).toISOString(),
            'grpc.code': grpcCodeName(code),
            'grpc.time_ms': durationMs,
          });
        },
        received: (bytes) => observer.received(bytes),
        sent: (bytes) => observer.sent(bytes),
      };
    },
  };
}
