/** Software transactional memory: transactions that choose their keys while they run. */
import { isUtf8 } from 'node:buffer';
import { bytesToLatin1, copyBytes, equalBytes, utf8Text } from '../../base/bytes.ts';
import { ErrorWithReason } from '../../base/error-with-reason.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { toBytes, type Bytes } from '../arguments.ts';
import { checkClient, type Client } from '../client.ts';
import { op } from '../txn.ts';
import { callOptionSchema, validateOptions, checkOptions } from '../known-options.ts';
import { pauseCall } from '../timers.ts';
import { ReadSet } from './read-set.ts';
import { checkArgumentCount } from '../checks/ignored-arguments.ts';

/** Reads and writes keys inside `stm`. Reads see the transaction's own writes. */
export interface StmView {
  /**
   * Returns the value as a string. For values that are not UTF-8, use `getBytes`; writing the string back unchanged
   * still preserves the original bytes.
   */
  get(key: Bytes): Promise<string | undefined>;
  /** Returns the value as bytes, or undefined if the key does not exist. */
  getBytes(key: Bytes): Promise<Uint8Array | undefined>;
  /** Writes a key, when the transaction commits. Like `Client.put`, and unlike `update`, it detaches the key's lease. */
  put(key: Bytes, value: Bytes): void;
  /** Deletes a key, when the transaction commits. */
  delete(key: Bytes): void;
}

/** Maximum number of attempts before `stm` gives up on conflicts. */
const stmAttemptsMax = 1000;
/**
 * Maximum backoff between attempts, ms. The backoff grows with each attempt, so that competing transactions stop
 * conflicting.
 */
const stmPauseMsMax = 100;

/**
 * Runs `fn` as an atomic transaction (software transactional memory). `fn` chooses its keys as it runs, and reads them
 * all at one revision. If another client changes one of them before the commit, `fn` runs again, so it must have no
 * side effects.
 */
export async function stm<T>(client: Client, fn: (view: StmView) => Promise<T>, options: CallOptions = {}): Promise<T> {
  options = checkOptions(options, arguments, 2, 'stm(client, work, { timeoutMs })');
  checkClient(client, 'stm');
  validateOptions(options, callOptionSchema, 'stm');
  for (let attempt = 0; attempt < stmAttemptsMax; attempt++) {
    if (attempt > 0) await pauseCall(Math.random() * Math.min(stmPauseMsMax, 2 ** attempt), options.signal);
    const reads = new ReadSet(client, options);
    // Indexed by the key's bytes as latin1.
    const writes = new Map<string, { readonly key: Uint8Array; readonly value: Uint8Array | undefined }>();
    // The original bytes of values that are not valid UTF-8, indexed by the string that `get` returned for them. An
    // entry is undefined if several values decode to the same string.
    const garbled = new Map<string, Uint8Array | undefined>();
    const getBytes = async (wanted: Bytes): Promise<Uint8Array | undefined> => {
      const key = toBytes(wanted);
      const written = writes.get(bytesToLatin1(key));
      return written === undefined ? reads.get(key) : written.value;
    };
    let hasReturned = false;
    const write = (wanted: Bytes, value: Uint8Array | undefined): void => {
      if (hasReturned)
        throw new TypeError('the function of stm has returned, so this write would be lost: await all its work');
      const key = toBytes(wanted);
      writes.set(bytesToLatin1(key), { key, value });
    };
    const view: StmView = {
      getBytes(key) {
        checkArgumentCount(arguments, 1, 'view.getBytes(key) in stm');
        // Changing the result must change neither a later read nor a pending write.
        return getBytes(key).then((value) => value && copyBytes(value));
      },
      async get(key) {
        checkArgumentCount(arguments, 1, 'view.get(key) in stm');
        const value = await getBytes(key);
        if (value === undefined) return undefined;
        const text = utf8Text(value);
        if (!isUtf8(value)) garbled.set(text, equalBytes(garbled.get(text) ?? value, value) ? value : undefined);
        return text;
      },
      put(key, value) {
        checkArgumentCount(arguments, 2, 'view.put(key, value) in stm');
        const known = typeof value === 'string' && garbled.has(value);
        const put = known ? garbled.get(value) : toBytes(value);
        if (put === undefined)
          throw new TypeError(
            'cannot put this string: it was decoded from several different values that are not valid UTF-8; read them with getBytes',
          );
        write(key, put);
      },
      delete(key) {
        checkArgumentCount(arguments, 1, 'view.delete(key) in stm');
        write(key, undefined);
      },
    };
    let result: T;
    try {
      result = await fn(view);
      hasReturned = true;
    } catch (error) {
      if (reads.isOutdated) continue;
      throw error;
    }
    if (writes.size === 0 && reads.size <= 1) return result;
    const response = await client
      .txn()
      .if(...reads.conditions)
      .then(
        ...[...writes.values()].map(({ key, value }) => (value === undefined ? op.delete(key) : op.put(key, value))),
      )
      .commit(options);
    if (response.succeeded) return result;
  }
  throw new ErrorWithReason('stm: gave up after too much contention', { reason: 'tooMuchContention' });
}
