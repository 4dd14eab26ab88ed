/**
 * Monotonic reads. A lagging member may return stale data for a serializable read. This layer discards a response that
 * is older than one already seen, and tries other members.
 */
import type { ResponseHeader } from '../../api/gen/etcdserverpb.ts';
import { KV, type MethodDef } from '../../api/gen/methods.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { checkClient, Client } from '../client.ts';
import { PassThroughLayer } from './layer.ts';
import { responseRevision } from '../revision.ts';
import { pauseCall } from '../timers.ts';
import { isWriteRequest } from '../failover/retry.ts';
import { continuityChecks } from '../watch-continuity.ts';
import { checkArgumentCount } from '../checks/ignored-arguments.ts';

/** Attempts per endpoint before a read fails, as in etcd's client. */
const triesPerEndpoint = 5;
/** Pause after all endpoints were asked, so that a lagging member can catch up. */
const pauseMs = 20;

/** Thrown by a `withOrdering` client if no member has reached the latest revision that the client has seen. */
export class OrderViolationError extends Error {
  /** Always `order-violation`. */
  readonly code = 'order-violation';

  constructor() {
    super('etcdclient: no cluster members have a revision higher than the previously received revision');
  }
}

const revisionTrackedPaths = new Set([KV.put.path, KV.deleteRange.path, KV.range.path, KV.txn.path]);

export class OrderingLayer extends PassThroughLayer {
  #seen = 0;

  /** The highest revision seen. */
  get revision(): number {
    return this.#seen;
  }

  /** Continues at the revision of a restored store. @internal */
  reset(revision: number): void {
    this.#seen = revision;
  }

  override async call<Req, Res>(
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    options?: CallOptions,
  ): Promise<Res> {
    // A watch's continuity check must see that the store went back.
    if (!revisionTrackedPaths.has(method.path) || continuityChecks.has(request as object))
      return this.below.call(method, request, options);
    const mustReach = this.#seen;
    const giveUp = options?.timeoutMs === undefined ? Infinity : performance.now() + options.timeoutMs;
    for (let tries = 1; ; tries++) {
      const left = giveUp - performance.now();
      const answer = await this.below.call(
        method,
        request,
        left === Infinity ? options : { ...options, timeoutMs: Math.max(1, left) },
      );
      const revision = responseRevision(answer as { readonly header?: ResponseHeader });
      // Only reads can be stale. A write has a lower revision only after a restore, and must not be repeated.
      if (revision >= Math.min(mustReach, this.#seen) || isWriteRequest(method as MethodDef, request)) {
        this.#seen = Math.max(this.#seen, revision);
        return answer;
      }
      const endpoints = Math.max(1, this.endpoints.length);
      if (tries >= triesPerEndpoint * endpoints) throw new OrderViolationError();
      if (tries % endpoints === 0) await pauseCall(pauseMs, options?.signal);
    }
  }
}

/**
 * Returns a client whose reads never return older data than an earlier read did. It shares the connection of `client`.
 */
export function withOrdering(client: Client): Client {
  checkArgumentCount(arguments, 1, 'withOrdering(client)');
  checkClient(client, 'withOrdering');
  return new Client(new OrderingLayer(client.connection));
}
