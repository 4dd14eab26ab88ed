/** The client's typed calls, sent through a `FailoverConnection`. */
import { isUtf8 } from 'node:buffer';
import {
  AlarmType as AlarmTypeValue,
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
  WatchCreateRequest_FilterType as FilterType,
  type Compare,
  type LeaseGrantResponse,
  type LeaseTimeToLiveResponse,
  type Member,
  type RequestOp,
  type StatusResponse,
} from '../api/gen/etcdserverpb.ts';
import * as rpc from '../api/gen/methods.ts';
import type { MessageInit } from '../api/proto-io.ts';
import { prefixEnd, utf8Bytes, utf8Text } from '../base/bytes.ts';
import type { CallOptions } from '../wire/channel.ts';
import type {
  ClientDeleteResponse,
  ClientGetResponse,
  KeyValue,
  ClientPutResponse,
  ClientTxnResponse,
} from './responses.ts';
import { FailoverConnection } from './connection.ts';
import { callOptionSchema, validateOptions, type OptionSchema } from './known-options.ts';
import type { CallLayer } from './layers/layer.ts';
import { LeaseKeeper, type KeptLease } from './lease.ts';
import type { ClientOptions } from './options.ts';
import { mayWriteHaveApplied } from './retry.ts';
import type { SchemaOutput, StandardSchema } from './view/parse.ts';
import { View, type ViewOptions } from './view/view.ts';
import { WatchClient } from './watch.ts';
import type { Watcher } from './watcher.ts';
import { clientClock, withSharedTimeout } from './timers.ts';
import { sleep } from '../base/sleep.ts';
import { pageKeys, readPages } from './pages.ts';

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
const keyDisplayName = (key: Bytes): string => JSON.stringify(utf8Text(toBytes(key)));

/** With `ignoreValue`, a put has no value. */
function encodePutValue(value: Bytes | undefined, options: PutOptions): Uint8Array {
  return value === undefined && options.ignoreValue === true ? new Uint8Array(0) : toBytes(value as Bytes, 'value');
}

/** @throws SyntaxError */
function parseJson<T>({ key, value }: KeyValue): T {
  try {
    return JSON.parse(value.toString()) as T;
  } catch (cause) {
    throw new SyntaxError(`the value of ${keyDisplayName(key)} is not valid JSON`, { cause });
  }
}

/** @throws TypeError */
function formatJson(key: Bytes, value: unknown): string {
  const text = JSON.stringify(value) as string | undefined;
  if (text === undefined) throw new TypeError(`JSON cannot hold the value of ${keyDisplayName(key)}: ${typeof value}`);
  return text;
}

const updateActions = Object.freeze({ skip: Symbol('skip'), remove: Symbol('remove') });
/** Maximum backoff of `update` after a write conflict, ms. */
const conflictPauseMsMax = 50;
/** Timeout for revoking the lease of a failed put, ms. */
const revokeMs = 1000;

/** @throws TypeError */
export function checkTtl(seconds: unknown): void {
  if (!Number.isSafeInteger(seconds) || (seconds as number) <= 0)
    throw new TypeError(`a ttl must be a whole number of seconds, not ${String(seconds)}`);
}

/** @throws TypeError if the argument is not a client, for example a session */
export function checkClient(client: Client, what: string): void {
  const given = client as Partial<Client> & { readonly client?: unknown };
  if (typeof given?.call === 'function' && typeof given.txn === 'function') return;
  throw new TypeError(
    `${what} needs a client: const client = connect()${given?.client === undefined ? '' : '; for a session, pass session.client'}`,
  );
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
const pageOptions = {
  ...callOptionSchema,
  pageSize: 'number',
  revision: 'number',
  keysOnly: 'boolean',
} as const satisfies OptionSchema<PageOptions>;
const putOptions = {
  ...callOptionSchema,
  lease: true,
  ttl: true,
  prevKv: true,
  ignoreValue: true,
  ignoreLease: true,
} as const satisfies OptionSchema<PutOptions>;
const deleteOptions = { ...callOptionSchema, ...spanOptions, prevKv: true } satisfies OptionSchema<DeleteOptions>;
const watchRangeOptions = {
  signal: 'signal',
  startRevision: 'number',
  prevKv: true,
  progressNotify: true,
  noPut: true,
  noDelete: true,
} as const satisfies OptionSchema<Omit<WatchClientOptions, keyof KeyRangeOptions>>;
const watchOptions = { ...watchRangeOptions, ...spanOptions } as const satisfies OptionSchema<WatchClientOptions>;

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
function checkNumber(n: number, what: string): number {
  if (typeof n === 'number' && !Number.isNaN(n)) return n;
  throw new TypeError(`the ${what} must be a number, not ${typeof n}`);
}

/** @throws TypeError */
function leaseId(id: bigint): bigint {
  if (typeof id === 'bigint') return id;
  throw new TypeError(`the id of a lease must be a bigint, not ${typeof id}`);
}

/** @throws TypeError */
function checkTxnParts<T extends object>(list: readonly T[]): readonly T[] {
  const wrong: unknown = list.find((part: unknown) => typeof part !== 'object' || part === null);
  if (wrong === undefined && !list.includes(undefined as never)) return list;
  throw new TypeError(
    `a transaction takes values created by compare and op, not ${wrong === null ? 'null' : typeof wrong}`,
  );
}

function rangeRequest(
  key: Bytes,
  o: GetOptions,
): MessageInit<typeof rpc.KV.range.request extends { create(): infer R } ? R : never> {
  validateOptions(o, getOptions, 'get');
  if (o.sort !== undefined && (SortTarget[o.sort.by] === undefined || SortOrder[o.sort.order] === undefined))
    throw new TypeError(
      "sort must be an object such as { by: 'KEY', order: 'DESCEND' }; by KEY, VERSION, CREATE, MOD or VALUE, and ASCEND or DESCEND",
    );
  return {
    ...toRequestKeyRange(key, o),
    limit: o.limit === undefined ? undefined : checkNumber(o.limit, 'limit'),
    revision: o.revision === undefined ? undefined : checkNumber(o.revision, 'revision'),
    serializable: o.serializable,
    keysOnly: o.keysOnly,
    countOnly: o.countOnly,
    sortOrder: o.sort === undefined ? undefined : SortOrder[o.sort.order],
    sortTarget: o.sort === undefined ? undefined : SortTarget[o.sort.by],
  };
}

/**
 * Builds the operations of a transaction, for `Txn.then` and `Txn.else`.
 *
 *   client.txn().then(op.put('a', '1'), op.delete('b'), op.get('c/', { prefix: true })).commit()
 */
export const op = {
  /** Writes a key. */
  put(key: Bytes, value: Bytes, o: PutOptions = {}): MessageInit<RequestOp> {
    validateOptions(o, putOptions, 'put');
    if (o.ttl !== undefined) throw new TypeError('a put in a transaction takes a lease, not a ttl');
    return {
      requestPut: {
        key: toBytes(key),
        value: encodePutValue(value, o),
        lease: o.lease,
        prevKv: o.prevKv,
        ignoreValue: o.ignoreValue,
        ignoreLease: o.ignoreLease,
      },
    };
  },
  /** Writes a value as JSON. */
  putJson(key: Bytes, value: unknown, o: PutOptions = {}): MessageInit<RequestOp> {
    return op.put(key, formatJson(key, value), o);
  },
  /** Reads a key or a range. The result is in `responses[n].responseRange`. */
  get(key: Bytes, o: GetOptions = {}): MessageInit<RequestOp> {
    return { requestRange: rangeRequest(key, o) };
  },
  /** Deletes a key or a range. */
  delete(key: Bytes, o: DeleteOptions = {}): MessageInit<RequestOp> {
    validateOptions(o, deleteOptions, 'delete');
    return { requestDeleteRange: { ...toRequestKeyRange(key, o), prevKv: o.prevKv } };
  },
  /** A nested transaction, with its own conditions. */
  txn(txn: Txn): MessageInit<RequestOp> {
    return { requestTxn: txn.request };
  },
};

/** How a condition compares the stored value with the given one. */
type Operator = '=' | '!=' | '>' | '<';
/** @throws TypeError */
function parseOperator(is: Operator): CompareResult {
  if (Object.hasOwn(operators, is)) return operators[is];
  throw new TypeError(`the comparison operator must be one of = != > <, not ${JSON.stringify(is)}`);
}
const operators = {
  '=': CompareResult.EQUAL,
  '!=': CompareResult.NOT_EQUAL,
  '>': CompareResult.GREATER,
  '<': CompareResult.LESS,
} as const;

/**
 * Builds the conditions of a transaction, for `Txn.if`. For a key that does not exist, the version and all revisions
 * are 0.
 *
 *   client.txn().if(compare.version('a', '=', 0)).then(op.put('a', '1')).commit() // only if it is new
 */
export const compare = {
  /** Compares the key's version: the number of writes since it was created. */
  version: (key: Bytes, is: Operator, version: number): MessageInit<Compare> => ({
    key: toBytes(key),
    result: parseOperator(is),
    target: CompareTarget.VERSION,
    version: checkNumber(version, 'version'),
  }),
  /** Compares the revision at which the key was created. */
  createRevision: (key: Bytes, is: Operator, createRevision: number): MessageInit<Compare> => ({
    key: toBytes(key),
    result: parseOperator(is),
    target: CompareTarget.CREATE,
    createRevision: checkNumber(createRevision, 'createRevision'),
  }),
  /**
   * Compares the revision of the key's last write. Pass `kv.modRevision` from an earlier read to check that the key is
   * unchanged.
   */
  modRevision: (key: Bytes, is: Operator, modRevision: number): MessageInit<Compare> => ({
    key: toBytes(key),
    result: parseOperator(is),
    target: CompareTarget.MOD,
    modRevision: checkNumber(modRevision, 'modRevision'),
  }),
  /** Compares the key's value, byte by byte. */
  value: (key: Bytes, is: Operator, value: Bytes): MessageInit<Compare> => ({
    key: toBytes(key),
    result: parseOperator(is),
    target: CompareTarget.VALUE,
    value: toBytes(value, 'value'),
  }),
  /** Compares the id of the key's lease; `0n` means no lease. */
  lease: (key: Bytes, is: Operator, lease: bigint): MessageInit<Compare> => ({
    key: toBytes(key),
    result: parseOperator(is),
    target: CompareTarget.LEASE,
    lease: leaseId(lease),
  }),
};

/** A transaction builder: `client.txn().if(…).then(…).else(…).commit()`. */
export class Txn {
  readonly #connection: Pick<CallLayer, 'call'>;
  #if: readonly MessageInit<Compare>[] = [];
  #then: readonly MessageInit<RequestOp>[] = [];
  #else: readonly MessageInit<RequestOp>[] = [];

  /** @internal */
  constructor(connection: Pick<CallLayer, 'call'>) {
    this.#connection = connection;
  }

  /** Adds conditions. All of them must hold. */
  if(...conditions: readonly MessageInit<Compare>[]): this {
    this.#if = [...this.#if, ...checkTxnParts(conditions)];
    return this;
  }

  /**
   * Adds operations that run if all conditions hold. Because of this method's name, JavaScript treats a transaction as
   * a promise: awaiting it or returning it from an async function before `commit` throws a TypeError.
   * @throws TypeError if an argument is a function
   */
  then(...operations: readonly MessageInit<RequestOp>[]): this {
    const [, reject] = operations as readonly unknown[];
    if (operations.some((o) => typeof o === 'function')) {
      const error = new TypeError('a Txn cannot be awaited or returned from an async function: call commit() first');
      if (typeof reject !== 'function') throw error;
      (reject as (error: Error) => void)(error);
      return this;
    }
    this.#then = [...this.#then, ...checkTxnParts(operations)];
    return this;
  }

  /** Adds operations that run if any condition fails. */
  else(...operations: readonly MessageInit<RequestOp>[]): this {
    this.#else = [...this.#else, ...checkTxnParts(operations)];
    return this;
  }

  /** The request that `commit` sends. */
  get request(): {
    compare: readonly MessageInit<Compare>[];
    success: readonly MessageInit<RequestOp>[];
    failure: readonly MessageInit<RequestOp>[];
  } {
    return { compare: this.#if, success: this.#then, failure: this.#else };
  }

  /**
   * Sends the transaction. In the result, `succeeded` is true if all conditions held, and `responses` has one entry for
   * each operation that ran.
   */
  commit(options: CallOptions = {}): Promise<ClientTxnResponse> {
    validateOptions(options, callOptionSchema, 'commit');
    return this.#connection.call(rpc.KV.txn, this.request, options) as Promise<ClientTxnResponse>;
  }
}

/**
 * A client for an etcd or tsetcd cluster. Create one with `connect`. Open watches and lease keepalives keep the process
 * running until they end or the client is closed; an idle client does not.
 */
export class Client {
  /** The layer that sends the calls. Wrappers such as `withNamespace` insert their own layer here. */
  readonly connection: CallLayer;
  readonly #watches: WatchClient;
  readonly #leases: LeaseKeeper;

  /** Opens a connection with the given options, or uses an existing layer. Most programs call `connect` instead. */
  constructor(options: ClientOptions | CallLayer) {
    if (typeof options !== 'object' || options === null || !('call' in options || 'connect' in options))
      throw new TypeError('create a client with connect({ endpoints })');
    this.connection = 'call' in options ? options : new FailoverConnection(options);
    this.#watches = new WatchClient(this.connection);
    this.#leases = new LeaseKeeper(this.connection);
  }

  /**
   * The endpoints in use. Assign to replace them at any time. Calls in progress on a removed endpoint are not
   * interrupted.
   */
  get endpoints(): readonly string[] {
    return this.connection.endpoints;
  }

  set endpoints(endpoints: readonly string[]) {
    this.connection.endpoints = endpoints;
  }

  /** Replaces the endpoints with the client URLs from the member list. */
  async sync(options: CallOptions = {}): Promise<void> {
    validateOptions(options, callOptionSchema, 'sync');
    const { members } = await this.connection.call(rpc.Cluster.memberList, { linearizable: true }, options);
    const urls = members.flatMap((m) => (m.isLearner ? [] : m.clientURLs));
    if (urls.length > 0) this.endpoints = urls;
  }

  /**
   * Calls any unary method of etcd's gRPC API, with failover. `rpc` lists the methods.
   *
   *   const status = await client.call(rpc.Maintenance.status, {});
   */
  call: CallLayer['call'] = async (method, request, options) => {
    const fresh = this.#watches.unconfirmed();
    const answer = await this.connection.call(method, request, options);
    if (fresh.length > 0)
      for (const watcher of fresh) watcher.startNoLaterThan(firstUnseenRevision(method.path, answer));
    return answer;
  };

  /**
   * Reads a key or a range of keys, with values, revisions and leases.
   *
   *   const { kvs, header } = await client.get('config/', { prefix: true });
   *   for (const kv of kvs) show(String(kv.key), String(kv.value), kv.modRevision);
   */
  async get(key: Bytes, options: GetOptions = {}): Promise<ClientGetResponse> {
    return (await this.call(rpc.KV.range, rangeRequest(key, options), options)) as ClientGetResponse;
  }

  /**
   * Returns all key-value pairs under a prefix, sorted by key. The prefix `''` selects every key.
   *
   *   for (const { key, value } of await client.list('config/')) show(String(key), value);
   */
  async list(prefix: Bytes, options: Omit<GetOptions, keyof KeyRangeOptions> = {}): Promise<KeyValue[]> {
    return (await this.get(prefix, { ...options, prefix: true })).kvs;
  }

  /**
   * Returns all keys under a prefix, as a Map from the full key to its value, both as strings.
   *
   *   const config = await client.listText('config/');
   *   config.get('config/colour') // 'blue'
   */
  async listText(prefix: Bytes, options: Omit<GetOptions, keyof KeyRangeOptions> = {}): Promise<Map<string, string>> {
    return new Map((await this.list(prefix, options)).map(({ key, value }) => [String(key), String(value)]));
  }

  /**
   * Returns all keys under a prefix, as a Map from the full key to its value parsed as JSON. `T` is not checked at run
   * time.
   * @throws SyntaxError that names the first key whose value is not valid JSON
   */
  async listJson<T = unknown>(
    prefix: Bytes,
    options: Omit<GetOptions, keyof KeyRangeOptions> = {},
  ): Promise<Map<string, T>> {
    return new Map((await this.list(prefix, options)).map((kv) => [String(kv.key), parseJson<T>(kv)]));
  }

  /**
   * Reads a large prefix in pages, sorted by key. All pages show one revision, which is in their `header`. A page is
   * read only when the loop asks for it, and `timeoutMs` applies to each page.
   *
   *   for await (const { kvs } of client.pages('logs/', { pageSize: 500 })) show(kvs);
   *
   * @throws EtcdError with the reason `compacted` if that revision is compacted meanwhile
   */
  pages(prefix: Bytes, options: PageOptions = {}): AsyncGenerator<ClientGetResponse, void, void> {
    validateOptions(options, pageOptions, 'pages');
    const { pageSize: limit = pageKeys, revision, keysOnly } = options;
    if (!Number.isSafeInteger(limit) || limit < 1)
      throw new TypeError(`the pageSize must be a whole number of keys, at least 1, not ${String(limit)}`);
    const range = toRequestKeyRange(toBytes(prefix, 'prefix'), { prefix: true });
    return readPages(this, { ...range, limit, revision, keysOnly }, options);
  }

  /**
   * Loads a prefix into memory, and keeps it up to date until the view or the client is closed.
   *
   *   const config = await client.view('config/', { schema: z.number() });
   *   config.get('config/workers'); // number | undefined
   *
   * @throws EtcdError if the initial read fails
   */
  view<S extends StandardSchema<unknown>>(
    prefix: Bytes,
    options: Omit<ViewOptions<SchemaOutput<S>>, 'schema' | 'parse'> & { readonly schema: S },
  ): Promise<View<SchemaOutput<S>>>;
  /** Without a schema, values are converted by `options.parse`, or are strings by default. */
  view<T = string>(prefix: Bytes, options?: ViewOptions<T>): Promise<View<T>>;
  async view<T>(prefix: Bytes, options: ViewOptions<T> = {}): Promise<View<T>> {
    return View.open(this, toRequestKeyRange(toBytes(prefix, 'prefix'), { prefix: true }), options);
  }

  /** Returns one key with its value, lease and revisions, or undefined if it does not exist. */
  async getOne(key: Bytes, options: GetOptions = {}): Promise<KeyValue | undefined> {
    return (await this.get(key, options)).kvs[0];
  }

  /** Returns a key's value as bytes, or undefined if the key does not exist. */
  async getBytes(key: Bytes, options: GetOptions = {}): Promise<Buffer | undefined> {
    return (await this.getOne(key, options))?.value;
  }

  /**
   * Returns a key's value parsed as JSON, or undefined if the key does not exist. `T` is not checked at run time.
   * @throws SyntaxError if the value is not valid JSON
   */
  async getJson<T = unknown>(key: Bytes, options: GetOptions = {}): Promise<T | undefined> {
    const kv = await this.getOne(key, options);
    return kv === undefined ? undefined : parseJson<T>(kv);
  }

  /**
   * Writes a value as JSON.
   * @throws TypeError for values that JSON cannot represent: undefined, functions, bigints,
   * circular objects
   */
  async putJson(key: Bytes, value: unknown, options: PutOptions = {}): Promise<ClientPutResponse> {
    return this.put(key, formatJson(key, value), options);
  }

  /** Returns a key's value as a string, or undefined if the key does not exist. */
  async getText(key: Bytes, options: GetOptions = {}): Promise<string | undefined> {
    const kv = await this.getOne(key, options);
    return kv === undefined ? undefined : Buffer.from(kv.value).toString('utf8');
  }

  /**
   * Writes a key.
   *
   *   await client.put('greeting', 'hello');
   *   await client.put('online/7', '', { ttl: 60 }); // deleted after a minute
   */
  async put(key: Bytes, value: Bytes, options: PutOptions = {}): Promise<ClientPutResponse> {
    validateOptions(options, putOptions, 'put');
    if (options.ttl !== undefined)
      return this.#putWithTtl(options.ttl, toBytes(key), encodePutValue(value, options), options);
    const request = {
      key: toBytes(key),
      value: encodePutValue(value, options),
      lease: options.lease,
      prevKv: options.prevKv,
      ignoreValue: options.ignoreValue,
      ignoreLease: options.ignoreLease,
    };
    return (await this.call(rpc.KV.put, request, options)) as ClientPutResponse;
  }

  async #putWithTtl(ttl: number, key: Uint8Array, value: Uint8Array, options: PutOptions): Promise<ClientPutResponse> {
    checkTtl(ttl);
    if (options.lease !== undefined || options.ignoreLease === true)
      throw new TypeError('give either ttl or lease, not both');
    const { timeoutMs, signal, metadata } = options;
    const left = withSharedTimeout({ timeoutMs, signal, metadata });
    const { ID: lease } = await this.grantLease(ttl, undefined, { timeoutMs, signal, metadata });
    try {
      return await this.put(key, value, { ...options, ...left(), ttl: undefined, lease });
    } catch (error) {
      // If the put may have taken effect, the key may now have the new lease. Revoking that lease
      // would delete the key, even one that existed before.
      if (!mayWriteHaveApplied(error)) await this.revokeLease(lease, { timeoutMs: revokeMs }).catch(() => undefined);
      throw error;
    }
  }

  /**
   * Atomically replaces a value with the result of `change`, which receives undefined if the key does not exist. If
   * another client writes the key in between, `change` runs again with the new value, so it should have no side
   * effects. The key keeps its lease.
   *
   *   const count = await client.update('visits', (old = '0') => String(Number(old) + 1));
   *
   * @returns the value that was written
   * @throws any error from `change`, or EtcdError. A write whose outcome is unknown is not retried.
   * @throws TypeError if the result would corrupt a value that is not UTF-8; use `stm` for binary values
   */
  async update(
    key: Bytes,
    change: (value: string | undefined) => string | Promise<string>,
    options: CallOptions = {},
  ): Promise<string> {
    validateOptions(options, callOptionSchema, 'update');
    if (typeof change !== 'function') throw new TypeError('update needs a function: client.update(key, (old) => …)');
    return this.#readModifyWrite(key, options, async (old) => {
      const text = old?.value.toString();
      const result = await change(text);
      const isBinary = old !== undefined && !isUtf8(old.value);
      if (isBinary && result !== text && typeof result === 'string' && result.includes('\ufffd'))
        throw new TypeError(`the value of ${keyDisplayName(key)} is not UTF-8, so update would corrupt it: use stm`);
      const value = isBinary && result === text ? old.value : result;
      return { result, write: op.put(key, value, { ignoreLease: old !== undefined }) };
    });
  }

  /**
   * Like `update`, for a JSON value. `change` may also return `skip` to write nothing, or `remove` to delete the key.
   * `T` is not checked at run time.
   *
   *   await client.updateJson<number>('stock', (count, { skip, remove }) => {
   *     if (count === undefined) return skip;
   *     return count > 1 ? count - 1 : remove;
   *   });
   *
   * @returns the key's value afterwards; undefined if it does not exist
   * @throws any error from `change`, SyntaxError if the value is not valid JSON, TypeError if `change` returns
   * undefined, or EtcdError
   */
  async updateJson<T = unknown>(
    key: Bytes,
    change: (
      value: T | undefined,
      actions: { readonly skip: symbol; readonly remove: symbol },
    ) => T | symbol | Promise<T | symbol>,
    options: CallOptions = {},
  ): Promise<T | undefined> {
    validateOptions(options, callOptionSchema, 'updateJson');
    if (typeof change !== 'function')
      throw new TypeError('updateJson needs a function: client.updateJson(key, (old) => …)');
    return this.#readModifyWrite<T | undefined>(key, options, async (old) => {
      const result = await change(old && parseJson<T>(old), updateActions);
      // Parse again, since `change` may have modified its argument.
      if (result === updateActions.skip) return { result: old && parseJson<T>(old) };
      if (result === updateActions.remove) return { result: undefined, write: op.delete(key) };
      return { result: result as T, write: op.putJson(key, result, { ignoreLease: old !== undefined }) };
    });
  }

  async #readModifyWrite<T>(
    key: Bytes,
    options: CallOptions,
    modify: (old: KeyValue | undefined) => Promise<{ readonly result: T; readonly write?: MessageInit<RequestOp> }>,
  ): Promise<T> {
    const left = withSharedTimeout(options);
    for (let attempt = 0; ; attempt++) {
      const old = await this.getOne(key, left());
      const { result, write } = await modify(old);
      const isUnchanged = compare.modRevision(key, '=', old?.modRevision ?? 0);
      if (write === undefined || (await this.txn().if(isUnchanged).then(write).commit(left())).succeeded) return result;
      await sleep(clientClock, Math.random() * Math.min(conflictPauseMsMax, 2 ** attempt));
    }
  }

  /**
   * Deletes a key or a range of keys. `deleted` in the response is the number of deleted keys.
   *
   *   await client.delete('config/', { prefix: true });
   */
  async delete(key: Bytes, options: DeleteOptions = {}): Promise<ClientDeleteResponse> {
    validateOptions(options, deleteOptions, 'delete');
    return (await this.call(
      rpc.KV.deleteRange,
      { ...toRequestKeyRange(key, options), prevKv: options.prevKv },
      options,
    )) as ClientDeleteResponse;
  }

  /**
   * Begins a transaction: either all its writes happen, or none.
   *
   *   const { succeeded } = await client
   *     .txn()
   *     .if(compare.value('stock', '=', '5'))
   *     .then(op.put('stock', '4'), op.put('order/17', 'one'))
   *     .commit();
   */
  txn(): Txn {
    return new Txn(this);
  }

  /**
   * Compacts the history before a revision. Earlier revisions can then no longer be read or watched. With `physical`,
   * resolves only after they are removed from the database.
   */
  async compact(revision: number, options: CallOptions & { readonly physical?: boolean } = {}): Promise<void> {
    validateOptions(options, { ...callOptionSchema, physical: true }, 'compact');
    await this.call(
      rpc.KV.compact,
      { revision: checkNumber(revision, 'revision'), physical: options.physical },
      options,
    );
  }

  /**
   * Watches a key or a range of keys, from now on or from `startRevision`. The watch survives lost connections and
   * member failures without missing a change. It delivers everything that this client writes after this call. To be
   * sure of seeing other clients' changes from a given moment on, await `ready`.
   *
   *   const watcher = client.watch('config/', { prefix: true });
   *   await watcher.ready;
   *   for await (const { events } of watcher)
   *     for (const { type, kv } of events) show(type === EventType.PUT ? 'put' : 'delete', String(kv.key));
   */
  watch(key: Bytes, options: WatchClientOptions = {}): Watcher {
    validateOptions(options, watchOptions, 'watch');
    return this.#watch(toRequestKeyRange(key, options), options);
  }

  /** Like `watch`, with the key and range end as etcd's API defines them. */
  watchRange(
    range: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array },
    options: Omit<WatchClientOptions, keyof KeyRangeOptions> = {},
  ): Watcher {
    validateOptions(options, watchRangeOptions, 'watchRange');
    return this.#watch(range, options);
  }

  #watch(
    range: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array },
    options: Omit<WatchClientOptions, keyof KeyRangeOptions>,
  ): Watcher {
    const filters: number[] = [];
    if (options.noPut === true) filters.push(FilterType.NOPUT);
    if (options.noDelete === true) filters.push(FilterType.NODELETE);
    const watcher = this.#watches.watch({
      ...range,
      startRevision: options.startRevision,
      prevKv: options.prevKv,
      progressNotify: options.progressNotify,
      filters,
    });
    if (options.signal !== undefined) watcher.cancelOn(options.signal);
    return watcher;
  }

  /** Asks the server for a progress notification, as `Watcher.requestProgress` does. */
  requestWatchProgress(): void {
    this.#watches.requestProgress();
  }

  /**
   * Creates a lease. Keys attached to it are deleted when it expires or is revoked.
   * @param ttlSeconds  an integer, at least 1; the server may grant a longer TTL
   */
  async grantLease(ttlSeconds: number, id?: bigint, options: CallOptions = {}): Promise<LeaseGrantResponse> {
    if (typeof ttlSeconds !== 'number' || Number.isNaN(ttlSeconds))
      throw new TypeError(`a lease needs a number of seconds, not ${String(ttlSeconds)}`);
    validateOptions(options, callOptionSchema, 'grantLease');
    return this.call(rpc.Lease.leaseGrant, { TTL: ttlSeconds, ID: id }, options);
  }

  /** Revokes a lease and deletes its keys. */
  async revokeLease(id: bigint, options: CallOptions = {}): Promise<void> {
    validateOptions(options, callOptionSchema, 'revokeLease');
    await this.call(rpc.Lease.leaseRevoke, { ID: leaseId(id) }, options);
  }

  /** Returns the remaining TTL of a lease, in seconds. With `keys`, also returns the keys attached to it. */
  async leaseTimeToLive(
    id: bigint,
    options: CallOptions & { readonly keys?: boolean } = {},
  ): Promise<LeaseTimeToLiveResponse> {
    validateOptions(options, { ...callOptionSchema, keys: 'boolean' }, 'leaseTimeToLive');
    return this.call(rpc.Lease.leaseTimeToLive, { ID: leaseId(id), keys: options.keys }, options);
  }

  /** Returns the ids of all leases. */
  async leases(options: CallOptions = {}): Promise<bigint[]> {
    validateOptions(options, callOptionSchema, 'leases');
    return (await this.call(rpc.Lease.leaseLeases, {}, options)).leases.map((l) => l.ID);
  }

  /** Keeps a lease alive until `stop` is called on the result. Set its `onLost` to be notified if the lease is lost. */
  keepLease(id: bigint, ttlSeconds: number): KeptLease {
    return this.#leases.keep(leaseId(id), ttlSeconds);
  }

  /**
   * Renews a lease once.
   * @throws LeaseExpiredError if the lease has expired or was revoked
   */
  async keepLeaseOnce(id: bigint, options: CallOptions = {}): ReturnType<LeaseKeeper['once']> {
    validateOptions(options, callOptionSchema, 'keepLeaseOnce');
    return this.#leases.once(leaseId(id), options);
  }

  /** Returns the members of the cluster, including learners. */
  async members(options: CallOptions = {}): Promise<Member[]> {
    validateOptions(options, callOptionSchema, 'members');
    return (await this.call(rpc.Cluster.memberList, { linearizable: true }, options)).members;
  }

  /** Returns the status of one member. To query a specific member, create a client with only its endpoint. */
  async status(options: CallOptions = {}): Promise<StatusResponse> {
    validateOptions(options, callOptionSchema, 'status');
    return this.call(rpc.Maintenance.status, {}, options);
  }

  /** Returns the active alarms: a member's database is full (`NOSPACE`) or corrupt (`CORRUPT`). */
  async alarms(options: CallOptions = {}): Promise<{ memberId: bigint; alarm: 'NOSPACE' | 'CORRUPT' }[]> {
    validateOptions(options, callOptionSchema, 'alarms');
    const { alarms } = await this.call(
      rpc.Maintenance.alarm,
      { action: 0, memberID: 0n, alarm: AlarmTypeValue.NONE },
      options,
    );
    return alarms.map((a) => ({
      memberId: a.memberID,
      alarm: a.alarm === AlarmTypeValue.NOSPACE ? 'NOSPACE' : 'CORRUPT',
    }));
  }

  /**
   * Cancels all calls, watches and keepalives, and closes the connections. `using client = connect()` calls this at the
   * end of the block (TypeScript 5.2, Node 24).
   */
  close(): void {
    this.#watches.close();
    this.#leases.close();
    this.connection.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.close();
    return Promise.resolve();
  }
}

/**
 * Returns the first revision that the caller has not seen yet, judging by this response: for a read, the revision after
 * the one read; for a write, the revision written. Undefined if the response implies no revision.
 */
function firstUnseenRevision(path: string, answer: unknown): number | undefined {
  const { header, deleted, responses = [] } = answer as Partial<ClientDeleteResponse & ClientTxnResponse>;
  if (header === undefined) return undefined;
  const wrote = (op: Partial<ClientTxnResponse['responses'][number]>): boolean =>
    op.responsePut !== undefined ||
    (op.responseDeleteRange?.deleted ?? 0) > 0 ||
    op.responseTxn?.responses.some(wrote) === true;
  switch (path) {
    case rpc.KV.put.path:
      return header.revision;
    case rpc.KV.deleteRange.path:
      return deleted === 0 ? header.revision + 1 : header.revision;
    case rpc.KV.txn.path:
      return responses.some(wrote) ? header.revision : header.revision + 1;
    case rpc.KV.range.path:
      return header.revision + 1;
    default:
      return undefined;
  }
}
