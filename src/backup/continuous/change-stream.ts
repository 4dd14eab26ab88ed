/**
 * Watches all changes of a cluster. Every revision has at least one change, and revisions are
 * consecutive. So a gap shows that changes were lost, whatever the reason.
 */
import { type EtcdError, WatchCanceledError } from '../../client/errors.ts';
import { AllKeysRowWatch, type AllKeysRowWatchOptions } from './rows-watch.ts';
import type { WatchedRow } from './stored-rows.ts';
import type { ChainTailChecksums } from './tail-checksums.ts';

/** The backup chain cannot be continued: a new base backup is needed. */
export class BackupChainEnded extends Error {
  readonly code = 'chain-ended';
  /** The cluster's compaction revision, if a compaction ended the chain; otherwise 0. */
  readonly compacted: number;

  constructor(message: string, compacted = 0) {
    super(message);
    this.compacted = compacted;
  }
}

/** The cluster has lost changes that were already received from it. */
export class HistoryDiverged extends BackupChainEnded {}

export interface ChangeStreamOptions extends Pick<AllKeysRowWatchOptions, 'clock' | 'connection' | 'dialMs'> {
  /** Checksums of the last recorded revisions, to verify that the watched member has the same ones. */
  readonly tail: ChainTailChecksums;
  /** Called when a batch of changes arrives, with its last revision, before `take` is called for the batch. */
  arrive?(last: number): void;
  /** Called with each new revision. */
  take(main: number, rows: readonly WatchedRow[]): void;
}

export class ChangeStream {
  readonly #options: ChangeStreamOptions;
  #watch: AllKeysRowWatch | undefined;
  /** The last compaction revision that rejected a watch; 0 if none. Up to it, the watch may omit deletions. */
  #compacted = 0;
  /** The newest revision that arrived over the current connection. */
  #seen = 0;
  /** The watch's `receivedBytes` at its last new revision. */
  #takenBytes = 0;
  #loss: EtcdError | undefined;
  /** Whether the watch lets the member split large messages into fragments. */
  #isFragmented = true;
  /** Whether the next `follow` keeps `#isFragmented` instead of resetting it to true. Set after a watch stalls. */
  #hasChosen = false;
  /** The watch was already retried without fragmentation, and no changes have arrived since. */
  #hasTried = false;

  constructor(options: ChangeStreamOptions) {
    this.#options = options;
  }

  /**
   * Watches until the connection is lost, or until `stop`. May be called again afterwards.
   * @throws BackupChainEnded if changes were compacted before they were read, or if the cluster is a different one
   * @throws EtcdError, WatchCanceledError if no member accepts the watch
   */
  async follow(): Promise<void> {
    const { tail } = this.#options;
    if (!this.#hasChosen) this.#isFragmented = true;
    this.#hasChosen = false;
    for (let from = tail.first; ;) {
      try {
        await this.#followFrom(from);
        return;
      } catch (error) {
        if (!(error instanceof WatchCanceledError) || error.compactRevision === 0) throw error;
        const compacted = error.compactRevision;
        if (compacted > tail.last)
          throw new BackupChainEnded(
            `the cluster was compacted to revision ${compacted} before the changes from ${tail.last + 1} on were read`,
            compacted,
          );
        // Start the watch at the compaction revision, not after it. If another compaction happens in the meantime, the
        // member then rejects the watch instead of silently omitting deletions.
        this.#compacted = from = compacted;
      }
    }
  }

  /** Ends `follow`. The revisions already delivered remain valid. */
  stop(): void {
    this.#watch?.end();
  }

  /**
   * Ends `follow` because the watched member delivers no changes. The next `follow` tries another member first, and
   * switches between fragmented and unfragmented watch messages (`retryUnfragmented` explains why).
   */
  switchMember(): void {
    this.#choose(!this.#isFragmented);
    this.#watch?.fail();
  }

  /**
   * Ends `follow` because pending changes do not arrive. The next call requests unfragmented messages.
   *
   * Fragments can be slow: the time etcd needs per fragment is quadratic in the number of changes, half a minute after
   * a deletion of 100,000 keys. They are still the default, since an unfragmented message can reach a gigabyte and
   * costs etcd more memory.
   * @returns false, without ending the watch, if the last such retry did not help. The cause may be a slow connection,
   * over which an unfragmented message takes even longer
   */
  retryUnfragmented(): boolean {
    if (this.#hasTried || this.#watch === undefined) return false;
    this.#choose(false);
    this.#watch.end();
    return true;
  }

  #choose(isDivided: boolean): void {
    this.#isFragmented = isDivided;
    this.#hasChosen = true;
    this.#hasTried = true;
  }

  /** Whether a member has confirmed the watch, so that new changes arrive. */
  get isOpen(): boolean {
    return this.#watch?.isConfirmed === true;
  }

  /**
   * The bytes that the current watch has received since the last new revision. This shows progress on a slow
   * connection, where one message can take minutes to arrive.
   */
  get partialBytes(): number {
    return Math.max(0, (this.#watch?.receivedBytes ?? 0) - this.#takenBytes);
  }

  /** Why the connection was last lost. Undefined if `follow` ended for another reason. */
  get loss(): EtcdError | undefined {
    return this.#loss;
  }

  /** The member that is watched; all endpoints if there is none. */
  get endpoint(): string {
    return this.#watch?.endpoint ?? this.#options.connection.endpoints.join(', ');
  }

  async #followFrom(from: number): Promise<void> {
    this.#seen = 0;
    this.#takenBytes = 0;
    const watch = new AllKeysRowWatch({
      ...this.#options,
      from,
      isDivided: this.#isFragmented,
      take: (rows) => this.#takeRows(rows),
    });
    this.#watch = watch;
    try {
      await watch.ended;
    } finally {
      this.#loss = watch.loss;
      this.#watch = undefined;
    }
  }

  #takeRows(rows: readonly WatchedRow[]): void {
    this.#options.arrive?.(rows.at(-1)?.main ?? 0);
    for (let at = 0; at < rows.length;) {
      const { main } = rows[at] as WatchedRow;
      let end = at + 1;
      while (rows[end]?.main === main) end++;
      // Most messages contain one revision.
      this.#takeRevision(main, end - at === rows.length ? rows : rows.slice(at, end));
      at = end;
    }
  }

  #takeRevision(main: number, rows: readonly WatchedRow[]): void {
    const { tail, take } = this.#options;
    if (main <= tail.last) {
      if (main > this.#compacted && !tail.matchesRevision(main, rows))
        throw new HistoryDiverged(
          `revision ${main} differs from the recorded one: the cluster was restored or recreated`,
        );
      // A compaction may have removed deletions from this revision, so a mismatch does not prove that the cluster was
      // restored. But this is the last recorded revision, so no later one can be compared instead: end the chain.
      if (main === tail.last && main === this.#compacted && !tail.matchesRevision(main, rows))
        throw new BackupChainEnded(
          `the cluster was compacted at revision ${main}, so that revision no longer matches the recorded one`,
        );
    } else if (main === tail.last + 1) {
      // The watch began before the last recorded revision, so only a filter can have left that out.
      if (this.#seen < tail.last && Math.max(tail.first, this.#compacted) < tail.last)
        throw new BackupChainEnded(
          `${this.endpoint} has skipped revision ${tail.last}, so it does not send all changes`,
        );
      if (!this.#isFragmented) this.#hasTried = false;
      this.#takenBytes = this.#watch?.receivedBytes ?? 0;
      tail.add(rows);
      take(main, rows);
    } else
      throw new HistoryDiverged(
        `revision ${tail.last + 1} is missing before ${main}: the cluster was restored or recreated`,
      );
    this.#seen = main;
  }

  /** The newest revision that arrived over the current connection; 0 if none has. */
  get seen(): number {
    return this.#seen;
  }
}
