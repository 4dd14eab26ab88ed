/**
 * The types of answers. Bytes from the wire are Buffers, so that `String(kv.key)` is text, and each
 * answer has a header.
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
/** An answer with its header: `revision`, `memberId`, `clusterId`, `raftTerm`. */
type ResponseWithHeader<T> = WithBuffers<Omit<T, 'header'>> & { header: ResponseHeader };

/**
 * A key with its value, lease and revisions. Key and value are Buffers: `String(kv.key)`,
 * `kv.value.toString('hex')`.
 */
export type KeyValue = WithBuffers<mvccpb.KeyValue>;
/** A change of a key. After a deletion, `kv` has only the key and the revision. */
export interface Event {
  /** `EventType.PUT` or `EventType.DELETE`. */
  type: mvccpb.Event_EventType;
  /** The pair after the change; after a deletion, only its key and revision. */
  kv: KeyValue;
  /** The pair before the change; only with the option `prevKv`. */
  prevKv: KeyValue | undefined;
}
/**
 * `kvs` are the pairs; `count` is the number of keys that match, ignoring `limit`; `more` is true
 * when `limit` left some out; `header.revision` is the revision that was read.
 */
export type ClientGetResponse = ResponseWithHeader<RangeResponse>;
/** `header.revision` is the revision of the write; `prevKv` is the pair before it, if requested. */
export type ClientPutResponse = ResponseWithHeader<PutResponse>;
/** `deleted` is the number of deleted keys; `prevKvs` are the deleted pairs, if requested. */
export type ClientDeleteResponse = ResponseWithHeader<DeleteRangeResponse>;
/**
 * `succeeded` says whether all conditions held. `responses` has an answer for each operation:
 * `responses[0].responseRange?.kvs` for `op.get`.
 */
export type ClientTxnResponse = ResponseWithHeader<TxnResponse>;
/** Events as they came over the wire. */
export type ClientWatchResponse = ResponseWithHeader<WatchResponse>;
