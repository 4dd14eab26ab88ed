import { expect, it } from 'vitest';
import { Code, grpcCodeName, errors, RpcError, formatGrpcStatus } from '../../../src/api/status.ts';

it('gRPC codes and statuses are formatted as in Go', () => {
  expect([0, 5, 16, 17, -1].map(grpcCodeName)).toEqual(['OK', 'NotFound', 'Unauthenticated', 'Code(17)', 'Code(-1)']);
  expect(formatGrpcStatus(errors.memberNotFound)).toBe(
    'rpc error: code = NotFound desc = etcdserver: member not found',
  );
});

it('RpcError carries its status and cause, and unsent defaults to false', () => {
  const cause = new Error('why');
  const error = new RpcError(errors.noLeader, { cause });
  expect([error.name, error.message, error.code, error.cause]).toEqual([
    'RpcError',
    errors.noLeader.message,
    Code.Unavailable,
    cause,
  ]);
  expect(error.status).toEqual(errors.noLeader);
  expect([
    error.unsent,
    new RpcError(errors.noLeader).unsent,
    new RpcError(errors.noLeader, { unsent: true }).unsent,
  ]).toEqual([false, false, true]);
});
