/**
 * The rule of size for a plan that is written as one revision. Members do not report their limits, so they may still
 * refuse a plan that passes it.
 */
import { KV } from '../../api/gen/methods.ts';
import { Code } from '../../api/status.ts';
import { responseLimit } from '../../wire/channel.ts';
import { batchOperationsMax } from '../change-batcher.ts';
import { countOperations, countReplacedBytes, type PlannedChange, requestOpKey } from '../planned-change.ts';
import { findEtcdErrorName, findRpcErrorCause, type RpcCaller, TxnSplitter } from '../txn-splitter.ts';
import { nestedOperationsMax } from './plan-txn.ts';

/** A watch gets a revision in one message, with the replaced values if it asks. gRPC's default limit is 4 MiB. */
const eventBytesMax = 3.5 * 1024 * 1024;
/** About what an event takes besides its keys and values, bytes. */
const eventOverheadBytes = 64;

export class PlanSize {
  readonly #caller: RpcCaller;
  #batches = 0;
  #operations = 0;
  #eventBytes = 0;
  /** The keys whose replaced values the planner has not read. */
  readonly #unmeasured: Uint8Array[] = [];

  constructor(caller: RpcCaller) {
    this.#caller = caller;
  }

  add(batch: readonly PlannedChange[]): void {
    const namespaceBytes = this.#caller.namespace?.length ?? 0;
    this.#batches++;
    for (const change of batch) {
      const replacedBytes = countReplacedBytes(change);
      this.#operations += countOperations(change);
      this.#eventBytes += replacedBytes ?? 0;
      for (const operation of change.operations) {
        const key = requestOpKey(operation);
        const valueBytes = operation.requestPut?.value?.length ?? 0;
        this.#eventBytes += eventOverheadBytes + 2 * (namespaceBytes + key.length) + valueBytes;
        if (replacedBytes === undefined) this.#unmeasured.push(key);
      }
    }
  }

  /** False once the plan is known not to fit. A single batch always fits, since batches would not split it either. */
  get mayFit(): boolean {
    return this.#batches <= 1 || (this.#operations <= nestedOperationsMax && this.#eventBytes <= eventBytesMax);
  }

  /** Whether the complete plan fits. Call it once: it reads the replaced values whose size is unknown. */
  async measure(): Promise<boolean> {
    if (this.#batches <= 1) return true;
    const splitter = new TxnSplitter();
    for (let at = 0; at < this.#unmeasured.length && this.mayFit; at += batchOperationsMax)
      await splitter.each(this.#unmeasured.slice(at, at + batchOperationsMax), (keys) => this.#addValues(keys));
    return this.mayFit;
  }

  /** No request gives the size of a value. But a response begins with its length, so one that is too long is not read. */
  async #addValues(keys: readonly Uint8Array[]): Promise<void> {
    if (!this.mayFit) return;
    const success = keys.map((key) => ({ requestRange: { key } }));
    const options = { [responseLimit]: eventBytesMax - this.#eventBytes };
    try {
      const { responses } = await this.#caller.call(KV.txn, { success }, options);
      for (const { responseRange } of responses) this.#eventBytes += responseRange?.kvs[0]?.value.length ?? 0;
    } catch (error) {
      const code = findRpcErrorCause(error)?.code;
      const isTooLong = code === Code.ResourceExhausted && findEtcdErrorName(error) === 'unknown';
      // A link that is too slow for the values can still carry their deletion.
      if (!isTooLong && code !== Code.DeadlineExceeded) throw error;
      this.#eventBytes = Infinity;
    }
  }
}
