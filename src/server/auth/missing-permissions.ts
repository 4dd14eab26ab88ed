/** Finds the keys for which a denied call lacks a permission, by checking it again with the same rules. */
import type { PutRequest } from '../../api/gen/etcdserverpb.ts';
import { KV, type MethodDef } from '../../api/gen/methods.ts';
import type { AuthInfo } from '../../api/proposal.ts';
import type { Status } from '../../api/status.ts';
import { bytesToLatin1, emptyBytes, prefixEnd } from '../../base/bytes.ts';
import type { AuthStore } from './auth-store.ts';
import { checkRequestPermissions, type PermissionChecker } from './request-check.ts';
import { authorizeRpc, type RpcPermissionChecker } from './rpc-auth-rules.ts';

/** The check of a transaction stops after this many, so that one call cannot displace all other denials. */
const missingMax = 8;

export interface MissingPermission {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly write: boolean;
}

/** @returns views into the request; none if the call needs the root role */
export function findMissingPermissions(
  { auth, lessor }: { readonly auth: AuthStore; readonly lessor: { has(id: bigint): boolean } },
  method: MethodDef,
  info: AuthInfo,
  request: unknown,
): MissingPermission[] {
  const missing: MissingPermission[] = [];
  const leases = new Set<bigint>();
  const checkRange = (_: unknown, key: Uint8Array, rangeEnd: Uint8Array, write: boolean): Status | undefined => {
    const denied = auth.checkRange(info, key, rangeEnd, write);
    if (denied !== undefined) missing.push({ key, rangeEnd, write });
    return missing.length < missingMax ? undefined : denied;
  };
  const recorder: RpcPermissionChecker & PermissionChecker = {
    enabled: true,
    check: (_, checked) => checkRequestPermissions(recorder, info, checked),
    checkRange,
    checkLease: (_, lease, write) => {
      leases.add(lease);
      const key = auth.findForbiddenLeaseKey(info, lease, write);
      return key === undefined ? undefined : checkRange(info, key, emptyBytes, write);
    },
    checkAdmin: () => undefined,
    checkUser: () => undefined,
    hasRole: () => false,
  };
  authorizeRpc({ auth: recorder }, method, info, request);
  // Every lock's key is put with a lease.
  if (method.path === KV.put.path && (request as PutRequest).lease === 0n) return missing;
  return missing.map((one) => widenToQueue(one, (id) => leases.has(id) || lessor.has(id)));
}

/** The end of a lock's key: its lease, after a semaphore's permit; or the timestamp of a reader, writer or waiter. */
const queueKeyEnd = /\/(?:(?:permit-[\da-f]+\/)?([1-9a-f][\da-f]{0,15})|(?:read|write|waiters)\/\d{19})$/;
const queueKeyEndBytesMax = 64;

/** The key of a lock or an election, such as `NAME/LEASE`, differs each time. Its user needs all of `NAME/`. */
export function widenToQueue(missing: MissingPermission, isLease: (id: bigint) => boolean): MissingPermission {
  const start = Math.max(0, missing.key.length - queueKeyEndBytesMax);
  const end = queueKeyEnd.exec(bytesToLatin1(missing.key.subarray(start)));
  if (end === null || missing.rangeEnd.length > 0 || (end[1] !== undefined && !isLease(BigInt(`0x${end[1]}`))))
    return missing;
  const queue = missing.key.subarray(0, start + end.index + 1);
  return { ...missing, key: queue, rangeEnd: prefixEnd(queue) };
}
