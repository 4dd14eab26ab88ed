/** Adds to a key that holds a decimal integer, with requests that every etcd has. */
import { KV } from '../api/gen/methods.ts';
import { bytesToLatin1 } from '../base/bytes.ts';
import { OperationError } from '../base/operation-error.ts';
import { compare, op } from '../client/txn.ts';
import type { RpcCaller } from './txn-splitter.ts';

/** The longest pause after a rival's write, ms. It doubles from the first value to the second. */
const pauseMsMin = 5;
const pauseMsMax = 200;
/** With these pauses, a caller gives up after more than a minute. */
export const additionAttemptsMax = 1000;

/** Whitespace is allowed, since `echo` adds a line end, and some `wc` pad their count. */
const integerPattern = /^[ \t]*-?\d{1,19}[ \t\r\n]*$/;

export interface Addition {
  readonly sum: bigint;
  readonly revision: number;
}

/**
 * Adds atomically, and keeps the key's lease. A missing key counts as 0.
 *
 * Only a false comparison is retried. After a lost response, sending the write again could add twice, and reading the
 * key could find a rival's identical sum. So no two callers get the result of one addition.
 * @param pause  waits for a random time below `msMax`
 * @throws OperationError if nothing was written; the caller's error for a failed call
 */
export async function addToCounter(
  caller: RpcCaller,
  key: Uint8Array,
  amount: bigint,
  pause: (msMax: number) => Promise<void>,
): Promise<Addition> {
  for (let attempt = 0; attempt < additionAttemptsMax; attempt++) {
    const [now] = (await caller.call(KV.range, { key })).kvs;
    const sum = computeSum(now?.value, amount);
    const { succeeded, header } = await caller.call(KV.txn, {
      compare: [compare.modRevision(key, '=', now?.modRevision ?? 0)],
      success: [op.put(key, String(sum), { ignoreLease: now !== undefined })],
    });
    if (succeeded) return { sum, revision: header?.revision ?? 0 };
    await pause(Math.min(pauseMsMax, pauseMsMin * 2 ** attempt));
  }
  throw new OperationError(
    'failed',
    `nothing was written: other clients changed the key during each of ${additionAttemptsMax} attempts`,
    { reason: 'counterBusy' },
  );
}

const isInt64 = (n: bigint): boolean => n === BigInt.asIntN(64, n);

/** The error does not show the value, which may be a secret. @throws OperationError */
function computeSum(value: Uint8Array | undefined, amount: bigint): bigint {
  const refused = (why: string): OperationError =>
    new OperationError('invalidInput', `nothing was written: ${why}`, { reason: 'invalidValue' });
  const text = value === undefined ? '0' : bytesToLatin1(value);
  if (!integerPattern.test(text) || !isInt64(BigInt(text))) throw refused("the key's value is not a 64-bit integer");
  const sum = BigInt(text) + amount;
  if (!isInt64(sum)) throw refused('the sum would overflow a 64-bit integer');
  return sum;
}
