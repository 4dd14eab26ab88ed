/** Finds the keys for which a denied call lacks a permission, by checking it again with the same rules. */
import type { MethodDef } from '../../api/gen/methods.ts';
import type { AuthInfo } from '../../api/proposal.ts';
import type { Status } from '../../api/status.ts';
import { asBuffer, emptyBytes, prefixEnd } from '../../base/bytes.ts';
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
  auth: AuthStore,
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
  return missing.map((one) => widenToQueue(one, leases));
}

/** The key of a lock or an election is `NAME/LEASE`, which differs each time. Its user needs all of `NAME/`. */
function widenToQueue(missing: MissingPermission, leases: ReadonlySet<bigint>): MissingPermission {
  const key = asBuffer(missing.key);
  const idStart = key.lastIndexOf('/') + 1;
  const id = key.toString('latin1', idStart);
  const isQueueKey = idStart > 0 && /^[1-9a-f][\da-f]{0,15}$/.test(id) && leases.has(BigInt(`0x${id}`));
  if (!isQueueKey || missing.rangeEnd.length > 0) return missing;
  const queue = key.subarray(0, idStart);
  return { ...missing, key: queue, rangeEnd: prefixEnd(queue) };
}
