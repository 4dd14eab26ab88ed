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
import { callOptionSchema, checkOptions } from './known-options.ts';
import type { CallLayer } from './layers/layer.ts';
import {
  type Bytes,
  toBytes,
  encodePutValue,
  type GetOptions,
  type PutOptions,
  type DeleteOptions,
  putOptions,
  deleteOptions,
  toRequestKeyRange,
  checkNumber,
  leaseId,
  optionalLeaseId,
  rangeRequest,
} from './arguments.ts';
import { formatJson } from './checks/json-values.ts';
import { checkCondition, checkOperation } from './checks/request-checks.ts';
import { checkArgumentCount } from './checks/ignored-arguments.ts';

/**
 * Builds the operations of a transaction, for `Txn.then` and `Txn.else`.
 *
 *   client.txn().then(op.put('a', '1'), op.delete('b'), op.get('c/', { prefix: true })).commit()
 */
export const op = {
  /** Writes a key. */
  put(key: Bytes, value: Bytes, o: PutOptions = {}): MessageInit<RequestOp> {
    o = checkOptions(o, arguments, 2, 'op.put(key, value, { lease })', putOptions);
    if (o.ttl !== undefined) throw new TypeError('a put in a transaction takes a lease, not a ttl');
    return {
      requestPut: {
        key: toBytes(key),
        value: encodePutValue(value, o),
        lease: optionalLeaseId(o.lease),
        prevKv: o.prevKv,
        ignoreValue: o.ignoreValue,
        ignoreLease: o.ignoreLease,
      },
    };
  },
  /** Writes a value as JSON. */
  putJson(key: Bytes, value: unknown, o: PutOptions = {}): MessageInit<RequestOp> {
    o = checkOptions(o, arguments, 2, 'op.putJson(key, value, { lease })');
    return op.put(key, formatJson(key, value, 'op.putJson'), o);
  },
  /** Reads a key or a range. The result is in `responses[n].responseRange`. */
  get(key: Bytes, o: GetOptions = {}): MessageInit<RequestOp> {
    o = checkOptions(o, arguments, 1, 'op.get(key, { prefix })');
    return { requestRange: rangeRequest(key, o) };
  },
  /** Deletes a key or a range. */
  delete(key: Bytes, o: DeleteOptions = {}): MessageInit<RequestOp> {
    o = checkOptions(o, arguments, 1, 'op.delete(key, { prefix })', deleteOptions);
    return { requestDeleteRange: { ...toRequestKeyRange(key, o), prevKv: o.prevKv } };
  },
  /** A nested transaction, with its own conditions. */
  txn(txn: Txn): MessageInit<RequestOp> {
    if (txn?.request === undefined || typeof arguments[1] === 'object')
      throw new TypeError('op.txn takes one transaction, without commit: op.txn(client.txn().if(…).then(…))');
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
  version(key: Bytes, is: Operator, version: number): MessageInit<Compare> {
    checkArgumentCount(arguments, 3, 'compare.version(key, operator, version)');
    return {
      key: toBytes(key),
      result: parseOperator(is),
      target: CompareTarget.VERSION,
      version: checkNumber(version, 'version'),
    };
  },
  /** Compares the revision at which the key was created. */
  createRevision(key: Bytes, is: Operator, createRevision: number): MessageInit<Compare> {
    checkArgumentCount(arguments, 3, 'compare.createRevision(key, operator, revision)');
    return {
      key: toBytes(key),
      result: parseOperator(is),
      target: CompareTarget.CREATE,
      createRevision: checkNumber(createRevision, 'createRevision'),
    };
  },
  /**
   * Compares the revision of the key's last write. Pass `kv.modRevision` from an earlier read to check that the key is
   * unchanged.
   */
  modRevision(key: Bytes, is: Operator, modRevision: number): MessageInit<Compare> {
    checkArgumentCount(arguments, 3, 'compare.modRevision(key, operator, revision)');
    return {
      key: toBytes(key),
      result: parseOperator(is),
      target: CompareTarget.MOD,
      modRevision: checkNumber(modRevision, 'modRevision'),
    };
  },
  /** Compares the key's value, byte by byte. */
  value(key: Bytes, is: Operator, value: Bytes): MessageInit<Compare> {
    checkArgumentCount(arguments, 3, 'compare.value(key, operator, value)');
    return {
      key: toBytes(key),
      result: parseOperator(is),
      target: CompareTarget.VALUE,
      value: toBytes(value, 'value'),
    };
  },
  /** Compares the id of the key's lease; `0n` means no lease. */
  lease(key: Bytes, is: Operator, lease: bigint): MessageInit<Compare> {
    checkArgumentCount(arguments, 3, 'compare.lease(key, operator, id)');
    return {
      key: toBytes(key),
      result: parseOperator(is),
      target: CompareTarget.LEASE,
      lease: leaseId(lease),
    };
  },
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
    conditions.forEach(checkCondition);
    this.#if = [...this.#if, ...conditions];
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
    operations.forEach(checkOperation);
    this.#then = [...this.#then, ...operations];
    return this;
  }

  /** Adds operations that run if any condition fails. */
  else(...operations: readonly MessageInit<RequestOp>[]): this {
    operations.forEach(checkOperation);
    this.#else = [...this.#else, ...operations];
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
    options = checkOptions(options, arguments, 0, 'txn.commit({ timeoutMs })', callOptionSchema);
    return this.#connection.call(rpc.KV.txn, this.request, options) as Promise<ClientTxnResponse>;
  }
}
