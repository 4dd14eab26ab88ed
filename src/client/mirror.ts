/** The source side of a mirror, as in etcd's Go client. */
import type { RangeResponse } from '../api/gen/etcdserverpb.ts';
import { prefixEnd } from '../base/bytes.ts';
import { toBytes, type Bytes } from './arguments.ts';
import { checkClient, type Client } from './client.ts';
import { validateOptions, type OptionSchema, checkOptions } from './known-options.ts';
import type { Watcher } from './watcher.ts';
import { readPages } from './pages.ts';
import type { StorePosition } from './watch-continuity.ts';
import { checkArgumentCount } from './checks/ignored-arguments.ts';

/** The options of a `Syncer`. */
export interface SyncerOptions {
  /** The prefix to mirror. Default: empty, which selects every key. */
  readonly prefix?: Bytes | undefined;
  /** The revision at which the base is read. 0 (default): the current one. */
  readonly revision?: number | undefined;
}

const syncerOptions = { prefix: true, revision: 'number' } as const satisfies OptionSchema<SyncerOptions>;

/**
 * Mirrors a prefix: first all key-value pairs at one revision (the base), then every later change, without gaps or
 * duplicates.
 *
 *   const source = new Syncer(client, { prefix: 'app/' });
 *   for await (const page of source.base()) …
 *   for await (const batch of source.updates()) …
 */
export class Syncer {
  readonly #client: Client;
  readonly #key: Uint8Array;
  readonly #end: Uint8Array;
  #revision: number;
  #base: StorePosition | undefined;

  constructor(client: Client, options: SyncerOptions = {}) {
    options = checkOptions(options, arguments, 1, 'new Syncer(client, { prefix, revision })');
    checkClient(client, 'a Syncer');
    validateOptions(options, syncerOptions, 'Syncer');
    this.#client = client;
    const prefix = toBytes(options.prefix ?? '', 'prefix');
    this.#key = prefix.length === 0 ? new Uint8Array(1) : prefix;
    this.#end = prefix.length === 0 ? new Uint8Array(1) : prefixEnd(prefix);
    this.#revision = options.revision ?? 0;
  }

  /** The revision of the base; `updates` continues after it. 0 until known. */
  get revision(): number {
    return this.#revision;
  }

  /**
   * Yields pages of key-value pairs, sorted by key, all at one revision.
   * @throws EtcdError with the reason `compacted` if that revision is compacted meanwhile
   */
  async *base(): AsyncGenerator<RangeResponse, void, void> {
    checkArgumentCount(arguments, 0, 'syncer.base()');
    for await (const page of readPages(this.#client, {
      key: this.#key,
      rangeEnd: this.#end,
      revision: this.#revision,
    })) {
      this.#revision = page.header.revision;
      this.#base = page.header;
      yield page;
    }
  }

  /** Watches every change after the base. @throws TypeError if the revision of the base is not known yet */
  updates(): Watcher {
    checkArgumentCount(arguments, 0, 'syncer.updates()');
    if (this.#revision === 0)
      throw new TypeError('read the initial snapshot first, or specify a revision to watch from');
    const watcher = this.#client.watchRange(
      { key: this.#key, rangeEnd: this.#end },
      { startRevision: this.#revision + 1 },
    );
    watcher.observe(this.#base);
    return watcher;
  }
}
