/**
 * Leader election with the key layout of etcd's Go client, so that both libraries can take part in the same election.
 */
import type { ResponseHeader } from '../../api/gen/etcdserverpb.ts';
import { Event_EventType as EventType, type KeyValue } from '../../api/gen/mvccpb.ts';
import { equalBytes, utf8Bytes } from '../../base/bytes.ts';
import type { CallOptions } from '../../wire/channel.ts';
import type { ClientGetResponse } from '../responses.ts';
import { toBytes, type Bytes, toRequestKeyRange } from '../arguments.ts';
import { checkClient, type Client } from '../client.ts';
import { compare, op } from '../txn.ts';
import { LeaseExpiredError } from '../errors.ts';
import { LockKeyMonitor } from './lock-key-monitor.ts';
import { callOptionSchema, validateOptions, waitOptionSchema } from '../known-options.ts';
import { recoverLostResponse } from '../outage.ts';
import { joinLockQueueReliably } from './late-writes.ts';
import { interruptibleGenerator } from '../interruptible-generator.ts';
import { releaseLocalLock, setLocalLockKey, releaseLocalLockAfterDelete, acquireLocalLock } from './local-lock.ts';
import { checkSession, type Session, type WaitOptions } from './session.ts';
import { combineAbortSignals } from '../signals.ts';
import {
  deleteWaiterKey,
  lockWaiterKey,
  isRetryableDeleteError,
  waiterKeyDeleteTimeoutMs,
  waitForTurn,
} from './wait-queue.ts';
import { isSameKeyValue, RangeFollower } from '../range-follower.ts';

/**
 * Leader election under a prefix. The owner of the oldest key is the leader, and that key holds the leader's value.
 *
 *   const election = new Election(session, 'scheduler');
 *   await election.campaign('10.0.0.7'); // until elected
 *   await lead(election.lost);
 *   await election.resign();
 */
export class Election {
  readonly #session: Session;
  readonly #prefix: Uint8Array;
  #key: Uint8Array | undefined;
  #revision = 0;
  #held: LockKeyMonitor | undefined;

  constructor(session: Session, name: Bytes) {
    checkSession(session, 'an Election');
    this.#session = session;
    this.#prefix = Buffer.concat([toBytes(name, 'name'), utf8Bytes('/')]);
  }

  /** This candidate's key while it is elected or waiting, else undefined. */
  get key(): Uint8Array | undefined {
    return this.#key;
  }

  /**
   * The create revision of this candidate's key: a fencing token that increases with each leader. 0 when not elected.
   */
  get revision(): number {
    return this.#held?.revision ?? 0;
  }

  /**
   * Fires when leadership is lost: the session ended, or the key was deleted. Before `campaign` and after `resign`, the
   * signal reads as aborted, but no abort event is dispatched.
   */
  get lost(): AbortSignal {
    return this.#held?.lost ?? AbortSignal.abort(new LeaseExpiredError('not elected'));
  }

  /** Becomes a candidate, and resolves once elected. */
  async campaign(value: Bytes, options: WaitOptions = {}): Promise<void> {
    validateOptions(options, waitOptionSchema, 'campaign');
    const key = lockWaiterKey(this.#prefix, this.#session.lease);
    const wanted = toBytes(value, 'value');
    options.signal?.throwIfAborted();
    const { signal, release } = combineAbortSignals(options.signal, this.#session.lost);
    try {
      signal.throwIfAborted();
      await acquireLocalLock(this.#session, key, this, signal);
      await this.#run(key, wanted, signal);
    } finally {
      if (this.#key === undefined) releaseLocalLock(this.#session, key, this);
      release();
    }
  }

  async #run(key: Uint8Array, wanted: Uint8Array, signal: AbortSignal): Promise<void> {
    const client = this.#session.client;
    const { response, revision } = await joinLockQueueReliably(this.#session, this.#prefix, key, wanted, {
      signal,
    }).catch(async (error: unknown) => {
      if (this.#key === undefined)
        await releaseLocalLockAfterDelete(this.#session, key, this, (call) =>
          deleteWaiterKey(client, key, undefined, call),
        );
      signal.throwIfAborted();
      throw error;
    });
    this.#key = key;
    this.#revision = revision;
    if (!response.succeeded) {
      const own = response.responses[0]?.responseRange?.kvs[0];
      if (own !== undefined && !equalBytes(own.value, wanted)) await this.proclaim(wanted);
    }
    try {
      await waitForTurn(
        client,
        this.#prefix,
        { key, revision, expiredMessage: 'election: session is expired' },
        { signal },
      );
    } catch (error) {
      // After a `resign`, a newer campaign may have begun.
      if (this.#revision === revision)
        await this.resign({ timeoutMs: waiterKeyDeleteTimeoutMs }).catch(() => this.#forget(key));
      signal.throwIfAborted();
      throw error;
    }
    if (this.#held?.revision !== revision) this.#held = new LockKeyMonitor(this.#session, key, revision);
    setLocalLockKey(this.#session, key, this.#held);
  }

  /** Changes the leader's value without a new election. */
  async proclaim(value: Bytes, options: CallOptions = {}): Promise<void> {
    validateOptions(options, callOptionSchema, 'proclaim');
    const key = this.#key;
    if (key === undefined) throw new Error('election: not leader');
    const write = this.#session.client
      .txn()
      .if(compare.createRevision(key, '=', this.#revision))
      .then(op.put(key, value, { lease: this.#session.lease }))
      .commit(options);
    const response = await recoverLostResponse(write, options, async (call) => {
      const kv = await this.#session.client.getOne(key, call);
      return kv?.createRevision === this.#revision && equalBytes(kv.value, toBytes(value)) && { succeeded: true };
    });
    if (!response.succeeded) {
      this.#key = undefined;
      throw new Error('election: not leader');
    }
  }

  /**
   * Resigns as leader, or withdraws as a candidate. If no member responds, the call rejects but keeps trying in the
   * background, so another candidate can be elected as soon as a member responds again.
   */
  async resign(options: CallOptions = {}): Promise<void> {
    validateOptions(options, callOptionSchema, 'resign');
    const key = this.#key;
    if (key === undefined) return;
    const revision = this.#revision;
    const remove = (call: CallOptions): Promise<unknown> => deleteWaiterKey(this.#session.client, key, revision, call);
    // Detects whether `campaign` was called again during the deletion. The new campaign's state must not be cleared.
    const isSame = (): boolean => this.#revision === revision;
    try {
      await (this.#held?.giveUp(() => remove(options)) ?? remove(options));
    } catch (error) {
      if (!isRetryableDeleteError(error) || !isSame()) throw error;
      const left = releaseLocalLockAfterDelete(this.#session, key, this, remove);
      this.#forget(key);
      if (!(await left)) throw error;
    }
    if (isSame()) this.#forget(key);
  }

  #forget(key: Uint8Array): void {
    this.#key = undefined;
    this.#held?.end();
    this.#held = undefined;
    releaseLocalLock(this.#session, key, this);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.resign();
  }

  /** Returns the leader's key and value, or undefined if there is no leader. */
  async leader(options: CallOptions = {}): Promise<KeyValue | undefined> {
    validateOptions(options, callOptionSchema, 'leader');
    return (await getElectionLeader(this.#session.client, this.#prefix, options)).kvs[0];
  }

  /** Yields the current leader, then each new leader and each proclaimed value, in revision order. */
  observe(options: WaitOptions = {}): AsyncGenerator<KeyValue, void, void> {
    return observe(this.#session.client, this.#prefix, options);
  }
}

/** Reads the leader's key: the one with the lowest create revision under the prefix. */
export function getElectionLeader(
  client: Client,
  prefix: Uint8Array,
  options: CallOptions & { readonly revision?: number } = {},
): Promise<ClientGetResponse> {
  return client.get(prefix, { ...options, prefix: true, sort: { by: 'CREATE', order: 'ASCEND' }, limit: 1 });
}

/** Like `Election.observe`, but needs no session. `prefix` must end in a slash. */
export function observe(
  client: Client,
  prefix: Uint8Array,
  options: WaitOptions = {},
): AsyncGenerator<KeyValue, void, void> {
  checkClient(client, 'observe');
  validateOptions(options, waitOptionSchema, 'observe');
  return interruptibleGenerator(options.signal, async function* (signal) {
    for await (const { kv } of responses(client, prefix, { signal })) yield kv;
  });
}

/** A leader's key-value pair, and the header of the response that contained it. */
export interface LeaderObservation {
  readonly kv: KeyValue;
  readonly header: ResponseHeader | undefined;
}

/** Like `observe`, with headers. */
export function observeLeaderWithHeaders(
  client: Client,
  prefix: Uint8Array,
  options: WaitOptions = {},
): AsyncGenerator<LeaderObservation, void, void> {
  return interruptibleGenerator(options.signal, (signal) => responses(client, prefix, { signal }));
}

async function* responses(
  client: Client,
  prefix: Uint8Array,
  { signal }: WaitOptions,
): AsyncGenerator<LeaderObservation, void, void> {
  let leader: KeyValue | undefined;
  const follower = new RangeFollower(client, {
    operation: 'observe',
    signal,
    async read() {
      const { kvs, header } = await getElectionLeader(client, prefix, { signal });
      // Without a leader, the next key that is written under the prefix is the leader's.
      return { header, kv: kvs[0], watch: kvs[0] ? { key: kvs[0].key } : toRequestKeyRange(prefix, { prefix: true }) };
    },
    mayResume: async (revision) =>
      isSameKeyValue((await getElectionLeader(client, prefix, { signal, revision })).kvs[0], leader),
  });
  for await (const step of follower) {
    if ('state' in step) {
      const { kv, header } = step.state;
      if (kv !== undefined && !isSameKeyValue(kv, leader)) yield { kv, header };
      leader = kv;
      continue;
    }
    for (const { type, kv } of step.batch.events) {
      if (leader !== undefined && !equalBytes(kv.key, leader.key)) continue;
      if (type === EventType.DELETE) {
        follower.reread();
        break;
      }
      leader = kv;
      yield { kv, header: step.batch.raw.header };
    }
  }
}
