/**
 * The storage quota: computes how many bytes a request costs, and whether there is space for them. Services check the
 * quota before they propose a request; if there is no space, they reject the request and raise NOSPACE. It is checked
 * again at apply time, but then the request takes effect, and only its response is an error.
 */
import type { PutRequest, RequestOp, TxnRequest } from '../../api/gen/etcdserverpb.ts';

/** Used when `--quota-backend-bytes` is 0: 2 GiB. */
export const defaultQuotaBytes = 2147483648;
/** Bytes that a put costs in addition to key and value. */
export const putOverheadBytes = 256;
/** Bytes that a lease grant costs. */
export const leaseGrantCostBytes = 64;

export function putQuotaCost(r: PutRequest): number {
  return putOverheadBytes + r.key.length + r.value.length;
}

/**
 * The cost of a transaction's more expensive branch, including nested transactions. 0 if it
 * contains no put.
 */
export function txnQuotaCost(r: TxnRequest): number {
  return Math.max(opsCost(r.success), opsCost(r.failure));
}

function opsCost(ops: readonly RequestOp[]): number {
  let cost = 0;
  for (const op of ops) {
    if (op.requestPut !== undefined) cost += putQuotaCost(op.requestPut);
    else if (op.requestTxn !== undefined) cost += txnQuotaCost(op.requestTxn);
  }
  return cost;
}

export class BackendQuota {
  /** The quota in bytes; Infinity if there is no limit. */
  readonly limitBytes: number;
  readonly #backend: { readonly sizeBytes: number };

  /** @param quotaBackendBytes as configured: 0 = default, negative = no limit */
  constructor(quotaBackendBytes: number, backend: { readonly sizeBytes: number }) {
    this.limitBytes =
      quotaBackendBytes < 0 ? Infinity : quotaBackendBytes === 0 ? defaultQuotaBytes : quotaBackendBytes;
    this.#backend = backend;
  }

  /**
   * Whether there is space for a request. One that costs nothing (a delete, a read) is always
   * accepted.
   */
  available(costBytes: number): boolean {
    return costBytes === 0 || this.#backend.sizeBytes + costBytes < this.limitBytes;
  }
}
