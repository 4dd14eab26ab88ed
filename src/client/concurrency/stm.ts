/** Software transactional memory: transactions that choose their keys while they run. */
import { isUtf8 } from 'node:buffer';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { asBuffer, equalBytes, utf8Text } from '../../base/bytes.ts';
import { ErrorWithReason } from '../../base/error-with-reason.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { toBytes, type Bytes } from '../arguments.ts';
import { checkClient, type Client } from '../client.ts';
import { compare, op } from '../txn.ts';
import { callOptionSchema, validateOptions } from '../known-options.ts';
import { EtcdError } from '../errors.ts';
import { readCurrentKey } from '../pages.ts';
import { cachedHeaders, responseRevision } from '../revision.ts';
import { pauseCall } from '../timers.ts';

interface Read {
  readonly key: Uint8Array;
  readonly kv: KeyValue | undefined;
}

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
  checkClient(client, 'stm');
  validateOptions(options, callOptionSchema, 'stm');
  for (let attempt = 0; attempt < stmAttemptsMax; attempt++) {
    if (attempt > 0) await pauseCall(Math.random() * Math.min(stmPauseMsMax, 2 ** attempt), options.signal);
    // Both maps are indexed by the key's bytes as latin1.
    const reads = new Map<string, Read>();
    const writes = new Map<string, { readonly key: Uint8Array; readonly value: Uint8Array | undefined }>();
    // The original bytes of values that are not valid UTF-8, indexed by the string that `get` returned for them. An
    // entry is undefined if several values decode to the same string.
    const garbled = new Map<string, Uint8Array | undefined>();
    let revision = 0;
    // Set if this attempt's revision is compacted or in the past. An error of `fn` then leads to another attempt.
    let isOutdated = false;
    // The first reads, if a leasing cache answered them. That cache does not know the current revision.
    const cached: Read[] = [];
    let cachedRevision = 0;
    let cacheCheck: Promise<void> | undefined;
    const checkCached = async (): Promise<void> => {
      const isChanged = await hasChanged(client, cached, options).catch((error: unknown) => {
        // `fn` may retry its read.
        cacheCheck = undefined;
        throw error;
      });
      // The commit will fail then, but until then `fn` must see values that belong together.
      if (isChanged) [revision, isOutdated] = [cachedRevision, true];
    };
    const nameOf = (key: Uint8Array): string => asBuffer(key).toString('latin1');
    const getBytes = async (wanted: Bytes): Promise<Uint8Array | undefined> => {
      const key = toBytes(wanted);
      const name = nameOf(key);
      const written = writes.get(name);
      if (written !== undefined) return written.value;
      while (!reads.has(name)) {
        const at = revision;
        const read =
          at === 0 && reads.size > 0
            ? readCurrentKey(client, key, options)
            : client.get(key, { ...options, revision: at });
        const response = await read.catch((error: unknown) => {
          isOutdated ||= error instanceof EtcdError && error.reason === 'compacted';
          throw error;
        });
        const result = { key, kv: response.kvs[0] };
        if (response.header !== undefined && cachedHeaders.has(response.header)) {
          if (revision !== 0) continue;
          reads.set(name, result);
          cached.push(result);
          cachedRevision ||= responseRevision(response);
          break;
        }
        revision ||= responseRevision(response);
        if (cached.length > 0) await (cacheCheck ??= checkCached());
        // If several first reads overlap, the earliest response chooses the revision.
        if ((at || responseRevision(response)) === revision) reads.set(name, result);
      }
      return reads.get(name)?.kv?.value;
    };
    const write = (wanted: Bytes, value: Uint8Array | undefined): void => {
      const key = toBytes(wanted);
      writes.set(nameOf(key), { key, value });
    };
    const view: StmView = {
      getBytes,
      async get(key) {
        const value = await getBytes(key);
        if (value === undefined) return undefined;
        const text = utf8Text(value);
        if (!isUtf8(value)) garbled.set(text, equalBytes(garbled.get(text) ?? value, value) ? value : undefined);
        return text;
      },
      put(key, value) {
        const known = typeof value === 'string' && garbled.has(value);
        const put = known ? garbled.get(value) : toBytes(value);
        if (put === undefined)
          throw new TypeError(
            'cannot put this string: it was decoded from several different values that are not valid UTF-8; read them with getBytes',
          );
        write(key, put);
      },
      delete: (key) => write(key, undefined),
    };
    let result: T;
    try {
      result = await fn(view);
    } catch (error) {
      if (isOutdated) continue;
      throw error;
    }
    if (writes.size === 0 && reads.size <= 1) return result;
    const response = await client
      .txn()
      .if(...[...reads.values()].map(({ key, kv }) => compare.modRevision(key, '=', kv?.modRevision ?? 0)))
      .then(
        ...[...writes.values()].map(({ key, value }) => (value === undefined ? op.delete(key) : op.put(key, value))),
      )
      .commit(options);
    if (response.succeeded) return result;
  }
  throw new ErrorWithReason('stm: gave up after too much contention', { reason: 'tooMuchContention' });
}

async function hasChanged(client: Client, reads: readonly Read[], options: CallOptions): Promise<boolean> {
  const current = await Promise.all(reads.map(({ key }) => client.getOne(key, options)));
  return reads.some(({ kv }, i) => kv?.modRevision !== current[i]?.modRevision);
}
