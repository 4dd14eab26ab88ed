/**
 * Publish and subscribe. Each subscriber's position is stored, so that it can resume after a restart:
 *
 *   news/messages/17…      a message; messages are ordered by revision
 *   news/positions/NAME    the revision up to which a subscriber has processed messages, in decimal
 *
 * Each message is a separate key, so that compaction never removes an unread one. Messages stay until `trim` is called
 * or their `ttl` expires.
 */
import {
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
  type RangeResponse,
  type ResponseHeader,
} from '../../api/gen/etcdserverpb.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import * as rpc from '../../api/gen/methods.ts';
import { prefixEnd, utf8Text } from '../../base/bytes.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { toBytes, checkTtl, type Bytes } from '../arguments.ts';
import { checkClient, type Client } from '../client.ts';
import { compare, op } from '../txn.ts';
import { callOptionSchema, validateOptions, type OptionSchema, waitOptionSchema } from '../known-options.ts';
import type { WaitOptions } from '../concurrency/session.ts';
import { isHistoryLost } from '../errors.ts';
import { interruptibleGenerator } from '../interruptible-generator.ts';
import { confirmDeletion, createKeyIfAbsent, keyWithPrefix, uniqueTimestampName } from './keys.ts';
import { Message } from './message.ts';
import { recoverLostResponse, retryDuringOutage } from '../outage.ts';
import { responseRevision } from '../revision.ts';
import { RangeFollower } from '../range-follower.ts';
import { readCurrentKey } from '../pages.ts';
import { checkArgumentCount, usableOptions, warnIgnored } from '../checks/ignored-arguments.ts';

/** Messages that `trim` deletes in one transaction; members accept 128 operations by default. */
const trimBatch = 100;
const supersededMessage = 'another process has subscribed under this name, or the subscription was deleted';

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
 * Thrown by `Topic.subscribe` if another process has subscribed under the same name. That process resumes where this
 * one stopped.
 */
export class SupersededError extends Error {
  /** Always `superseded`. */
  readonly code = 'superseded';
  override readonly name = 'SupersededError';
}

/**
 * Durable publish and subscribe. Each subscriber receives every message in order, and resumes where it stopped after
 * being offline.
 */
export class Topic {
  readonly #client: Client;
  readonly #messages: Uint8Array;
  readonly #positions: Uint8Array;

  constructor(client: Client, name: Bytes) {
    checkArgumentCount(arguments, 2, 'new Topic(client, name)');
    checkClient(client, 'a Topic');
    this.#client = client;
    this.#messages = keyWithPrefix(name, '/messages/');
    this.#positions = keyWithPrefix(name, '/positions/');
  }

  /** Publishes a message. With `ttl`, it is deleted after that many seconds, even if unread. */
  async publish(value: Bytes, options: CallOptions & { readonly ttl?: number | undefined } = {}): Promise<void> {
    options = usableOptions(options, arguments, 1, 'topic.publish(value, { ttl })');
    validateOptions(options, { ...callOptionSchema, ttl: true }, 'publish');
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
    options = usableOptions(options, arguments, 1, 'topic.subscribe(name, { from })');
    validateOptions(options, subscribeOptions, 'subscribe');
    if (typeof subscriber !== 'string' || subscriber === '') throw new TypeError('a subscriber needs a name');
    if (!['now', 'oldest'].includes(options.from ?? 'now'))
      warnIgnored('the option from', "topic.subscribe(name, { from: 'oldest' }), or 'now'");
    return interruptibleGenerator(options.signal, (signal) => this.#follow(subscriber, options.from ?? 'now', signal));
  }

  async *#follow(subscriber: string, from: 'now' | 'oldest', signal: AbortSignal): AsyncGenerator<Message, void, void> {
    const watch = { key: this.#messages, rangeEnd: prefixEnd(this.#messages), only: 'put' } as const;
    try {
      const position = await this.#position(subscriber, from, signal);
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
        const isStored = async (kv: KeyValue | undefined): Promise<boolean> => {
          if (kv === undefined || signal.aborted) return false;
          if (!isHistory || kv.modRevision > position.readAt) return true;
          const read = (): Promise<RangeResponse> => readCurrentKey(this.#client, kv.key);
          return (await retryDuringOutage('subscribe', read, signal)).kvs.length > 0;
        };
        yield* deliver(isHistory ? step.batch.events.map(({ kv }) => kv) : step.state.kvs, isStored, position, signal);
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  /** Removes a subscriber, so that `trim` no longer waits for it. */
  async unsubscribe(subscriber: string, options: CallOptions = {}): Promise<void> {
    options = usableOptions(options, arguments, 1, 'topic.unsubscribe(name, { timeoutMs })');
    validateOptions(options, callOptionSchema, 'unsubscribe');
    const key = keyWithPrefix(this.#positions, subscriber);
    await confirmDeletion(this.#client, key, this.#client.delete(key, options), options);
  }

  /**
   * Deletes the messages that every subscriber has processed. Without subscribers, deletes nothing.
   * @returns the number of deleted messages
   */
  async trim(options: CallOptions = {}): Promise<number> {
    options = usableOptions(options, arguments, 0, 'topic.trim({ timeoutMs })');
    validateOptions(options, callOptionSchema, 'trim');
    const { kvs } = await this.#client.get(this.#positions, { ...options, prefix: true });
    if (kvs.length === 0) return 0;
    const behind = Math.min(...kvs.map((kv) => Number(utf8Text(kv.value))));
    const found = await this.#client.call(
      rpc.KV.range,
      { key: this.#messages, rangeEnd: prefixEnd(this.#messages), maxModRevision: Math.max(1, behind), keysOnly: true },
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

  #kept(revision: number, signal: AbortSignal | undefined): Promise<RangeResponse> {
    const sort = { sortOrder: SortOrder.ASCEND, sortTarget: SortTarget.MOD };
    const range = { key: this.#messages, rangeEnd: prefixEnd(this.#messages), minModRevision: revision + 1, ...sort };
    return this.#client.call(rpc.KV.range, range, { signal });
  }

  /**
   * Takes over the subscriber's stored position. For a new subscriber, stores a position immediately, so that it misses
   * no later message.
   */
  async #position(subscriber: string, from: 'now' | 'oldest', signal: AbortSignal): Promise<SubscriberPosition> {
    const key = toBytes(keyWithPrefix(this.#positions, subscriber));
    for (;;) {
      const { kvs, header } = await readCurrentKey(this.#client, key, { signal });
      const start = from === 'oldest' ? 0 : responseRevision({ header });
      const revision = kvs[0] === undefined ? start : Number(utf8Text(kvs[0].value));
      const position = new SubscriberPosition(this.#client, key, revision, kvs[0]?.modRevision ?? 0, signal);
      position.readAt = responseRevision({ header });
      if (await position.write(revision)) return position;
    }
  }
}

/**
 * Yields messages, and advances the subscriber's position after each one is processed. Restored or copied messages can
 * share a revision; the position then advances only after the last of them.
 */
async function* deliver(
  kvs: readonly KeyValue[],
  isStored: (kv: KeyValue | undefined) => Promise<boolean>,
  position: SubscriberPosition,
  signal: AbortSignal,
): AsyncGenerator<Message, void, void> {
  let isDue = await isStored(kvs[0]);
  for (const [i, kv] of kvs.entries()) {
    if (signal.aborted) return;
    if (isDue) yield new Message(kv.value, kv.modRevision);
    const next = kvs[i + 1];
    const moves: boolean = next === undefined || (isDue && next.modRevision !== kv.modRevision);
    [isDue] = await Promise.all([isStored(next), moves && position.move(kv.modRevision)]);
  }
}

/**
 * The revision up to which a subscriber has processed messages, stored in a key. Updating the key fails if another
 * process has written it since this one did.
 */
class SubscriberPosition {
  revision: number;
  /** The store's revision when the position was last read. */
  readAt = 0;
  readonly #client: Client;
  readonly #key: Uint8Array;
  #written: number;
  readonly #signal: AbortSignal;

  constructor(client: Client, key: Uint8Array, revision: number, written: number, signal: AbortSignal) {
    this.#client = client;
    this.#signal = signal;
    this.#key = key;
    this.revision = revision;
    this.#written = written;
  }

  async write(revision: number): Promise<boolean> {
    const value = String(revision);
    const send = async (again: boolean): Promise<number | undefined> => {
      const { succeeded, header, responses } = await this.#client
        .txn()
        .if(compare.modRevision(this.#key, '=', this.#written))
        .then(op.put(this.#key, value))
        .else(op.get(this.#key))
        .commit();
      if (succeeded) return responseRevision({ header });
      // The position may have been written by an earlier attempt of this call whose response was lost.
      const now = responses[0]?.responseRange?.kvs[0];
      return again && now !== undefined && utf8Text(now.value) === value ? now.modRevision : undefined;
    };
    const written = await retryDuringOutage('subscribe', send, this.#signal);
    if (written !== undefined) this.#written = written;
    return written !== undefined;
  }

  async move(revision: number): Promise<void> {
    if (!(await this.write(revision))) throw new SupersededError(supersededMessage);
    this.revision = revision;
  }

  /** Returns to the stored position, which is an earlier one after a restore. */
  async reload(): Promise<ResponseHeader | undefined> {
    const {
      kvs: [stored],
      header,
    } = await readCurrentKey(this.#client, this.#key, { signal: this.#signal });
    if (stored === undefined || stored.modRevision > this.#written) throw new SupersededError(supersededMessage);
    this.#written = stored.modRevision;
    this.revision = Number(utf8Text(stored.value));
    this.readAt = responseRevision({ header });
    return header;
  }
}
