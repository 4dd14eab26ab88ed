/**
 * Checks the permissions that a request needs, including nested transactions. The same code runs before proposing and
 * at apply time. At apply time it must decide exactly as etcd does, since tsetcd and etcd members apply the same log.
 */
import type { MessageInit } from '../../api/proto-io.ts';
import type {
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from '../../api/gen/etcdserverpb.ts';
import type { Status } from '../../api/status.ts';
import { emptyBytes } from '../../base/bytes.ts';
import type { AuthInfo, RaftRequest } from '../../api/proposal.ts';

/** The parts of the auth store that the check uses. */
export interface PermissionChecker {
  checkRange(info: AuthInfo | undefined, key: Uint8Array, rangeEnd: Uint8Array, write: boolean): Status | undefined;
  checkAdmin(info: AuthInfo | undefined): Status | undefined;
  checkLease(info: AuthInfo | undefined, lease: bigint, write: boolean): Status | undefined;
  hasRole(username: string, role: string): boolean;
}

/** The error that rejects this request while auth is enabled; undefined if the request is allowed. */
export function checkRequestPermissions(
  judge: PermissionChecker,
  info: AuthInfo | undefined,
  r: RaftRequest,
): Status | undefined {
  if (r.put !== undefined) return checkPut(judge, info, r.put);
  if (r.txn !== undefined) return checkTxn(judge, info, r.txn);
  if (r.range !== undefined) return checkRange(judge, info, r.range);
  if (r.deleteRange !== undefined) return checkDelete(judge, info, r.deleteRange);
  if (r.leaseRevoke !== undefined) return judge.checkLease(info, r.leaseRevoke.ID ?? 0n, true);
  if (needsAdmin(r)) return judge.checkAdmin(info);
  if (r.authUserGet !== undefined) {
    const denied = judge.checkAdmin(info);
    return denied !== undefined && (info?.username ?? '') === (r.authUserGet.name ?? '') ? undefined : denied;
  }
  if (r.authRoleGet !== undefined) {
    const denied = judge.checkAdmin(info);
    return denied !== undefined && judge.hasRole(info?.username ?? '', r.authRoleGet.role ?? '') ? undefined : denied;
  }
  return undefined;
}

function needsAdmin(r: RaftRequest): boolean {
  return (
    r.authEnable !== undefined ||
    r.authDisable !== undefined ||
    r.authUserAdd !== undefined ||
    r.authUserDelete !== undefined ||
    r.authUserChangePassword !== undefined ||
    r.authUserGrantRole !== undefined ||
    r.authUserRevokeRole !== undefined ||
    r.authUserList !== undefined ||
    r.authRoleAdd !== undefined ||
    r.authRoleDelete !== undefined ||
    r.authRoleGrantPermission !== undefined ||
    r.authRoleRevokePermission !== undefined ||
    r.authRoleList !== undefined
  );
}

function checkRange(
  judge: PermissionChecker,
  info: AuthInfo | undefined,
  r: MessageInit<RangeRequest>,
): Status | undefined {
  return judge.checkRange(info, r.key ?? emptyBytes, r.rangeEnd ?? emptyBytes, false);
}

/**
 * Checks the permissions for a put. To attach a key to a lease, the user must be allowed to write all keys of that
 * lease, since revoking the lease deletes them all.
 */
function checkPut(
  judge: PermissionChecker,
  info: AuthInfo | undefined,
  r: MessageInit<PutRequest>,
): Status | undefined {
  const key = r.key ?? emptyBytes;
  return (
    judge.checkRange(info, key, emptyBytes, true) ??
    judge.checkLease(info, r.lease ?? 0n, true) ??
    (r.prevKv === true ? judge.checkRange(info, key, emptyBytes, false) : undefined)
  );
}

function checkDelete(
  judge: PermissionChecker,
  info: AuthInfo | undefined,
  r: MessageInit<DeleteRangeRequest>,
): Status | undefined {
  const key = r.key ?? emptyBytes;
  const end = r.rangeEnd ?? emptyBytes;
  return (
    judge.checkRange(info, key, end, true) ?? (r.prevKv === true ? judge.checkRange(info, key, end, false) : undefined)
  );
}

/** Checks the permissions for a transaction. The user needs those of both branches, whichever one runs. */
function checkTxn(
  judge: PermissionChecker,
  info: AuthInfo | undefined,
  r: MessageInit<TxnRequest>,
): Status | undefined {
  for (const c of r.compare ?? []) {
    const denied = judge.checkRange(info, c.key ?? emptyBytes, c.rangeEnd ?? emptyBytes, false);
    if (denied !== undefined) return denied;
  }
  return checkOps(judge, info, r.success ?? []) ?? checkOps(judge, info, r.failure ?? []);
}

function checkOps(
  judge: PermissionChecker,
  info: AuthInfo | undefined,
  ops: readonly MessageInit<RequestOp>[],
): Status | undefined {
  for (const op of ops) {
    let denied: Status | undefined;
    if (op.requestRange !== undefined) denied = checkRange(judge, info, op.requestRange);
    else if (op.requestPut !== undefined) denied = checkPut(judge, info, op.requestPut);
    else if (op.requestDeleteRange !== undefined) denied = checkDelete(judge, info, op.requestDeleteRange);
    else if (op.requestTxn !== undefined) denied = checkTxn(judge, info, op.requestTxn);
    if (denied !== undefined) return denied;
  }
  return undefined;
}
