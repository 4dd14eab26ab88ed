/**
 * Linearizable reads without a round trip. The client takes ownership of a key that it reads, and serves further reads
 * from memory for as long as it owns the key. The owner must release a key before it can be written, so all writers
 * must use the same leasing prefix.
 *
 * The leasing key `PREFIX + key` marks the owner, and is attached to the lease of the owner's session. Another client
 * that wants to write `key` stores the value `REVOKE` there and waits until the owner deletes the leasing key. The
 * layout is that of etcd's leasing package, so both libraries can share a prefix. Ranges, reads at a revision,
 * transactions and other requests go to the members; their writes follow the same rule.
 *
 * Each leasing key of this client is either watched or being deleted. Otherwise it would block all writers.
 */
import { timerMsMax } from '../../base/timer-delay.ts';
import {
  type Compare,
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  type RangeResponse,
  type RequestOp,
  type ResponseHeader,
  type TxnRequest,
  type TxnResponse,
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
} from '../../api/gen/etcdserverpb.ts';
import { KV, type MethodDef } from '../../api/gen/methods.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { RpcError } from '../../api/status.ts';
import {
  bytesToLatin1,
  copyBytes,
  copyMessage,
  emptyBytes,
  isUnboundedRangeEnd,
  utf8Bytes,
  utf8Text,
} from '../../base/bytes.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { toBytes, type Bytes } from '../arguments.ts';
import { onHang } from '../failover/balancer.ts';
import { checkClient, Client } from '../client.ts';
import { Session } from '../concurrency/session.ts';
import { EtcdError } from '../errors.ts';
import { type CallLayer, PassThroughLayer } from './layer.ts';
import { retryDuringOutage, sendRepeatable } from '../failover/outage.ts';
import { decideRecovery, mayWriteHaveApplied } from '../failover/retry.ts';
import { cachedHeaders, responseRevision } from '../revision.ts';
import { awaitWithTimeout, waitAtMost, withSharedTimeout } from '../timers.ts';
import { followKey } from '../range-follower.ts';
import { interruptibleGenerator } from '../interruptible-generator.ts';
import { reportRetry } from '../diagnostics.ts';
import { checkArgumentCount } from '../checks/ignored-arguments.ts';

/** Maximum number of keys owned at a time: each costs a watch here, and a key in the store. */
const ownedMax = 4096;
/**
 * How long to wait before reacquiring a key that another client revoked, as in etcd's client: the key is probably being
 * written.
 */
const reacquireCooldownMs = 2000;
/**
 * TTL of the session that owns the keys: writers may have to wait this long for an owner that died.
 */
const sessionTtlSeconds = 60;
/** The shortest timeout of an acquisition, ms. It outlasts its caller, so that its outcome becomes known. */
const acquireTimeoutMsMin = 10_000;
const revokeMarker = 'REVOKE';

interface OwnedKey {
  readonly key: Uint8Array;
  /** The create revision of the leasing key. */
  readonly revision: number;
  /** Aborted when the key is no longer owned. */
  readonly ended: AbortController;
  /** The cached key-value pair; undefined if the key does not exist. */
  kv: KeyValue | undefined;
  /**
   * The number of this client's writes to the key that are in progress. Until they complete, the cached value cannot be
   * used.
   */
  changing: number;
  /** A write by this client had an unknown outcome, so the key must be read again. */
  stale: boolean;
}

interface PendingAcquisition {
  readonly id: string;
  spoiled: boolean;
}

export class LeasingLayer extends PassThroughLayer {
  readonly #prefix: Uint8Array;
  readonly #client: Client;
  readonly #owned = new Map<string, OwnedKey>();
  /** Keys that are being acquired. A concurrent write by this client invalidates the value that was read. */
  readonly #acquiring = new Set<PendingAcquisition>();
  /** Maps a key to the time when it may be acquired again. */
  readonly #cooldowns = new Map<string, number>();
  #session: Promise<Session> | undefined;
  /** The session that owns the keys, once it exists. */
  #owner: Session | undefined;
  /** The session that `#endSession` has begun to end. */
  #ending: Session | undefined;
  #header: ResponseHeader | undefined;
  #released = false;

  constructor(below: CallLayer, prefix: Bytes) {
    super(below);
    this.#prefix = copyBytes(toBytes(prefix, 'prefix'));
    this.#client = new Client(below);
  }

  /** The number of keys that are answered from memory. */
  get ownedKeys(): number {
    return this.#owned.size;
  }

  override async call<Req, Res>(
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    options?: CallOptions,
  ): Promise<Res> {
    const answer =
      (await this.#dispatch(method.path, request, options)) ?? (await this.below.call(method, request, options));
    // A cached value is still current at this revision, and a later read must not appear to be older.
    if (method.path === KV.range.path || method.path === KV.txn.path)
      this.#recordHeader((answer as TxnResponse).header);
    return answer as Res;
  }

  /** Releases all keys. Call it before `close`, or writers wait up to 60 s for the session to expire. */
  async release(): Promise<void> {
    checkArgumentCount(arguments, 0, 'client.connection.release()');
    this.#released = true;
    this.#forgetAll();
    const session = await this.#session?.catch(() => undefined);
    await session?.close().catch(() => undefined);
  }

  /** Forgets all keys at once, and tries to release them. Later reads acquire keys again. @internal */
  async dropKeys(timeoutMs: number): Promise<void> {
    this.#header = undefined;
    if (this.#owner?.lost.aborted === false) await this.#owner.close({ timeoutMs }).catch(() => undefined);
  }

  async #dispatch(path: string, request: unknown, options: CallOptions | undefined): Promise<unknown> {
    switch (path) {
      case KV.range.path:
        return this.#range(request as MessageInit<RangeRequest>, options);
      case KV.put.path: {
        // The cache must get the bytes that were sent, even if the caller reuses its buffer before the response.
        const given = request as MessageInit<PutRequest>;
        const put = { ...given, value: given.value && Buffer.from(given.value) };
        const txn = await this.#write({ success: [{ requestPut: put }] }, options, (id, owned, revision) =>
          this.#afterPut(put, id, owned, revision),
        );
        return { ...txn.responses[0]?.responsePut, header: txn.header };
      }
      case KV.deleteRange.path: {
        const del = request as MessageInit<DeleteRangeRequest>;
        const txn = await this.#write({ success: [{ requestDeleteRange: del }] }, options, (_, owned) => {
          owned.kv = undefined;
          owned.stale = false;
        });
        return { ...txn.responses[0]?.responseDeleteRange, header: txn.header };
      }
      case KV.txn.path:
        return txnWriteSpans(request as MessageInit<TxnRequest>).length === 0
          ? undefined
          : this.#write(request as MessageInit<TxnRequest>, options);
      default:
        return undefined;
    }
  }

  // ---- reads

  async #range(r: MessageInit<RangeRequest>, options: CallOptions | undefined): Promise<RangeResponse | undefined> {
    const { key } = r;
    if (key === undefined || key.length === 0 || !isPlainGet(r)) return undefined;
    const id = bytesToLatin1(key);
    // Check the session on every read: after the process was paused, a read may run before the timer that detects the
    // session's expiry.
    const owned = this.#owner?.lost.aborted === false ? this.#owned.get(id) : undefined;
    if (owned !== undefined && owned.changing === 0 && !owned.stale) return this.#responseFromCache(owned, r);
    if (r.serializable === true || this.#released || owned?.changing) return undefined;
    if (owned === undefined && (this.#owned.size >= ownedMax || this.#isCoolingDown(id))) return undefined;
    return this.#acquire(id, copyBytes(key), r, options);
  }

  #responseFromCache(owned: OwnedKey, r: MessageInit<RangeRequest>): RangeResponse {
    const { kv } = owned;
    const header = this.#header === undefined ? undefined : { ...this.#header };
    if (header !== undefined) cachedHeaders.add(header);
    const count = kv === undefined ? 0 : 1;
    if (kv === undefined || r.countOnly === true) return { header, kvs: [], more: false, count };
    const copy = r.keysOnly === true ? { ...kv, key: copyBytes(kv.key), value: emptyBytes } : copyMessage(kv);
    return { header, kvs: [copy], more: false, count };
  }

  #isCoolingDown(id: string): boolean {
    const until = this.#cooldowns.get(id);
    if (until === undefined) return false;
    if (performance.now() < until) return true;
    this.#cooldowns.delete(id);
    return false;
  }

  async #acquire(
    id: string,
    key: Uint8Array,
    r: MessageInit<RangeRequest>,
    options: CallOptions | undefined,
  ): Promise<RangeResponse | undefined> {
    const remainingOptions = withSharedTimeout(options);
    const { timeoutMs, signal, ...kept } = remainingOptions();
    const taking = { id, spoiled: false };
    this.#acquiring.add(taking);
    const { promise: hung, resolve: reportHang } = Promise.withResolvers<void>();
    const call = { ...kept, timeoutMs: timeoutMs && Math.max(timeoutMs, acquireTimeoutMsMin), [onHang]: reportHang };
    const taken = this.#take(taking, key, r, call).finally(() => this.#acquiring.delete(taking));
    const acquired = awaitWithTimeout(taken, { timeoutMs, signal });
    const response = await Promise.race([acquired, hung]);
    if (response !== undefined) return response;
    // Only a plain read leaves a frozen member.
    const read = this.below.call(KV.range, r, remainingOptions());
    return Promise.race([read, acquired.then((late) => late ?? read)]);
  }

  /** Reads a key and tries to take ownership of it in one transaction. If the key is already owned, finds its owner. */
  async #take(
    taking: PendingAcquisition,
    key: Uint8Array,
    r: MessageInit<RangeRequest>,
    options: CallOptions,
  ): Promise<RangeResponse | undefined> {
    const session = await this.#currentSession();
    const leasingKey = this.#leasingKey(key);
    const txn = await this.below
      .call(
        KV.txn,
        {
          // Never acquire a key that has a lease: it could expire without its owner being notified.
          compare: [
            { key: leasingKey, target: CompareTarget.CREATE, result: CompareResult.EQUAL, createRevision: 0 },
            { key, target: CompareTarget.LEASE, result: CompareResult.EQUAL, lease: 0n },
          ],
          success: [{ requestRange: { key } }, { requestPut: { key: leasingKey, lease: session.lease } }],
          failure: [{ requestRange: { key } }, { requestRange: { key: leasingKey } }],
        },
        options,
      )
      .catch((error: unknown) => {
        // The session's lease has expired or was revoked. Until the session notices that, reads bypass the cache.
        if (error instanceof EtcdError && error.reason === 'leaseNotFound') return undefined;
        if (mayWriteHaveApplied(error)) this.#endSession(session, leasingKey).catch(() => undefined);
        throw error;
      });
    if (txn === undefined) return undefined;
    this.#recordHeader(txn.header);
    const found = txn.responses[0]?.responseRange;
    if (found === undefined) return undefined;
    const revision = responseRevision(txn);
    const holder = txn.responses[1]?.responseRange?.kvs[0];
    const current = this.#owned.get(taking.id);
    const kv = found.kvs[0] === undefined ? undefined : copyMessage(found.kvs[0]);
    const isUsable = !taking.spoiled && !session.lost.aborted && !this.#released && (kv?.lease ?? 0n) === 0n;
    if (txn.succeeded) {
      if (current !== undefined) this.#lose(taking.id, current);
      if (isUsable) this.#own(taking.id, key, revision, kv);
      else this.#releaseKey(key, revision + 1);
    } else if (isUsable && current !== undefined && holder?.createRevision === current.revision) {
      current.kv = kv;
      current.stale = utf8Text(holder.value) === revokeMarker;
    }
    const kvs = found.kvs.map((kv) => (r.keysOnly === true ? { ...kv, value: emptyBytes } : kv));
    return { ...found, header: txn.header, kvs: r.countOnly === true ? [] : kvs };
  }

  /**
   * The leasing key may exist, or appear at any later time. Only the end of its lease rules that out. That empties the
   * cache, so it waits until the cluster can serve reads again.
   */
  async #endSession(session: Session, leasingKey: Uint8Array): Promise<void> {
    if (this.#ending === session) return;
    this.#ending = session;
    const call = { timeoutMs: acquireTimeoutMsMin };
    // `release` closes the session itself, and must not keep the process running.
    const retry = (attempt: () => Promise<unknown>, signal: AbortSignal): Promise<unknown> =>
      retryDuringOutage('leasing', async () => this.#released || attempt(), signal);
    await retry(() => this.#client.get(leasingKey, { ...call, countOnly: true }), session.lost).catch(() => undefined);
    await retry(() => session.close(call), AbortSignal.timeout(sessionTtlSeconds * 1000));
  }

  #own(id: string, key: Uint8Array, created: number, kv: KeyValue | undefined): void {
    const owned: OwnedKey = { key, revision: created, ended: new AbortController(), kv, changing: 0, stale: false };
    this.#owned.set(id, owned);
    this.#followOwnership(id, owned).catch(() => this.#giveUp(id, owned));
  }

  async #followOwnership(id: string, owned: OwnedKey): Promise<void> {
    const options = { operation: 'leasing', revision: owned.revision, signal: owned.ended.signal };
    for await (const marker of followKey(this.#client, { key: this.#leasingKey(owned.key) }, options)) {
      // Even if the marker is unchanged, a restore may have undone a write of this client.
      owned.stale = true;
      if (marker?.createRevision !== owned.revision) break;
      if (utf8Text(marker.value) === revokeMarker) return this.#giveUp(id, owned);
    }
    // Once the leasing key is no longer followed, later changes would go unnoticed: forget the cached value.
    this.#lose(id, owned);
  }

  /** Forgets a key's value and releases it. */
  #giveUp(id: string, owned: OwnedKey): void {
    if (this.#owned.get(id) !== owned) return;
    this.#lose(id, owned);
    this.#cooldowns.set(id, performance.now() + reacquireCooldownMs);
    this.#releaseKey(owned.key, owned.revision + 1);
  }

  #releaseKey(key: Uint8Array, revision: number): void {
    const leasingKey = this.#leasingKey(key);
    const request = {
      compare: [
        { key: leasingKey, target: CompareTarget.CREATE, result: CompareResult.LESS, createRevision: revision },
      ],
      success: [{ requestDeleteRange: { key: leasingKey } }],
    };
    sendRepeatable({}, (call) => this.below.call(KV.txn, request, call)).catch((error: unknown) => {
      // No member responded. A writer is waiting for the release, so retry.
      if (this.#released || this.below.closed) return;
      // Without a login, no attempt can succeed. The key ends with its session.
      if (this.#owner?.lost.aborted === true && decideRecovery(error, 'task') === 'login') return;
      reportRetry('leasing', error);
      setTimeout(() => this.#releaseKey(key, revision), 200).unref();
    });
  }

  #lose(id: string, owned: OwnedKey): void {
    if (this.#owned.get(id) !== owned) return;
    this.#owned.delete(id);
    owned.ended.abort();
  }

  #forgetAll(): void {
    for (const [id, owned] of [...this.#owned]) this.#lose(id, owned);
  }

  // ---- writes

  /**
   * Sends a write as a transaction that succeeds only if no other client owns the written keys. If that condition
   * fails, asks the owners to release the keys and tries again.
   */
  async #write(
    request: MessageInit<TxnRequest>,
    options: CallOptions | undefined,
    after?: (id: string, owned: OwnedKey, revision: number) => void,
  ): Promise<TxnResponse> {
    const spans = txnWriteSpans(request);
    const remainingOptions = withSharedTimeout(options);
    for (;;) {
      const touched = this.#ownedIn(spans);
      for (const [, owned] of touched) owned.changing++;
      for (const t of this.#acquiring) if (spans.some((s) => isKeyInSpan(t.id, s))) t.spoiled = true;
      let outcome: TxnResponse;
      /**
       * The cached keys that only this write can have changed, since no other write to them was in progress. Their
       * cache entries can be updated from this write's result.
       */
      const known: [string, OwnedKey][] = [];
      try {
        outcome = await this.below.call(
          KV.txn,
          {
            compare: spans.map((s) => this.#unownedCondition(s)),
            success: [{ requestTxn: request }],
            failure: spans.map((s) => ({ requestRange: this.#leasingSpan(s) })),
          },
          remainingOptions(),
        );
      } catch (error) {
        // The write may still be applied, but not once this client has acquired the key anew.
        if (!(error instanceof RpcError) || mayWriteHaveApplied(error))
          for (const [id, owned] of touched) this.#giveUp(id, owned);
        throw error;
      } finally {
        for (const [id, owned] of touched) {
          if (owned.changing === 1 && !owned.stale) known.push([id, owned]);
          owned.changing--;
          owned.stale = true;
        }
      }
      this.#recordHeader(outcome.header);
      const inner = outcome.responses[0]?.responseTxn;
      if (inner !== undefined) {
        for (const [id, owned] of known) after?.(id, owned, responseRevision(outcome));
        return { ...inner, header: outcome.header };
      }
      await this.#revoke(outcome, spans, remainingOptions);
    }
  }

  /**
   * Builds the transaction condition that guards a write. For one key, it checks that no other client owns the key. For
   * a range, it checks that no client at all owns a key in it, not even this client, since a range comparison cannot
   * distinguish owners.
   */
  #unownedCondition({ key, end }: KeySpan): MessageInit<Compare> {
    const owned = end.length === 0 ? this.#owned.get(bytesToLatin1(key)) : undefined;
    return {
      ...this.#leasingSpan({ key, end }),
      target: CompareTarget.CREATE,
      result: CompareResult.LESS,
      createRevision: (owned?.revision ?? 0) + 1,
    };
  }

  #ownedIn(spans: readonly KeySpan[]): [string, OwnedKey][] {
    const out: [string, OwnedKey][] = [];
    for (const span of spans) {
      const ids =
        span.end.length === 0
          ? [bytesToLatin1(span.key)]
          : [...this.#owned.keys()].filter((id) => isKeyInSpan(id, span));
      for (const id of ids) {
        const owned = this.#owned.get(id);
        if (owned !== undefined) out.push([id, owned]);
      }
    }
    return out;
  }

  /**
   * Asks the owners of the keys in a failed write to release them, and waits until they have. If the write covers a
   * range, also releases this client's own keys in it.
   */
  async #revoke(refused: TxnResponse, spans: readonly KeySpan[], remainingOptions: () => CallOptions): Promise<void> {
    // The keys of a session that has just ended are still this client's to delete.
    const session = (await this.#session) ?? this.#owner;
    for (const [i, { responseRange }] of refused.responses.entries()) {
      const isRange = (spans[i]?.end.length ?? 0) > 0;
      for (const holder of responseRange?.kvs ?? []) {
        const leasingKey = holder.key;
        const own = holder.lease === session?.lease;
        const id = bytesToLatin1(leasingKey.subarray(this.#prefix.length));
        const owned = this.#owned.get(id);
        if (own && owned !== undefined) {
          if (!isRange) continue;
          this.#giveUp(id, owned);
        }
        for (const taking of this.#acquiring) if (own && taking.id === id) taking.spoiled = true;
        const response = await this.below.call(
          KV.txn,
          {
            compare: [
              {
                key: leasingKey,
                target: CompareTarget.CREATE,
                result: CompareResult.EQUAL,
                createRevision: holder.createRevision,
              },
            ],
            success: own
              ? [{ requestDeleteRange: { key: leasingKey } }]
              : [{ requestPut: { key: leasingKey, value: utf8Bytes(revokeMarker), ignoreLease: true } }],
          },
          remainingOptions(),
        );
        if (response.succeeded && !own)
          await this.#waitDeleted(leasingKey, responseRevision(response), remainingOptions());
      }
    }
  }

  /** Resolves once the key may have been deleted, or at the timeout. The caller then tries its write again. */
  async #waitDeleted(key: Uint8Array, revision: number, { timeoutMs, signal }: CallOptions): Promise<void> {
    const changes = interruptibleGenerator(signal, (stop) =>
      followKey(this.#client, { key, only: 'delete' }, { operation: 'leasing', revision, signal: stop }),
    );
    await waitAtMost(timeoutMs ?? timerMsMax, changes.next()).finally(() => changes.return());
    signal?.throwIfAborted();
  }

  #afterPut(
    { key = emptyBytes, value = emptyBytes, lease = 0n, ...kept }: MessageInit<PutRequest>,
    id: string,
    owned: OwnedKey,
    revision: number,
  ): void {
    if (lease !== 0n) {
      // The write attached a lease to the key, so it could expire without notice: stop caching it.
      this.#giveUp(id, owned);
    } else if (kept.ignoreValue !== true && kept.ignoreLease !== true) {
      // Update the cache only if the put specifies both value and lease. After `ignoreValue` or `ignoreLease`, the key
      // must be read again.
      const { createRevision = revision, version = 0 } = owned.kv ?? {};
      owned.kv = {
        key: copyBytes(key),
        value: copyBytes(value),
        createRevision,
        modRevision: revision,
        version: version + 1,
        lease,
      };
      owned.stale = false;
    }
  }

  // ---- other methods

  #recordHeader(header: ResponseHeader | undefined): void {
    if (header !== undefined && header.revision >= responseRevision({ header: this.#header }))
      this.#header = { ...header };
  }

  #leasingKey(key: Uint8Array): Uint8Array {
    return Buffer.concat([this.#prefix, key]);
  }

  /**
   * Maps a key range to the range of its leasing (ownership) keys. An unbounded range ends at the end of the leasing
   * prefix.
   */
  #leasingSpan({ key, end }: KeySpan): { key: Uint8Array; rangeEnd: Uint8Array } {
    let rangeEnd: Uint8Array = emptyBytes;
    if (isUnboundedRangeEnd(end)) rangeEnd = Buffer.concat([this.#prefix, new Uint8Array(64).fill(0xff)]);
    else if (end.length > 0) rangeEnd = this.#leasingKey(end);
    return { key: this.#leasingKey(key), rangeEnd };
  }

  #currentSession(): Promise<Session> {
    this.#session ??= Session.create(this.#client, { ttlSeconds: sessionTtlSeconds }).then(
      (session) => {
        this.#owner = session;
        const onEnded = (): void => {
          this.#session = undefined;
          this.#forgetAll();
        };
        if (session.lost.aborted) onEnded();
        else session.lost.addEventListener('abort', onEnded);
        return session;
      },
      (error: unknown) => {
        this.#session = undefined;
        throw error;
      },
    );
    return this.#session;
  }
}

interface KeySpan {
  readonly key: Uint8Array;
  /** The range end; empty for a single key. */
  readonly end: Uint8Array;
}

/** Whether a key, given as a latin1 string, lies in the key range. */
function isKeyInSpan(id: string, { key, end }: KeySpan): boolean {
  const from = bytesToLatin1(key);
  if (end.length === 0) return id === from;
  return id >= from && (isUnboundedRangeEnd(end) || id < bytesToLatin1(end));
}

/** Whether the request is a plain read of one key's current value. */
function isPlainGet(r: MessageInit<RangeRequest>): boolean {
  const { rangeEnd, revision, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = r;
  return ![rangeEnd?.length, revision, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision].some(
    Boolean,
  );
}

/** Returns the key ranges that a transaction may write, in either branch. */
function txnWriteSpans(txn: MessageInit<TxnRequest>): KeySpan[] {
  const out: KeySpan[] = [];
  const walk = (o: MessageInit<RequestOp>): void => {
    if (o.requestPut !== undefined) out.push({ key: o.requestPut.key ?? emptyBytes, end: emptyBytes });
    else if (o.requestDeleteRange !== undefined)
      out.push({ key: o.requestDeleteRange.key ?? emptyBytes, end: o.requestDeleteRange.rangeEnd ?? emptyBytes });
    else if (o.requestTxn !== undefined) out.push(...txnWriteSpans(o.requestTxn));
  };
  for (const o of [...(txn.success ?? []), ...(txn.failure ?? [])]) walk(o);
  return out;
}

/**
 * Returns a client that caches the keys it reads, and serves linearizable reads of them from memory. Ownership of
 * cached keys is recorded under `prefix`. All programs that write these keys must use leasing with the same `prefix`.
 */
export function withLeasing(client: Client, prefix: Bytes): Client & { readonly connection: LeasingLayer } {
  checkArgumentCount(arguments, 2, 'withLeasing(client, prefix)');
  checkClient(client, 'withLeasing');
  return new Client(new LeasingLayer(client.connection, prefix)) as Client & { readonly connection: LeasingLayer };
}
