/**
 * Response types. Bytes from the wire are Buffers, so that `String(kv.key)` returns the text, and every response has a
 * header.
 */
import type {
  DeleteRangeResponse,
  PutResponse,
  RangeResponse,
  ResponseHeader,
  TxnResponse,
  WatchResponse,
} from '../api/gen/etcdserverpb.ts';
import type * as mvccpb from '../api/gen/mvccpb.ts';

/** The same message, with every `Uint8Array` in it as a Buffer. */
export type WithBuffers<T> = T extends Uint8Array
  ? Buffer
  : T extends readonly (infer U)[]
    ? WithBuffers<U>[]
    : T extends object
      ? { [K in keyof T]: WithBuffers<T[K]> }
      : T;
/** A response with its header: `revision`, `memberId`, `clusterId`, `raftTerm`. */
type ResponseWithHeader<T> = WithBuffers<Omit<T, 'header'>> & { header: ResponseHeader };

/**
 * A key-value pair with its metadata.
 *
 * - `key`, `value`: Buffers. Convert them with `String(kv.key)` or `kv.value.toString('hex')`.
 * - `createRevision`: the revision at which the key was created.
 * - `modRevision`: the revision of the key's last write.
 * - `version`: the number of writes since the key was created.
 * - `lease`: the id of the key's lease, as a bigint; `0n` if it has none.
 */
export type KeyValue = WithBuffers<mvccpb.KeyValue>;
/** A change to a key, delivered by a watch. */
export interface Event {
  /** `EventType.PUT` or `EventType.DELETE`. */
  type: mvccpb.Event_EventType;
  /** The key-value pair after the change. For a deletion, only the key and `modRevision` are set. */
  kv: KeyValue;
  /** The previous key-value pair; only with the option `prevKv`. */
  prevKv: KeyValue | undefined;
}
/**
 * The result of `Client.get`.
 *
 * - `kvs`: the keys that were found, each a `KeyValue`.
 * - `count`: the number of matching keys, regardless of `limit`.
 * - `more`: true if `limit` cut the result short.
 * - `header`: the store's `revision` at the time of the read, with `memberId`, `clusterId` and `raftTerm`.
 */
export type ClientGetResponse = ResponseWithHeader<RangeResponse>;
/**
 * The result of `Client.put`.
 *
 * - `header.revision`: the revision of the write.
 * - `prevKv`: the previous `KeyValue`, if requested.
 */
export type ClientPutResponse = ResponseWithHeader<PutResponse>;
/**
 * The result of `Client.delete`.
 *
 * - `deleted`: the number of deleted keys.
 * - `prevKvs`: the deleted keys, each a `KeyValue`, if requested.
 * - `header.revision`: the store's revision after the deletion.
 */
export type ClientDeleteResponse = ResponseWithHeader<DeleteRangeResponse>;
/**
 * The result of `Txn.commit`.
 *
 * - `succeeded`: true if all conditions held.
 * - `responses`: one entry for each operation that ran, such as `responses[0].responseRange?.kvs` for `op.get`.
 * - `header.revision`: the store's revision after the transaction.
 */
export type ClientTxnResponse = ResponseWithHeader<TxnResponse>;
/** etcd's `WatchResponse` message as it was received, with keys and values as Buffers. */
export type ClientWatchResponse = ResponseWithHeader<WatchResponse>;
