/**
 * Compares a joining member's quota with its cluster's. A member over its quota raises NOSPACE, which blocks writes for
 * the whole cluster.
 */
import type { StatusResponse } from '../../api/gen/etcdserverpb.ts';
import { humanBytes } from '../../base/text/human-bytes.ts';
import { BackendQuota } from '../../server/apply/quota.ts';

export interface JoinQuotaProblem {
  /** `exceeded`: the data does not fit. `smaller`: it fits for now. */
  readonly kind: 'exceeded' | 'smaller';
  readonly text: string;
}

/**
 * @param quotaBackendBytes  of the joining member, as configured
 * @param status  of a member of the cluster. Its quota is 0 if it reports none, and negative if it has no limit
 */
export function checkJoinQuota(
  quotaBackendBytes: number,
  { dbSize, dbSizeQuota }: Pick<StatusResponse, 'dbSize' | 'dbSizeQuota'>,
): JoinQuotaProblem | undefined {
  const { limitBytes } = new BackendQuota(quotaBackendBytes, { sizeBytes: dbSize });
  if (limitBytes === Infinity || (dbSizeQuota > 0 && limitBytes >= dbSizeQuota)) return undefined;
  const remedy = `start this member with ${dbSizeQuota === 0 ? 'the same --quota-backend-bytes' : `--quota-backend-bytes=${dbSizeQuota}`} and the other settings of the existing members`;
  if (dbSize >= limitBytes)
    return {
      kind: 'exceeded',
      text: `the cluster's database (${humanBytes(dbSize)}) exceeds this member's quota (${humanBytes(limitBytes)}), which would stop all writes: ${remedy}`,
    };
  if (dbSizeQuota === 0) return undefined;
  return {
    kind: 'smaller',
    text: `this member's quota (${humanBytes(limitBytes)}) is smaller than the cluster's, and all writes stop when it is reached: ${remedy}`,
  };
}
