/**
 * Decides which calls may be retried. A read is retried after any Unavailable error. A write is retried only if it was
 * certainly not sent (`unsent`), or the server rejected it. If the outcome of a write is unknown, the caller gets the
 * error and decides whether to retry (guarantee G-KV-16).
 */
import type { MethodDef } from '../api/gen/methods.ts';
import { Auth, Cluster, Election, KV, Lease, Lock, Maintenance } from '../api/gen/methods.ts';
import { Code, RpcError } from '../api/status.ts';
import { isStaleToken, etcdErrorName } from './errors.ts';

/** Rounds over all endpoints before a read fails, as in etcd's client. */
export const retryRoundsMax = 100;
/** Pause between rounds over all endpoints, ± 10 %. */
export const retryBackoffMs = 25;

const writeMethodPaths = new Set<string>(
  [
    KV.put,
    KV.deleteRange,
    KV.compact,
    Lease.leaseGrant,
    Lease.leaseRevoke,
    Cluster.memberAdd,
    Cluster.memberRemove,
    Cluster.memberUpdate,
    Cluster.memberPromote,
    Maintenance.alarm,
    Maintenance.defragment,
    Maintenance.moveLeader,
    Maintenance.downgrade,
    ...Object.values(Auth).filter((m) => !/(Status|Get|List|Authenticate)$/.test(m.name)),
    ...Object.values(Lock),
    ...Object.values(Election).filter((m) => m.name !== 'Leader'),
  ].map((m) => m.path),
);

/** Whether the call may change something. A transaction may, unless it only reads. */
export function isWriteRequest(method: MethodDef, request: unknown): boolean {
  if (method.path === KV.txn.path) return !isReadOnlyTxn(request as TxnShape);
  return writeMethodPaths.has(method.path);
}

interface OpShape {
  readonly requestRange?: unknown;
  readonly requestTxn?: TxnShape | undefined;
}
interface TxnShape {
  readonly success?: readonly OpShape[] | undefined;
  readonly failure?: readonly OpShape[] | undefined;
}

function isReadOnlyTxn(txn: TxnShape): boolean {
  const readOnly = (op: OpShape): boolean =>
    op.requestRange !== undefined || (op.requestTxn !== undefined && isReadOnlyTxn(op.requestTxn));
  return (txn.success ?? []).every(readOnly) && (txn.failure ?? []).every(readOnly);
}

/**
 * Whether a failed call may be retried. With a single endpoint, a rejection by a learner is final, since there is no
 * other member to try.
 */
export function isCallRetryable(error: unknown, write: boolean, endpoints: number): boolean {
  if (!(error instanceof RpcError)) return false;
  if (endpoints > 1 && etcdErrorName(error.status) === 'notSupportedForLearner') return true;
  if (error.code !== Code.Unavailable) return false;
  return !write || error.unsent;
}

/** After these errors, a write that was sent may have been applied, or may still be applied later. */
const ambiguousWriteErrors: ReadonlySet<Code> = new Set([
  Code.Canceled,
  Code.DeadlineExceeded,
  Code.Unavailable,
  Code.Internal,
  Code.Unknown,
]);

/** Whether a failed write may have taken effect. */
export const mayWriteHaveApplied = (error: unknown): boolean =>
  error instanceof RpcError && !error.unsent && ambiguousWriteErrors.has(error.code);

/**
 * Whether a call failed because its token was invalid, or because users or roles changed meanwhile, and may be retried.
 * With password authentication it is retried after a new login, and with certificate authentication it is retried
 * unchanged. With a token supplied by the caller it is never retried.
 */
export function isAuthErrorRetryable(error: unknown, credentials: 'password' | 'token' | 'none'): boolean {
  if (!(error instanceof RpcError)) return false;
  const reason = etcdErrorName(error.status);
  if (credentials === 'none') return reason === 'authOldRevision';
  return credentials === 'password' && isStaleToken(reason);
}
