/** The keys that one attempt of `stm` has read, all at one revision. */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { bytesToLatin1 } from '../../base/bytes.ts';
import type { CallOptions } from '../../wire/channel.ts';
import type { Client } from '../client.ts';
import { EtcdError } from '../errors.ts';
import { readCurrentKey } from '../pages.ts';
import { cachedHeaders, responseRevision } from '../revision.ts';
import { compare } from '../txn.ts';

interface Read {
  readonly key: Uint8Array;
  readonly kv: KeyValue | undefined;
}

export class ReadSet {
  /** Whether the revision is compacted or in the past. An error of the callback then leads to another attempt. */
  isOutdated = false;
  readonly #client: Client;
  readonly #options: CallOptions;
  /** Indexed by the key's bytes as latin1. */
  readonly #reads = new Map<string, Read>();
  /** 0 until a member has answered a read. */
  #revision = 0;
  /** The first reads, if a leasing cache answered them. That cache does not know the current revision. */
  readonly #cached: Read[] = [];
  #cachedRevision = 0;
  #cacheCheck: Promise<void> | undefined;

  constructor(client: Client, options: CallOptions) {
    this.#client = client;
    this.#options = options;
  }

  get size(): number {
    return this.#reads.size;
  }

  /** The conditions that no key has changed since it was read. */
  get conditions(): ReturnType<typeof compare.modRevision>[] {
    return [...this.#reads.values()].map(({ key, kv }) => compare.modRevision(key, '=', kv?.modRevision ?? 0));
  }

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    const name = bytesToLatin1(key);
    while (!this.#reads.has(name)) {
      const at = this.#revision;
      const read =
        at === 0 && this.size > 0
          ? readCurrentKey(this.#client, key, this.#options)
          : this.#client.get(key, { ...this.#options, revision: at });
      const response = await read.catch((error: unknown) => {
        this.isOutdated ||= error instanceof EtcdError && error.reason === 'compacted';
        throw error;
      });
      const result = { key, kv: response.kvs[0] };
      if (response.header !== undefined && cachedHeaders.has(response.header)) {
        if (this.#revision !== 0) continue;
        this.#reads.set(name, result);
        this.#cached.push(result);
        this.#cachedRevision ||= responseRevision(response);
        break;
      }
      this.#revision ||= responseRevision(response);
      if (this.#cached.length > 0) await (this.#cacheCheck ??= this.#checkCached());
      // If several first reads overlap, the earliest response chooses the revision.
      if ((at || responseRevision(response)) === this.#revision) this.#reads.set(name, result);
    }
    return this.#reads.get(name)?.kv?.value;
  }

  async #checkCached(): Promise<void> {
    const reads = this.#cached.map(({ key }) => this.#client.getOne(key, this.#options));
    const current = await Promise.all(reads).catch((error: unknown) => {
      // The callback may retry its read.
      this.#cacheCheck = undefined;
      throw error;
    });
    if (this.#cached.every(({ kv }, i) => kv?.modRevision === current[i]?.modRevision)) return;
    // The commit will fail, but until then the callback must see values that belong together.
    this.#revision = this.#cachedRevision;
    this.isOutdated = true;
  }
}
