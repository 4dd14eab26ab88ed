/**
 * Writes the changes of a plan. Each is written only if its keys are unchanged since the plan was made, so that no
 * concurrent write is overwritten and a transaction whose response was lost can be retried.
 */
import type { RequestOp, ResponseHeader } from '../api/gen/etcdserverpb.ts';
import { KV } from '../api/gen/methods.ts';
import type { KeyValue } from '../api/gen/mvccpb.ts';
import type { MessageInit } from '../api/proto-io.ts';
import { Code } from '../api/status.ts';
import { copyMessage, emptyBytes, equalBytes } from '../base/bytes.ts';
import { compare } from '../client/txn.ts';
import type { PlannedChange } from './planned-change.ts';
import {
  type RpcCaller,
  BatchedKeyReader,
  TxnSplitter,
  findEtcdErrorName,
  findRpcErrorCause,
  isTxnTooLarge,
} from './txn-splitter.ts';
import { sleep } from '../base/sleep.ts';
import { processClock } from '../host/process-clock.ts';

/** Pause before a transaction is sent again, ms. */
const retryDelayMs = 100;

/** Whether a key already has the state that the operation would give it. */
export function isOpAlreadyApplied(
  { requestPut: put, requestDeleteRange }: MessageInit<RequestOp>,
  now: KeyValue | undefined,
): boolean {
  if (put === undefined) return requestDeleteRange !== undefined && now === undefined;
  if (now === undefined || !equalBytes(now.value, put.value ?? new Uint8Array(0))) return false;
  return put.ignoreLease === true || now.lease === (put.lease ?? 0n);
}

export const requestOpKey = ({ requestPut, requestDeleteRange }: MessageInit<RequestOp>): Uint8Array =>
  requestPut?.key ?? requestDeleteRange?.key ?? emptyBytes;

const hasLease = ({ requestPut: put }: MessageInit<RequestOp>): boolean => (put?.lease ?? 0n) !== 0n;

export class GuardedChangeWriter {
  readonly #caller: RpcCaller;
  readonly #revisions: Set<number> | undefined;
  readonly #splitter = new TxnSplitter();
  readonly done: Partial<Record<PlannedChange['sign'], number>> = {};
  /**
   * Changes that were skipped, because somebody else changed their keys after the plan was made.
   */
  readonly lost: PlannedChange[] = [];
  /** Changes that were skipped, because their lease also has keys that the user may not write. */
  readonly foreign: PlannedChange[] = [];
  /** The server's error for the last change in `foreign`. */
  refusal: Error | undefined;
  /** The number of changes in the last transaction if it got no response. Their outcome is unknown. */
  unanswered = 0;
  /** The change that was refused because it alone exceeds the size of a request. */
  tooLarge: PlannedChange | undefined;
  /** The header of the latest response. */
  header: ResponseHeader | undefined;
  /** The revision of the first transaction that is known to be written. */
  firstRevision: number | undefined;

  /** @param revisions  receives the revision of each transaction that is written */
  constructor(caller: RpcCaller, revisions?: Set<number>) {
    this.#revisions = revisions;
    this.#caller = caller;
  }

  /** Writes the changes of one batch. */
  write(batch: readonly PlannedChange[]): Promise<void> {
    return this.#splitter.each(batch, (some) => this.#writeSome(some));
  }

  async #writeSome(changes: readonly PlannedChange[]): Promise<void> {
    const [first] = changes;
    let written: boolean;
    try {
      written = await this.#commit(changes);
    } catch (error) {
      if (changes.length === 1 && isTxnTooLarge(error)) this.tooLarge = first;
      // Permission may be denied only because one change uses a lease that also has keys the user may not write. Find
      // and skip that change, and write the others.
      if (findEtcdErrorName(error) !== 'permissionDenied' || !changes.some((c) => c.operations.some(hasLease)))
        throw error;
      if (changes.length === 1 && first !== undefined) {
        if (!(await this.#isPermittedWithoutLease(first))) throw error;
        this.foreign.push(copyMessage(first));
        this.refusal = error as Error;
        return;
      }
      written = false;
    }
    if (written) this.#count(changes);
    else if (changes.length === 1) this.lost.push(...copyMessage(await this.#filterUnapplied(changes)));
    // Some key in the batch has changed. Retry each change in its own transaction, so that the rest still get written.
    else for (const one of await this.#filterUnapplied(changes)) await this.#writeSome([one]);
  }

  /** Whether the user may make this change without its lease. Checks with a transaction that never writes. */
  async #isPermittedWithoutLease({ key, compare: conditions, operations }: PlannedChange): Promise<boolean> {
    const success = operations.map((o) =>
      o.requestPut === undefined ? o : { requestPut: { ...o.requestPut, lease: 0n } },
    );
    try {
      await this.#caller.call(KV.txn, { compare: [...conditions, compare.modRevision(key, '<', 0)], success });
      return true;
    } catch (error) {
      if (findEtcdErrorName(error) === 'permissionDenied') return false;
      throw error;
    }
  }

  /** Counts the changes that are already applied, as after a lost response, and returns the others. */
  async #filterUnapplied(changes: readonly PlannedChange[]): Promise<readonly PlannedChange[]> {
    const found = await new BatchedKeyReader(this.#caller).find(changes.flatMap((c) => c.operations.map(requestOpKey)));
    let at = 0;
    const isMade = ({ operations }: PlannedChange): boolean => {
      const now = found.slice(at, (at += operations.length));
      return operations.every((o, i) => isOpAlreadyApplied(o, now[i]));
    };
    const [made, others]: [PlannedChange[], PlannedChange[]] = [[], []];
    for (const change of changes) (isMade(change) ? made : others).push(change);
    this.#count(made);
    return others;
  }

  #count(changes: readonly PlannedChange[]): void {
    for (const { sign } of changes) this.done[sign] = (this.done[sign] ?? 0) + 1;
  }

  /** Returns false when one of the keys has changed since the plan was made. */
  async #commit(changes: readonly PlannedChange[]): Promise<boolean> {
    const txn = { compare: changes.flatMap((c) => c.compare), success: changes.flatMap((c) => c.operations) };
    const deadline = performance.now() + this.#caller.commandTimeoutMs;
    for (;;) {
      try {
        const { succeeded, header } = await this.#caller.call(KV.txn, txn);
        this.header = header;
        if (succeeded) this.firstRevision ??= header?.revision;
        if (succeeded && header !== undefined) this.#revisions?.add(header.revision);
        return succeeded;
      } catch (error) {
        // A copied key uses the lease of its source key. If that lease has expired or was revoked, the source key was
        // deleted too.
        if (findEtcdErrorName(error) === 'leaseNotFound') return false;
        const code = findRpcErrorCause(error)?.code;
        const passing = code === Code.Unavailable || findEtcdErrorName(error) === 'requestTooManyRequests';
        if (!passing || performance.now() + retryDelayMs >= deadline) {
          if (code === Code.Unavailable || code === Code.DeadlineExceeded) this.unanswered = changes.length;
          throw error;
        }
        await sleep(processClock, retryDelayMs);
      }
    }
  }
}
