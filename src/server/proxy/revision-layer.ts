/**
 * Reports the revisions in the members' responses to the cache, and detects a restore: a linearizable call that returns
 * a lower revision than one seen before it was sent. A serializable read proves nothing, since its member may only be
 * lagging, so a linearizable one follows it in the background.
 */
import type { RangeRequest, ResponseHeader } from '../../api/gen/etcdserverpb.ts';
import { Election, KV, Lease, Lock, type MethodDef } from '../../api/gen/methods.ts';
import { type MessageInit, ProtoReader } from '../../api/proto-io.ts';
import type { Clock } from '../../base/clock.ts';
import { type CallLayer, PassThroughLayer } from '../../client/layers/layer.ts';
import { needsLeader } from '../../client/failover/retry.ts';
import { responseRevision } from '../../client/revision.ts';
import type { CallOptions } from '../../wire/channel.ts';
import type { RangeCache } from './range-cache.ts';

/** The shortest interval between background reads, and their timeout, ms. */
const verifyIntervalMs = 1000;
const verifyTimeoutMs = 5000;

const kvPaths = new Set([KV.range, KV.put, KV.deleteRange, KV.txn].map(({ path }) => path));
/** The other methods that write keys. Their revision need not be the latest one. */
const writerPaths = new Set(
  [Lease.leaseRevoke, ...Object.values(Lock), ...Object.values(Election)].map(({ path }) => path),
);
const headerTag = 0x0a;
const revisionTag = 0x18;

export class RevisionLayer extends PassThroughLayer {
  /** Called after a restore, before the response that revealed it is returned. */
  onRestore: ((revision: number) => void) | undefined;
  readonly #cache: RangeCache;
  readonly #clock: Pick<Clock, 'mono'>;
  #restores = 0;
  #verifiedMs = -Infinity;

  constructor(below: CallLayer, cache: RangeCache, clock: Pick<Clock, 'mono'>) {
    super(below);
    this.#cache = cache;
    this.#clock = clock;
  }

  override call<Req, Res>(method: MethodDef<Req, Res>, request: MessageInit<Req>, options?: CallOptions): Promise<Res> {
    const seen = this.#cache.storeRevision;
    const restores = this.#restores;
    const called = this.below.call(method, request, options);
    const isKv = kvPaths.has(method.path);
    if (!isKv && !writerPaths.has(method.path)) return called;
    return called.then((response) => {
      const revision =
        response instanceof Uint8Array
          ? readResponseRevision(response)
          : responseRevision(response as { readonly header?: ResponseHeader });
      if (revision >= seen || !isKv || restores !== this.#restores) this.#cache.observe(revision);
      else if (needsLeader(method as MethodDef, request)) {
        this.#restores++;
        this.#cache.reset(revision);
        this.onRestore?.(revision);
      } else if (method.path === KV.range.path) this.#verify(request as MessageInit<RangeRequest>, options);
      return response;
    });
  }

  #verify({ key }: MessageInit<RangeRequest>, { metadata }: CallOptions = {}): void {
    if (this.#clock.mono() - this.#verifiedMs < verifyIntervalMs) return;
    this.#verifiedMs = this.#clock.mono();
    this.call(KV.range, { key, countOnly: true }, { metadata, timeoutMs: verifyTimeoutMs }).catch(() => undefined);
  }
}

/** Reads the store's revision from an encoded response, without decoding the rest. Returns 0 if it has none. */
export function readResponseRevision(body: Uint8Array): number {
  if (body[0] !== headerTag) return 0;
  const reader = new ProtoReader(body);
  reader.varint32();
  for (const end = reader.messageEnd(); reader.pos < end;) {
    const tag = reader.varint32();
    if (tag === revisionTag) return reader.int64();
    reader.skip(tag);
  }
  return 0;
}
