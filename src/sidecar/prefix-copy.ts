/** A copy of a prefix in memory, always as of one revision. Unlike a `View`, it has each key's revisions and lease. */
import type { RangeResponse, ResponseHeader } from '../api/gen/etcdserverpb.ts';
import { Event_EventType as EventType, type KeyValue } from '../api/gen/mvccpb.ts';
import { bytesToLatin1, copyMessage } from '../base/bytes.ts';
import type { Client } from '../client/client.ts';
import { readPages, type KeyRange } from '../client/pages.ts';
import { RangeFollower, type RangeState } from '../client/range-follower.ts';
import type { Reporter } from './reporter.ts';

/** Keys per read. etcd counts all remaining keys for each page, so small pages make a large read quadratic. */
const pageKeys = 5000;

export class PrefixCopy {
  readonly #client: Client;
  readonly #range: KeyRange;
  readonly #timeoutMs: number;
  #header: ResponseHeader | undefined;
  #kvs = new Map<string, KeyValue>();

  constructor(client: Client, range: KeyRange, timeoutMs: number) {
    this.#client = client;
    this.#range = range;
    this.#timeoutMs = timeoutMs;
  }

  /** The contents as `get` returns them. An unchanged key is the same object as in the previous result. */
  snapshot(): RangeResponse {
    const kvs = [...this.#kvs].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, kv]) => kv);
    return { header: this.#header, kvs, more: false, count: kvs.length };
  }

  /** Replaces the contents, but only after a complete read. @throws EtcdError */
  async read(signal?: AbortSignal): Promise<RangeState> {
    const kvs = new Map<string, KeyValue>();
    let header: ResponseHeader | undefined;
    const request = { ...this.#range, limit: pageKeys };
    for await (const page of readPages(this.#client.connection, request, { signal, timeoutMs: this.#timeoutMs })) {
      header = page.header;
      for (const kv of page.kvs) kvs.set(bytesToLatin1(kv.key), copyMessage(kv));
    }
    this.#header = header;
    this.#kvs = kvs;
    return { header, watch: this.#range };
  }

  /** Follows the store through any failure. Yields after the first read, and whenever the contents may have changed. */
  async *follow(reporter: Reporter, signal: AbortSignal): AsyncGenerator<void, void, void> {
    let isStale = false;
    const follower = new RangeFollower(this.#client, {
      operation: 'view',
      retries: 'all',
      signal,
      read: () => this.read(signal),
      onStale: () => (isStale = true),
    });
    for await (const step of follower) {
      if ('batch' in step) {
        for (const { type, kv } of step.batch.events) {
          if (type === EventType.DELETE) this.#kvs.delete(bytesToLatin1(kv.key));
          else this.#kvs.set(bytesToLatin1(kv.key), copyMessage(kv));
          this.#header &&= { ...this.#header, revision: kv.modRevision };
        }
      } else if (isStale) {
        isStale = false;
        reporter.info('reconnected to the cluster');
      }
      yield;
    }
  }
}
