/**
 * A namespace: adds a prefix to every key that a client sends, and removes it from every key that it receives.
 *
 *   const inside = withNamespace(client, 'tenant-7/');
 *   await inside.put('a', '1'); // writes tenant-7/a
 *
 * Ranges stay within the namespace: an open-ended range stops at the end of the prefix. Lock and election names are
 * prefixed too.
 */
import type {
  Compare,
  DeleteRangeRequest,
  DeleteRangeResponse,
  LeaseTimeToLiveResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  RangeStreamResponse,
  RequestOp,
  ResponseOp,
  TxnRequest,
  TxnResponse,
  WatchRequest,
  WatchResponse,
} from '../../api/gen/etcdserverpb.ts';
import * as rpc from '../../api/gen/methods.ts';
import type { MethodDef } from '../../api/gen/methods.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { History, type WrittenRequest } from '../../api/gen/tsetcdpb.ts';
import type { CampaignResponse, LeaderResponse } from '../../api/gen/v3electionpb.ts';
import type { LockResponse } from '../../api/gen/v3lockpb.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { errors, RpcError } from '../../api/status.ts';
import { emptyBytes, hasPrefix, isUnboundedRangeEnd, prefixEnd } from '../../base/bytes.ts';
import type { CallOptions, ClientStream } from '../../wire/channel.ts';
import { toBytes, type Bytes } from '../arguments.ts';
import { checkClient, Client } from '../client.ts';
import { EtcdError } from '../errors.ts';
import { type CallerIdentity, type CallLayer, PassThroughLayer, type OpenedStream } from './layer.ts';
import { BorrowedLayer } from './borrowed.ts';
import { validateOptions, checkOptions } from '../known-options.ts';

const zeroKey = new Uint8Array(1);

/**
 * Translates the messages of one method; a missing function leaves the message unchanged. Responses are modified in
 * place, since they are not shared.
 */
interface Translation {
  readonly request?: (request: never) => unknown;
  readonly response?: (response: never) => void;
}

/** Translates requests and answers between keys without the prefix and keys with it. */
export class NamespaceTranslator {
  readonly prefix: Uint8Array;
  readonly #end: Uint8Array;
  readonly #byPath = new Map<string, Translation>();

  constructor(prefix: Uint8Array) {
    this.prefix = prefix;
    this.#end = prefixEnd(prefix);
    const name = (r: MessageInit<{ name: Uint8Array }>): unknown => ({ ...r, name: this.key(r.name) });
    const leader = (r: MessageInit<{ leader: { name: Uint8Array; key: Uint8Array } }>): unknown => ({
      ...r,
      leader:
        r.leader === undefined
          ? undefined
          : { ...r.leader, name: this.key(r.leader.name), key: this.key(r.leader.key) },
    });
    const on = (method: { readonly path: string }, translation: Translation): void =>
      void this.#byPath.set(method.path, translation);
    on(rpc.KV.range, {
      request: (r: MessageInit<RangeRequest>) => this.#range(requireKey(r)),
      response: (r: RangeResponse) => this.#stripKvs(r.kvs),
    });
    on(rpc.KV.rangeStream, {
      request: (r: MessageInit<RangeRequest>) => this.#range(requireKey(r)),
      response: (r: RangeStreamResponse) => this.#stripKvs(r.rangeResponse?.kvs ?? []),
    });
    on(rpc.KV.put, {
      request: (r: MessageInit<PutRequest>) => this.#put(requireKey(r)),
      response: (r: PutResponse) => this.#stripKv(r.prevKv),
    });
    on(rpc.KV.deleteRange, {
      request: (r: MessageInit<DeleteRangeRequest>) => this.#range(requireKey(r)),
      response: (r: DeleteRangeResponse) => this.#stripKvs(r.prevKvs),
    });
    on(rpc.KV.txn, {
      request: (r: MessageInit<TxnRequest>) => this.#txn(r),
      response: (r: TxnResponse) => this.#txnResponse(r),
    });
    on(rpc.Watch.watch, {
      request: (r: MessageInit<WatchRequest>) => this.#watch(r),
      response: (r: WatchResponse) => this.#events(r),
    });
    on(rpc.Lease.leaseTimeToLive, { response: (r: LeaseTimeToLiveResponse) => this.#keys(r) });
    on(History.written, {
      request: (r: MessageInit<WrittenRequest>) => ({
        ...r,
        key: this.key(r.key),
        keys: r.keys?.map((key) => this.key(key)),
      }),
    });
    on(rpc.Lock.lock, { request: name, response: (r: LockResponse) => void (r.key = this.strip(r.key)) });
    on(rpc.Lock.unlock, { request: (r: MessageInit<{ key: Uint8Array }>) => ({ ...r, key: this.key(r.key) }) });
    on(rpc.Election.campaign, {
      request: name,
      response: (r: CampaignResponse) => {
        if (r.leader === undefined) return;
        r.leader.name = this.strip(r.leader.name);
        r.leader.key = this.strip(r.leader.key);
      },
    });
    on(rpc.Election.proclaim, { request: leader });
    on(rpc.Election.resign, { request: leader });
    on(rpc.Election.leader, { request: name, response: (r: LeaderResponse) => this.#stripKv(r.kv) });
    on(rpc.Election.observe, { request: name, response: (r: LeaderResponse) => this.#stripKv(r.kv) });
  }

  /**
   * Adds the prefix to a request's keys.
   * @throws EtcdError if the key is empty, which the server would not notice once the prefix is added
   */
  request<Req>(method: MethodDef<Req, never> | { readonly path: string }, request: MessageInit<Req>): MessageInit<Req> {
    const fn = this.#byPath.get(method.path)?.request;
    return fn === undefined ? request : (fn(request as never) as MessageInit<Req>);
  }

  /** Removes the prefix from the keys of a response, in place. */
  response<Res>(method: { readonly path: string }, response: Res): Res {
    this.#byPath.get(method.path)?.response?.(response as never);
    return response;
  }

  key(key: Uint8Array | undefined): Uint8Array {
    return key === undefined || key.length === 0 ? this.prefix : Buffer.concat([this.prefix, key]);
  }

  /** Adds the prefix to a range end. An unbounded range ends at the end of the prefix. */
  end(end: Uint8Array | undefined): Uint8Array {
    if (end === undefined || end.length === 0) return emptyBytes;
    return isUnboundedRangeEnd(end) ? this.#end : Buffer.concat([this.prefix, end]);
  }

  strip(key: Uint8Array): Uint8Array {
    return key.subarray(this.prefix.length);
  }

  #range<T extends { readonly key?: Uint8Array | undefined; readonly rangeEnd?: Uint8Array | undefined }>(r: T): T {
    return { ...r, key: this.key(r.key), rangeEnd: this.end(r.rangeEnd) };
  }

  #put(r: MessageInit<PutRequest>): MessageInit<PutRequest> {
    return { ...r, key: this.key(r.key) };
  }

  #txn(r: MessageInit<TxnRequest>): MessageInit<TxnRequest> {
    return {
      compare: (r.compare ?? []).map((c: MessageInit<Compare>) => this.#range(c)),
      success: (r.success ?? []).map((o) => this.#op(o)),
      failure: (r.failure ?? []).map((o) => this.#op(o)),
    };
  }

  #op(o: MessageInit<RequestOp>): MessageInit<RequestOp> {
    if (o.requestRange !== undefined) return { requestRange: this.#range(requireKey(o.requestRange)) };
    if (o.requestPut !== undefined) return { requestPut: this.#put(requireKey(o.requestPut)) };
    if (o.requestDeleteRange !== undefined)
      return { requestDeleteRange: this.#range(requireKey(o.requestDeleteRange)) };
    return o.requestTxn === undefined ? o : { requestTxn: this.#txn(o.requestTxn) };
  }

  #watch(r: MessageInit<WatchRequest>): MessageInit<WatchRequest> {
    const create = r.createRequest;
    if (create === undefined) return r;
    const key = create.key === undefined || create.key.length === 0 ? zeroKey : create.key;
    return { createRequest: this.#range({ ...create, key }) };
  }

  #stripKv(kv: KeyValue | undefined): void {
    if (kv !== undefined) kv.key = this.strip(kv.key);
  }

  #stripKvs(kvs: readonly KeyValue[]): void {
    for (const kv of kvs) kv.key = this.strip(kv.key);
  }

  #txnResponse(r: TxnResponse): void {
    for (const o of r.responses) this.#opResponse(o);
  }

  #opResponse(o: ResponseOp): void {
    if (o.responseRange !== undefined) this.#stripKvs(o.responseRange.kvs);
    else if (o.responsePut !== undefined) this.#stripKv(o.responsePut.prevKv);
    else if (o.responseDeleteRange !== undefined) this.#stripKvs(o.responseDeleteRange.prevKvs);
    else if (o.responseTxn !== undefined) this.#txnResponse(o.responseTxn);
  }

  #events(r: WatchResponse): void {
    for (const e of r.events) {
      this.#stripKv(e.kv);
      this.#stripKv(e.prevKv);
    }
  }

  /** Filters a lease's key list to the keys in the namespace, and removes their prefix. */
  #keys(r: LeaseTimeToLiveResponse): void {
    const { prefix } = this;
    r.keys = r.keys.filter((k) => hasPrefix(k, prefix)).map((k) => this.strip(k));
  }
}

/** Rejects an empty key: with the prefix, it would become a valid one. @throws EtcdError */
function requireKey<T extends { readonly key?: Uint8Array | undefined }>(r: T): T {
  if (r.key === undefined || r.key.length === 0) throw new EtcdError(new RpcError(errors.emptyKey), '');
  return r;
}

export class NamespaceLayer extends PassThroughLayer {
  readonly #namespace: NamespaceTranslator;

  constructor(below: CallLayer, namespace: NamespaceTranslator) {
    super(below);
    this.#namespace = namespace;
  }

  /** @internal */
  override get identity(): CallerIdentity | undefined {
    const below = this.below.identity;
    return below && { ...below, namespace: Buffer.concat([below.namespace, this.#namespace.prefix]) };
  }

  override async call<Req, Res>(
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    options?: CallOptions,
  ): Promise<Res> {
    const answer = await this.below.call(method, this.#namespace.request(method, request), options);
    return this.#namespace.response(method, answer);
  }

  override async stream<Req, Res>(method: MethodDef<Req, Res>, options?: CallOptions): Promise<OpenedStream<Req, Res>> {
    const opened = await this.below.stream(method, options);
    return { ...opened, stream: new NamespaceStream(this.#namespace, method, opened.stream) };
  }
}

class NamespaceStream<Req, Res> implements ClientStream<Req, Res> {
  readonly #namespace: NamespaceTranslator;
  readonly #method: MethodDef<Req, Res>;
  readonly #below: ClientStream<Req, Res>;

  constructor(namespace: NamespaceTranslator, method: MethodDef<Req, Res>, below: ClientStream<Req, Res>) {
    this.#namespace = namespace;
    this.#method = method;
    this.#below = below;
  }

  send(request: MessageInit<Req>): void {
    this.#below.send(this.#namespace.request(this.#method, request));
  }

  halfClose(): void {
    this.#below.halfClose();
  }

  cancel(): void {
    this.#below.cancel();
  }

  get onMessage(): ((message: Res) => void) | undefined {
    return this.#below.onMessage;
  }

  set onMessage(fn: ((message: Res) => void) | undefined) {
    this.#below.onMessage = fn === undefined ? undefined : (m) => fn(this.#namespace.response(this.#method, m));
  }

  get onEnd(): ClientStream<Req, Res>['onEnd'] {
    return this.#below.onEnd;
  }

  set onEnd(fn: ClientStream<Req, Res>['onEnd']) {
    this.#below.onEnd = fn;
  }

  pause(): void {
    this.#below.pause();
  }

  resume(): void {
    this.#below.resume();
  }
}

/**
 * Returns a client that adds `prefix` to every key that it sends, and removes it from every key that it receives. It
 * shares the connection of `client`: closing one closes both. With `closeParent: false`, closing the returned client
 * ends only its own calls, watches and keepalives.
 *
 *   await withNamespace(client, 'tenant-7/').put('a', '1'); // writes tenant-7/a
 */
export function withNamespace(
  client: Client,
  prefix: Bytes,
  options: { readonly closeParent?: boolean | undefined } = {},
): Client {
  options = checkOptions(options, arguments, 2, 'withNamespace(client, prefix, { closeParent })');
  checkClient(client, 'withNamespace');
  validateOptions(options, { closeParent: 'boolean' }, 'withNamespace');
  const before = toBytes(prefix, 'prefix');
  const parent = options.closeParent === false ? new Client(new BorrowedLayer(client.connection)) : client;
  return before.length === 0
    ? parent
    : new Client(new NamespaceLayer(parent.connection, new NamespaceTranslator(before)));
}
