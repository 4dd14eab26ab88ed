/** The arguments and options of the client's calls: their types, their validation, and their conversion to requests. */
import { RangeRequest_SortOrder as SortOrder, RangeRequest_SortTarget as SortTarget } from '../api/gen/etcdserverpb.ts';
import type * as rpc from '../api/gen/methods.ts';
import type { MessageInit } from '../api/proto-io.ts';
import { prefixEnd, utf8Bytes, utf8Text } from '../base/bytes.ts';
import type { CallOptions } from '../wire/channel.ts';
import { callOptionSchema, validateOptions, type OptionSchema } from './known-options.ts';
import { ignoredError } from './checks/ignored-arguments.ts';
import { describeType, typeTag } from './checks/type-names.ts';

/** A key or value. Strings are encoded as UTF-8. */
export type Bytes = string | Uint8Array;

/**
 * @throws TypeError for `undefined` and other wrong types, which plain JavaScript can pass: a
 * missing variable must not be stored as an empty value.
 */
export function toBytes(b: Bytes, what = 'key'): Uint8Array {
  if (typeof b === 'string') return utf8Bytes(b);
  // `instanceof` would fail under test runners that run code in a sandbox with its own Uint8Array class.
  if (ArrayBuffer.isView(b) && b.BYTES_PER_ELEMENT === 1) return b;
  throw new TypeError(`the ${what} must be a string or bytes, not ${b === null ? 'null' : typeof b}`);
}
const openEnd = new Uint8Array(1);
export const keyDisplayName = (key: Bytes): string => JSON.stringify(utf8Text(toBytes(key)));

/** With `ignoreValue`, a put has no value. */
export function encodePutValue(value: Bytes | undefined, options: PutOptions): Uint8Array {
  return value === undefined && options.ignoreValue === true ? new Uint8Array(0) : toBytes(value as Bytes, 'value');
}

/** @throws TypeError */
export function checkTtl(seconds: unknown): void {
  if (!Number.isSafeInteger(seconds) || (seconds as number) <= 0)
    throw new TypeError(`a ttl must be a whole number of seconds, not ${String(seconds)}`);
}

/** Selects keys: only the given key (default), every key with that prefix, or a range that starts at the key. */
export interface KeyRangeOptions {
  /** Selects all keys that have the given key as a prefix. */
  readonly prefix?: boolean | undefined;
  /** Selects the range from the given key up to, but not including, this one. */
  readonly end?: Bytes | undefined;
  /** Selects the given key and all keys after it. */
  readonly fromKey?: boolean | undefined;
}

/** The options of `Client.get` and the other read methods. */
export interface GetOptions extends KeyRangeOptions, CallOptions {
  /** The maximum number of key-value pairs to return. `more` in the response is true if there are more. */
  readonly limit?: number | undefined;
  /** Reads the keys as of this revision. Default (or 0): the current revision. */
  readonly revision?: number | undefined;
  /**
   * The sort order, such as `{ by: 'MOD', order: 'DESCEND' }`. `by` is KEY, VERSION, CREATE, MOD or VALUE. Default: by
   * key, ascending.
   */
  readonly sort?: { readonly by: keyof typeof SortTarget; readonly order: 'ASCEND' | 'DESCEND' } | undefined;
  /** Reads the member's local state without contacting the leader. Faster, but the result may be stale. */
  readonly serializable?: boolean | undefined;
  /** Returns keys without their values. */
  readonly keysOnly?: boolean | undefined;
  /** Returns only `count`, without any keys. */
  readonly countOnly?: boolean | undefined;
}

/** The options of `Client.pages`. */
export interface PageOptions extends CallOptions {
  /** The maximum number of keys in a page. Default 1000. */
  readonly pageSize?: number | undefined;
  /** Reads the keys as of this revision. Default: the revision at the first page. */
  readonly revision?: number | undefined;
  /** Returns keys without their values. */
  readonly keysOnly?: boolean | undefined;
}

/** The options of `Client.put` and `op.put`. */
export interface PutOptions extends CallOptions {
  /** Attaches the key to this lease. The key is deleted when the lease expires or is revoked. */
  readonly lease?: bigint | undefined;
  /**
   * Deletes the key after this many seconds (an integer), by attaching it to a new lease. Only for `client.put`: in a
   * transaction, use `lease`.
   */
  readonly ttl?: number | undefined;
  /** Returns the previous key-value pair as `prevKv`. */
  readonly prevKv?: boolean | undefined;
  /** Keeps the value, and changes only the lease. The key must exist. */
  readonly ignoreValue?: boolean | undefined;
  /** Keeps the lease, and changes only the value. The key must exist. */
  readonly ignoreLease?: boolean | undefined;
}

/** The options of `Client.delete` and `op.delete`. */
export interface DeleteOptions extends KeyRangeOptions, CallOptions {
  /** Returns the deleted key-value pairs as `prevKvs`. */
  readonly prevKv?: boolean | undefined;
}

/** The options of `Client.watch`. */
export interface WatchClientOptions extends KeyRangeOptions {
  /** Cancels the watch when aborted. */
  readonly signal?: AbortSignal | undefined;
  /**
   * The first revision to deliver. Default: the next change. If it has been compacted, the watch fails with a
   * `WatchCanceledError`.
   */
  readonly startRevision?: number | undefined;
  /** Adds the previous key-value pair to each event, as `prevKv`. */
  readonly prevKv?: boolean | undefined;
  /**
   * Delivers a progress notification (a batch without events) every ten minutes while nothing changes. All changes up
   * to its `revision` have been delivered.
   */
  readonly progressNotify?: boolean | undefined;
  /** Filters out put events. */
  readonly noPut?: boolean | undefined;
  /** Filters out delete events. */
  readonly noDelete?: boolean | undefined;
}

const spanOptions = {
  prefix: 'boolean',
  end: true,
  fromKey: 'boolean',
} as const satisfies OptionSchema<KeyRangeOptions>;
const getOptions = {
  ...callOptionSchema,
  ...spanOptions,
  limit: 'number',
  revision: 'number',
  sort: true,
  serializable: true,
  keysOnly: true,
  countOnly: true,
} as const satisfies OptionSchema<GetOptions>;
export const pageOptions = {
  ...callOptionSchema,
  pageSize: 'number',
  revision: 'number',
  keysOnly: 'boolean',
} as const satisfies OptionSchema<PageOptions>;
export const putOptions = {
  ...callOptionSchema,
  lease: true,
  ttl: true,
  prevKv: true,
  ignoreValue: true,
  ignoreLease: true,
} as const satisfies OptionSchema<PutOptions>;
export const deleteOptions = {
  ...callOptionSchema,
  ...spanOptions,
  prevKv: true,
} satisfies OptionSchema<DeleteOptions>;
export const watchRangeOptions = {
  signal: 'signal',
  startRevision: 'number',
  prevKv: true,
  progressNotify: true,
  noPut: true,
  noDelete: true,
} as const satisfies OptionSchema<Omit<WatchClientOptions, keyof KeyRangeOptions>>;
export const watchOptions = {
  ...watchRangeOptions,
  ...spanOptions,
} as const satisfies OptionSchema<WatchClientOptions>;

/** Adds `prefix` to the options of the method `name`, and refuses what that would drop. @throws TypeError */
export function withPrefixOption(options: GetOptions, name: string): GetOptions {
  if (typeof options === 'function' || typeTag(options).startsWith('Abort'))
    throw ignoredError(`the options, ${describeType(options)}`, `await client.${name}(prefix, { signal })`);
  if (options?.end !== undefined || options?.fromKey === true || options?.prefix === false)
    throw ignoredError('a key range in the options of a list', 'client.get(key, { end, fromKey })');
  return { ...options, prefix: true };
}

/** The key and range end of a request. The empty prefix and "from the empty key" mean every key. */
export function toRequestKeyRange(key: Bytes, span: KeyRangeOptions): { key: Uint8Array; rangeEnd: Uint8Array } {
  let first = toBytes(key);
  let rangeEnd: Uint8Array = new Uint8Array(0);
  if (span.prefix === true) rangeEnd = prefixEnd(first);
  else if (span.fromKey === true) rangeEnd = openEnd;
  else if (span.end !== undefined) rangeEnd = toBytes(span.end);
  if (first.length === 0 && (span.prefix === true || span.fromKey === true)) first = openEnd;
  return { key: first, rangeEnd };
}

/** @throws TypeError */
export function checkNumber(n: number, what: string): number {
  if (typeof n === 'number' && !Number.isNaN(n)) return n;
  throw new TypeError(`the ${what} must be a number, not ${typeof n}`);
}

/** @throws TypeError */
export function leaseId(id: bigint): bigint {
  if (typeof id === 'bigint') return id;
  throw new TypeError(`the id of a lease must be a bigint, not ${typeof id}`);
}

/** Lets pass what the encoder converts, such as a decimal string. @throws TypeError for an object or a promise */
export function optionalLeaseId(id: bigint | undefined): bigint | undefined {
  return typeof id === 'object' && String(id).startsWith('[object') ? leaseId(id) : id;
}

export function rangeRequest(
  key: Bytes,
  o: GetOptions,
): MessageInit<typeof rpc.KV.range.request extends { create(): infer R } ? R : never> {
  validateOptions(o, getOptions, 'get');
  if (o.sort !== undefined && (SortTarget[o.sort.by] === undefined || SortOrder[o.sort.order] === undefined))
    throw new TypeError(
      "sort must be an object such as { by: 'KEY', order: 'DESCEND' }; by KEY, VERSION, CREATE, MOD or VALUE, and ASCEND or DESCEND",
    );
  // With a spread, V8 takes several microseconds to add the other fields.
  const range = toRequestKeyRange(key, o);
  return {
    key: range.key,
    rangeEnd: range.rangeEnd,
    limit: o.limit === undefined ? undefined : checkNumber(o.limit, 'limit'),
    revision: o.revision === undefined ? undefined : checkNumber(o.revision, 'revision'),
    serializable: o.serializable,
    keysOnly: o.keysOnly,
    countOnly: o.countOnly,
    sortOrder: o.sort === undefined ? undefined : SortOrder[o.sort.order],
    sortTarget: o.sort === undefined ? undefined : SortTarget[o.sort.by],
  };
}
