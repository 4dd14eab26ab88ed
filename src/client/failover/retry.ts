/**
 * Classifies errors for calls, streams and recipes: retry, log in again, or give up. A write is retried only if it was
 * certainly not sent (`unsent`), or the server rejected it. If the outcome of a write is unknown, the caller gets the
 * error and decides whether to retry (guarantee G-KV-16).
 */
import type { MethodDef } from '../../api/gen/methods.ts';
import { Auth, Cluster, Election, KV, Lease, Lock, Maintenance } from '../../api/gen/methods.ts';
import { Code, RpcError, damagedRowAfterWrite, errors, noConnectionStatus } from '../../api/status.ts';
import { isStaleToken, etcdErrorName } from '../errors.ts';
import { channelClosedStatus } from '../../wire/client/channel-options.ts';
import { shareBetweenCopies } from '../cross-copy-state.ts';

/** Rounds over all endpoints before a read fails, as in etcd's client. */
export const retryRoundsMax = 100;
/** Pause between rounds over all endpoints, ± 10 %. */
export const retryBackoffMs = 25;

/** Metadata that says that the client has other endpoints. A gRPC proxy without a member then refuses the call soon. */
export const failoverHeader = 'tsetcd-failover';

/** Whether a gRPC proxy refused a call because it has no member. The call had no effect. */
export const isProxyWithoutMember = ({ code, status }: RpcError): boolean =>
  code === noConnectionStatus.code && status.message === noConnectionStatus.message;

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

/** Whether the call needs a leader, and a `noLeader` error proves that it had no effect. */
export function needsLeader(method: MethodDef, request: unknown): boolean {
  if (method.path === KV.range.path) return !isSerializableRead({ requestRange: request });
  if (method.path !== KV.txn.path) return leaderMethodPaths.has(method.path);
  const { success = [], failure = [] } = request as TxnShape;
  return !success.every(isSerializableRead) || !failure.every(isSerializableRead);
}

const leaderMethodPaths = new Set<string>(
  [KV.put, KV.deleteRange, KV.compact, Lease.leaseGrant, Lease.leaseRevoke, Lease.leaseTimeToLive].map((m) => m.path),
);
const isSerializableRead = ({ requestRange }: OpShape): boolean =>
  (requestRange as { readonly serializable?: boolean } | undefined)?.serializable === true;

/**
 * What failed. Each kind is retried in all cases of the previous one, and in more:
 *
 * - `write`: if it was not sent, or a learner refused it;
 * - `read`: whenever the member is unavailable;
 * - `task`, a repeatable step of a recipe: also after a timeout, overload, or a failure of the password function;
 * - `stream`, which follows keys: also if it was closed or reset without a known reason, as proxies do.
 */
export type Operation = 'write' | 'read' | 'task' | 'stream';

/**
 * Errors thrown by a client's password function, and refusals of a password that it may soon replace. Callers receive
 * them unchanged, so they are marked here.
 */
export const passwordFailures = shareBetweenCopies('passwordFailures', () => new WeakSet<object>());

const streamResetCodes: ReadonlySet<Code> = new Set([Code.OK, Code.Canceled, Code.Internal, Code.Unknown]);

/** @param endpoints  the number of endpoints; with only one, a learner's refusal is final */
export function decideRecovery(error: unknown, operation: Operation, endpoints = 1): 'retry' | 'login' | 'fail' {
  const retryIf = (condition: boolean): 'retry' | 'fail' => (condition ? 'retry' : 'fail');
  const isBackground = operation === 'task' || operation === 'stream';
  if (passwordFailures.has(error as object)) return retryIf(isBackground);
  if (!(error instanceof RpcError) || error.message === channelClosedStatus.message) return 'fail';
  const name = etcdErrorName(error.status);
  if (isStaleToken(name)) return 'login';
  if (name === 'notSupportedForLearner') return retryIf(endpoints > 1);
  if (name === 'requestTooManyRequests' || name === 'tooManyRequestsUnknown') return retryIf(isBackground);
  const code = originalCode(error);
  if (code === Code.Unavailable) return retryIf(operation !== 'write' || error.unsent);
  if (code === Code.DeadlineExceeded) return retryIf(isBackground);
  return retryIf(operation === 'stream' && streamResetCodes.has(code));
}

/** The code that the member sent, before any proxy changed it. */
export function originalCode({ status }: RpcError): Code {
  const name = etcdErrorName(status);
  return name === 'unknown' ? status.code : errors[name].code;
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
  error instanceof RpcError &&
  !error.unsent &&
  (ambiguousWriteErrors.has(originalCode(error)) || error.status.message === damagedRowAfterWrite.message);
