/** Builds transactions from conditions (`compare`) and operations (`op`). */
import {
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  type Compare,
  type RequestOp,
} from '../api/gen/etcdserverpb.ts';
import * as rpc from '../api/gen/methods.ts';
import type { MessageInit } from '../api/proto-io.ts';
import type { CallOptions } from '../wire/channel.ts';
import type { ClientTxnResponse } from './responses.ts';
import { callOptionSchema, validateOptions } from './known-options.ts';
import type { CallLayer } from './layers/layer.ts';
import {
  type Bytes,
  toBytes,
  encodePutValue,
  formatJson,
  type GetOptions,
  type PutOptions,
  type DeleteOptions,
  putOptions,
  deleteOptions,
  toRequestKeyRange,
  checkNumber,
  leaseId,
  rangeRequest,
} from './arguments.ts';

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

/** @throws TypeError */
function checkTxnParts<T extends object>(list: readonly T[]): readonly T[] {
  const wrong: unknown = list.find((part: unknown) => typeof part !== 'object' || part === null);
  if (wrong === undefined && !list.includes(undefined as never)) return list;
  throw new TypeError(
    `a transaction takes values created by compare and op, not ${wrong === null ? 'null' : typeof wrong}`,
  );
}
