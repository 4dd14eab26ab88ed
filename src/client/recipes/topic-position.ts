/**
 * A subscriber's position in a topic. It is a revision, so it means nothing once a mirror or an import has copied its key
 * to another cluster. Such a position counts as 0, and all stored messages are delivered again.
 *
 * To detect a copy, a second key records the create revision of the position's key, which a copy changes and a snapshot
 * restore does not:
 *
 *   news/subscriptions/NAME    {"format":1,"createRevision":17}
 *
 * That key is optional: versions up to 0.7.0 neither write nor delete it, and a user may lack permission for it. A copy
 * can also get the recorded create revision, so `make-mirror --promote` resets the positions (`ops/mirror/promotion.ts`).
 *
 * Copied messages can share a revision. The position then stays just below it, and the subscription has the name up to
 * which all of them were processed, in Latin-1:
 *
 *   news/positions/NAME        41
 *   news/subscriptions/NAME    {"format":1,"createRevision":17,"progress":{"revision":42,"name":"17…"}}
 *
 * That field counts only while both keys have the same mod revision, so any other write of the position voids it.
 */
import { markOptional } from '../../api/optional-call.ts';
import type { ResponseHeader } from '../../api/gen/etcdserverpb.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { Code } from '../../api/status.ts';
import { utf8Text } from '../../base/bytes.ts';
import type { Client } from '../client.ts';
import { EtcdError } from '../errors.ts';
import { retryDuringOutage } from '../failover/outage.ts';
import { readCurrentKey } from '../pages.ts';
import { responseRevision } from '../revision.ts';
import { compare, op } from '../txn.ts';

const supersededMessage = 'another process has subscribed under this name, or the subscription was deleted';

/**
 * Thrown by `Topic.subscribe` if another process has subscribed under the same name. That process resumes where this
 * one stopped.
 */
export class SupersededError extends Error {
  /** Always `superseded`. */
  readonly code = 'superseded';
  override readonly name = 'SupersededError';
}

export interface SubscriberKeys {
  readonly position: Uint8Array;
  readonly subscription: Uint8Array;
}

/** Returns the revision up to which a subscriber has processed the messages of this cluster. */
export function decidePosition(position: KeyValue, subscription: KeyValue | undefined): number {
  const revision = Number(utf8Text(position.value));
  const recorded = findRecordedRevision(position, subscription) ?? position.createRevision;
  // A position is always written after the revision that it names.
  return revision < position.modRevision && recorded === position.createRevision ? revision : 0;
}

function findRecordedRevision(position: KeyValue, subscription: KeyValue | undefined): number | undefined {
  // An older key was left behind by an earlier subscription of that name. A copy does not look like that, since it writes
  // keys in the order of their changes or of their names.
  if (subscription === undefined || subscription.modRevision < position.createRevision) return undefined;
  return parseSubscription(subscription)?.createRevision;
}

interface Subscription {
  readonly format: 1;
  readonly createRevision: number;
  readonly progress?: { readonly revision: number; readonly name: string } | undefined;
}

/** Returns undefined for a key that is missing, or is not a subscription of a known format. */
export function parseSubscription(kv: KeyValue | undefined): Subscription | undefined {
  try {
    const parsed = kv && (JSON.parse(utf8Text(kv.value)) as Subscription);
    return parsed?.format === 1 && typeof parsed.createRevision === 'number' ? parsed : undefined;
  } catch {
    return undefined;
  }
}

/** Returns the name of the last processed message of the revision after the position, if there is one. */
function decideLastName(position: KeyValue, subscription: KeyValue | undefined): string | undefined {
  if (subscription?.modRevision !== position.modRevision) return undefined;
  const { revision, name } = parseSubscription(subscription)?.progress ?? {};
  return revision === decidePosition(position, subscription) + 1 && typeof name === 'string' ? name : undefined;
}

/** For calls on a subscription's key. Rethrows any error except a denial, or a refusal by a quota. */
export function ignoreRefusal(error: unknown): undefined {
  if (!(error instanceof EtcdError) || (error.reason !== 'permissionDenied' && error.code !== Code.ResourceExhausted))
    throw error;
}

/** Updating the position fails if another process has written it since this one did. */
export class SubscriberPosition {
  revision = 0;
  /** The store's revision when the position was last read. */
  readAt = 0;
  readonly #client: Client;
  readonly #keys: SubscriberKeys;
  readonly #signal: AbortSignal;
  /** The mod revision of the position's key. */
  #written = 0;
  #createRevision = 0;
  /** The last processed message of the revision after `revision`. */
  #lastName: string | undefined;
  #isProgressRefused = false;

  constructor(client: Client, keys: SubscriberKeys, signal: AbortSignal) {
    this.#client = client;
    this.#keys = keys;
    this.#signal = signal;
  }

  /**
   * Takes over the subscriber's stored position. For a new subscriber, stores a position immediately, so that it misses
   * no later message.
   */
  async claim(from: 'now' | 'oldest'): Promise<void> {
    // Read the subscription first. If that request came between the position's read and its write, a busy subscriber
    // would always have moved the position meanwhile.
    const subscription = await this.#readSubscription();
    for (;;) {
      const { kvs, header } = await readCurrentKey(this.#client, this.#keys.position, { signal: this.#signal });
      this.readAt = responseRevision({ header });
      if (await this.#takeOver(kvs[0], subscription, from === 'oldest' ? 0 : this.readAt)) return;
    }
  }

  async move(revision: number): Promise<void> {
    if (!(await this.#write(revision))) throw new SupersededError(supersededMessage);
  }

  /** Records a message as processed, although others of its revision are not. */
  async moveWithin(revision: number, name: string): Promise<void> {
    if ((await this.#writeProgress(revision, name)) === false) throw new SupersededError(supersededMessage);
  }

  /** Returns the name up to which the messages of a revision after the position have been processed. */
  findLastName(revision: number): string | undefined {
    return revision === this.revision + 1 ? this.#lastName : undefined;
  }

  /** Returns to the stored position, which is an earlier one after a restore. */
  async reload(): Promise<ResponseHeader | undefined> {
    const {
      kvs: [stored],
      header,
    } = await readCurrentKey(this.#client, this.#keys.position, { signal: this.#signal });
    if (stored === undefined || stored.modRevision > this.#written) throw new SupersededError(supersededMessage);
    this.readAt = responseRevision({ header });
    const isUnchanged = stored.modRevision === this.#written && utf8Text(stored.value) === String(this.revision);
    if (isUnchanged) return header;
    // The endpoints may lead to a copy by now.
    const subscription = await this.#readSubscription();
    const revision = decidePosition(stored, subscription);
    if (String(revision) === utf8Text(stored.value)) {
      [this.revision, this.#lastName] = [revision, decideLastName(stored, subscription)];
      [this.#written, this.#createRevision] = [stored.modRevision, stored.createRevision];
    } else if (!(await this.#takeOver(stored, subscription, 0))) throw new SupersededError(supersededMessage);
    return header;
  }

  /** @param start  the position if none is stored */
  async #takeOver(stored: KeyValue | undefined, subscription: KeyValue | undefined, start: number): Promise<boolean> {
    this.#written = stored?.modRevision ?? 0;
    this.#createRevision = stored?.createRevision ?? 0;
    const revision = stored === undefined ? start : decidePosition(stored, subscription);
    const lastName = stored && decideLastName(stored, subscription);
    const isResumed = lastName === undefined ? undefined : await this.#writeProgress(revision + 1, lastName);
    if (isResumed !== undefined) return isResumed;
    // The position is corrected before the subscription's key vouches for it.
    if (!(await this.#write(revision))) return false;
    this.#createRevision ||= this.#written;
    if (stored === undefined || findRecordedRevision(stored, subscription) !== stored.createRevision)
      await this.#writeSubscription(this.#createRevision);
    else if (parseSubscription(subscription)?.progress?.revision === revision + 1) {
      // The superseded process may have recorded more progress after the subscription was read.
      const name = decideLastName(stored, await this.#readSubscription());
      if (name !== undefined) await this.moveWithin(revision + 1, name);
    }
    return true;
  }

  /** Like `#write`, but returns undefined if the subscription's key cannot be written. */
  async #writeProgress(revision: number, name: string): Promise<boolean | undefined> {
    if (this.#isProgressRefused) return undefined;
    const isWritten = await this.#write(revision - 1, { revision, name }).catch(ignoreRefusal);
    this.#isProgressRefused = isWritten === undefined;
    return isWritten;
  }

  async #readSubscription(): Promise<KeyValue | undefined> {
    const read = readCurrentKey(this.#client, this.#keys.subscription, markOptional({ signal: this.#signal }));
    return (await read.catch(ignoreRefusal))?.kvs[0];
  }

  async #writeSubscription(createRevision: number): Promise<void> {
    const txn = this.#client
      .txn()
      .if(compare.createRevision(this.#keys.position, '=', createRevision))
      .then(op.put(this.#keys.subscription, JSON.stringify({ format: 1, createRevision })));
    await retryDuringOutage('subscribe', () => txn.commit(markOptional({})).catch(ignoreRefusal), this.#signal);
  }

  async #write(revision: number, progress?: Subscription['progress']): Promise<boolean> {
    const [key, value] = [this.#keys.position, String(revision)];
    const puts = [op.put(key, value)];
    if (progress !== undefined)
      puts.push(
        op.put(this.#keys.subscription, JSON.stringify({ format: 1, createRevision: this.#createRevision, progress })),
      );
    const send = async (again: boolean): Promise<number | undefined> => {
      const { succeeded, header, responses } = await this.#client
        .txn()
        .if(compare.modRevision(key, '=', this.#written))
        .then(...puts)
        .else(op.get(key))
        .commit(progress && markOptional({}));
      if (succeeded) return responseRevision({ header });
      // The position may have been written by an earlier attempt of this call whose response was lost.
      const now = responses[0]?.responseRange?.kvs[0];
      return again && now !== undefined && utf8Text(now.value) === value ? now.modRevision : undefined;
    };
    const written = await retryDuringOutage('subscribe', send, this.#signal);
    if (written !== undefined) [this.revision, this.#written, this.#lastName] = [revision, written, progress?.name];
    return written !== undefined;
  }
}
