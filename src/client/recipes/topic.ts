/**
 * Publish and subscribe. Each subscriber's position is stored, so that it can resume after a restart:
 *
 *   news/messages/17…          a message; messages are ordered by revision
 *   news/positions/NAME        the revision up to which a subscriber has processed messages, in decimal
 *   news/subscriptions/NAME    detects a copied position, and holds progress within a revision; see `topic-position.ts`
 *
 * Each message is a separate key, so that compaction never removes an unread one. Messages stay until `trim` is called
 * or their `ttl` expires.
 */
import { markOptional } from '../../api/optional-call.ts';
import {
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
  type RangeResponse,
} from '../../api/gen/etcdserverpb.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import * as rpc from '../../api/gen/methods.ts';
import { bytesToLatin1, compareBytes, copyBytes, prefixEnd } from '../../base/bytes.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { checkTtl, type Bytes } from '../arguments.ts';
import { checkClient, type Client } from '../client.ts';
import { compare, op } from '../txn.ts';
import { callOptionSchema, type OptionSchema, waitOptionSchema, checkOptions } from '../known-options.ts';
import type { WaitOptions } from '../concurrency/session.ts';
import { isHistoryLost } from '../errors.ts';
import { interruptibleGenerator } from '../interruptible-generator.ts';
import { confirmDeletion, createKeyIfAbsent, keyWithPrefix, uniqueTimestampName } from './keys.ts';
import { Message } from './message.ts';
import { recoverLostResponse, retryDuringOutage } from '../failover/outage.ts';
import { decidePosition, ignoreRefusal, type SubscriberKeys, SubscriberPosition } from './topic-position.ts';
import { RangeFollower } from '../range-follower.ts';
import { readCurrentKey } from '../pages.ts';
import { checkArgumentCount, ignoredError } from '../checks/ignored-arguments.ts';

/** Messages that `trim` deletes in one transaction; members accept 128 operations, and `withLeasing` needs half. */
const trimBatch = 64;

/** The options of `Topic.subscribe`. */
export interface SubscribeOptions extends WaitOptions {
  /**
   * Where a new subscriber begins: with the next message (`now`, the default), or with the oldest
   * one that is still stored.
   */
  readonly from?: 'now' | 'oldest' | undefined;
}

const subscribeOptions = { ...waitOptionSchema, from: 'any' } as const satisfies OptionSchema<SubscribeOptions>;

/**
 * Durable publish and subscribe. Each subscriber receives every message in order, and resumes where it stopped after
 * being offline. After its keys were copied to another cluster, by a mirror or an import, it receives all stored
 * messages again.
 */
export class Topic {
  readonly #client: Client;
  readonly #messages: Uint8Array;
  readonly #positions: Uint8Array;
  readonly #subscriptions: Uint8Array;

  constructor(client: Client, name: Bytes) {
    checkArgumentCount(arguments, 2, 'new Topic(client, name)');
    checkClient(client, 'a Topic');
    this.#client = client;
    this.#messages = keyWithPrefix(name, '/messages/');
    this.#positions = keyWithPrefix(name, '/positions/');
    this.#subscriptions = keyWithPrefix(name, '/subscriptions/');
  }

  /** Publishes a message. With `ttl`, it is deleted after that many seconds, even if unread. */
  async publish(value: Bytes, options: CallOptions & { readonly ttl?: number | undefined } = {}): Promise<void> {
    options = checkOptions(options, arguments, 1, 'topic.publish(value, { ttl })', { ...callOptionSchema, ttl: true });
    const { ttl, ...call } = options;
    if (ttl !== undefined) checkTtl(ttl);
    const grant = async (rest: CallOptions): Promise<bigint | undefined> =>
      ttl === undefined ? undefined : (await this.#client.grantLease(ttl, undefined, rest)).ID;
    const lease = await recoverLostResponse(grant(call), call, grant);
    while (
      (await createKeyIfAbsent(this.#client, keyWithPrefix(this.#messages, uniqueTimestampName()), value, {
        ...call,
        lease,
      })) === undefined
    );
  }

  /**
   * Yields each stored message in order, until the signal fires. Requesting the next message marks the previous one as
   * processed. So a message is delivered again after a crash, and also after a `break` or an error in the loop. To stop
   * after a message, abort the signal instead. A message that has reached the subscriber is delivered even if it
   * expires before its turn.
   * @throws SupersededError
   */
  subscribe(subscriber: string, options: SubscribeOptions = {}): AsyncGenerator<Message, void, void> {
    options = checkOptions(options, arguments, 1, 'topic.subscribe(name, { from })', subscribeOptions);
    if (typeof subscriber !== 'string' || subscriber === '') throw new TypeError('a subscriber needs a name');
    if (!['now', 'oldest'].includes(options.from ?? 'now'))
      throw ignoredError('the option from', "topic.subscribe(name, { from: 'oldest' }), or 'now'");
    return interruptibleGenerator(options.signal, (signal) => this.#follow(subscriber, options.from ?? 'now', signal));
  }

  async *#follow(subscriber: string, from: 'now' | 'oldest', signal: AbortSignal): AsyncGenerator<Message, void, void> {
    const watch = { key: this.#messages, rangeEnd: prefixEnd(this.#messages), only: 'put' } as const;
    try {
      const position = new SubscriberPosition(this.#client, this.#keysOf(subscriber), signal);
      await position.claim(from);
      const follower = new RangeFollower(this.#client, {
        operation: 'subscribe',
        signal,
        from: { header: { revision: position.revision }, watch },
        read: async (cause) => {
          const header = await position.reload();
          // Replay the history from the position if the store still has it, since that needs less memory.
          if (!isHistoryLost(cause)) return { header: { ...header, revision: position.revision }, kvs: [], watch };
          return { ...(await this.#kept(position.revision, signal)), watch };
        },
      });
      for await (const step of follower) {
        const isHistory = 'batch' in step;
        // The history also has the messages that were deleted before the subscriber started or resumed.
        const isStored = async (kv: KeyValue): Promise<boolean> => {
          if (!isHistory || kv.modRevision > position.readAt) return true;
          const read = (): Promise<RangeResponse> => readCurrentKey(this.#client, kv.key);
          // A message that was deleted and recreated is delivered at its new revision.
          const { kvs } = await retryDuringOutage('subscribe', read, signal);
          return kvs.some(({ createRevision }) => createRevision <= kv.modRevision);
        };
        const messages = isHistory ? step.batch.events.map(({ kv }) => kv) : step.state.kvs;
        yield* deliver(messages, this.#messages, isStored, position, signal);
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  /** Removes a subscriber, so that `trim` no longer waits for it. */
  async unsubscribe(subscriber: string, options: CallOptions = {}): Promise<void> {
    options = checkOptions(options, arguments, 1, 'topic.unsubscribe(name, { timeoutMs })', callOptionSchema);
    const { position, subscription } = this.#keysOf(subscriber);
    await confirmDeletion(this.#client, position, this.#client.delete(position, options), options);
    // The name may be in use again by now.
    const txn = this.#client
      .txn()
      .if(compare.version(position, '=', 0))
      .then(op.delete(subscription));
    await confirmDeletion(this.#client, subscription, txn.commit(markOptional(options)), options).catch(ignoreRefusal);
  }

  /**
   * Deletes the messages that every subscriber has processed. Without subscribers, deletes nothing.
   * @returns the number of deleted messages
   */
  async trim(options: CallOptions = {}): Promise<number> {
    options = checkOptions(options, arguments, 0, 'topic.trim({ timeoutMs })', callOptionSchema);
    const behind = await this.#readLowestPosition(options);
    if (behind <= 0) return 0;
    const found = await this.#client.call(
      rpc.KV.range,
      { key: this.#messages, rangeEnd: prefixEnd(this.#messages), maxModRevision: behind, keysOnly: true },
      options,
    );
    let count = 0;
    for (let i = 0; i < found.kvs.length; i += trimBatch) {
      const deletions = found.kvs.slice(i, i + trimBatch).map((kv) => op.delete(kv.key));
      const txn = this.#client.txn().then(...deletions);
      // Another call may have deleted some of them.
      const write = txn
        .commit(options)
        .then(({ responses }) => responses.filter((r) => r.responseDeleteRange?.deleted));
      // Message keys are never reused, so deleting them twice is harmless.
      count += (await recoverLostResponse(write, options, (call) => txn.commit(call).then(() => deletions))).length;
    }
    return count;
  }

  async #kept(revision: number, signal: AbortSignal | undefined): Promise<RangeResponse> {
    const sort = { sortOrder: SortOrder.ASCEND, sortTarget: SortTarget.MOD };
    const range = { key: this.#messages, rangeEnd: prefixEnd(this.#messages), minModRevision: revision + 1, ...sort };
    const found = await this.#client.call(rpc.KV.range, range, { signal });
    // Copied messages can share a revision, and etcd's sort is not stable.
    found.kvs.sort((a, b) => a.modRevision - b.modRevision || compareBytes(a.key, b.key));
    return found;
  }

  #keysOf(subscriber: string): SubscriberKeys {
    return {
      position: keyWithPrefix(this.#positions, subscriber),
      subscription: keyWithPrefix(this.#subscriptions, subscriber),
    };
  }

  /** Returns the lowest position of all subscribers; 0 if there are none. */
  async #readLowestPosition(options: CallOptions): Promise<number> {
    // A subscriber corrects its position first, so the opposite order could pair a copied position with a new subscription.
    const subscriptions =
      (await this.#client.list(this.#subscriptions, markOptional(options)).catch(ignoreRefusal)) ?? [];
    const byName = new Map(subscriptions.map((kv) => [bytesToLatin1(kv.key.subarray(this.#subscriptions.length)), kv]));
    const positions = (await this.#client.list(this.#positions, options)).map((kv) =>
      decidePosition(kv, byName.get(bytesToLatin1(kv.key.subarray(this.#positions.length)))),
    );
    return positions.length === 0 ? 0 : Math.min(...positions);
  }
}

/**
 * Yields messages, and advances the subscriber's position after each one is processed. Restored or copied messages can
 * share a revision. Progress among those is recorded by name, since a compaction discards the order in which they were
 * written.
 */
async function* deliver(
  kvs: readonly KeyValue[],
  prefix: Uint8Array,
  isStored: (kv: KeyValue) => Promise<boolean>,
  position: SubscriberPosition,
  signal: AbortSignal,
): AsyncGenerator<Message, void, void> {
  const outOfOrder = findOutOfOrder(kvs);
  const nameOf = ({ key }: KeyValue): string => bytesToLatin1(key.subarray(prefix.length));
  const checkDue = async (kv: KeyValue | undefined): Promise<boolean> => {
    if (kv === undefined || signal.aborted) return false;
    const lastName = position.findLastName(kv.modRevision);
    return (lastName === undefined || nameOf(kv) > lastName) && isStored(kv);
  };
  let isDue = await checkDue(kvs[0]);
  for (const [i, kv] of kvs.entries()) {
    if (signal.aborted) return;
    if (isDue) yield new Message(copyBytes(kv.value), kv.modRevision);
    const next = kvs[i + 1];
    const move = (): Promise<void> =>
      next?.modRevision === kv.modRevision
        ? position.moveWithin(kv.modRevision, nameOf(kv))
        : position.move(kv.modRevision);
    const moves: boolean = (isDue && !outOfOrder.has(kv)) || next === undefined;
    [isDue] = await Promise.all([checkDue(next), moves && move()]);
  }
}

/** The messages that are followed by a lower name in their revision. Recording such a name would skip that one. */
function findOutOfOrder(kvs: readonly KeyValue[]): Set<KeyValue> {
  const found = new Set<KeyValue>();
  let lowest: KeyValue | undefined;
  for (const kv of kvs.toReversed())
    if (lowest?.modRevision === kv.modRevision && compareBytes(lowest.key, kv.key) < 0) found.add(kv);
    else lowest = kv;
  return found;
}
