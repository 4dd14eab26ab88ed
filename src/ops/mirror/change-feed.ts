/** Collects the source's transactions while the mirror writes earlier ones, so that a round trip carries many. */
import type { ResponseHeader } from '../../api/gen/etcdserverpb.ts';
import { Event_EventType as EventType } from '../../api/gen/mvccpb.ts';
import { copyMessage } from '../../base/bytes.ts';
import { Queue } from '../../base/queue.ts';
import { quote } from '../../base/text/quote.ts';
import { RangeFollower, type RangeState } from '../../client/range-follower.ts';
import type { WatchBatch } from '../../client/watcher.ts';
import { rangeOfPrefix, renameKey } from './compare.ts';
import { batchBytesMax, type Change, changeBytes } from './destination-writer.ts';
import { ContinuityLost, type MirrorSide, SideError } from './side.ts';

interface SourceTxn {
  readonly revision: number;
  readonly changes: Change[];
  bytes: number;
}

export class ChangeFeed {
  readonly #rename: (key: Uint8Array) => Uint8Array | undefined;
  readonly #follower: RangeFollower<RangeState>;
  readonly #txns = new Queue<SourceTxn>();
  #bytes = 0;
  /** Every change up to this revision was queued. */
  #revision: number;
  #failure: unknown;
  /** Resumes `take` or `#collect`. Only one of them waits at a time: for the queue to fill, or to drain. */
  #wake = (): void => {};

  constructor(source: MirrorSide, toPrefix: Uint8Array, header: ResponseHeader, signal: AbortSignal) {
    this.#rename = (key) => renameKey(key, source.prefix, toPrefix);
    this.#revision = header.revision;
    this.#follower = new RangeFollower(source.client, {
      operation: 'make-mirror',
      signal,
      from: { header, watch: rangeOfPrefix(source.prefix) },
      read: () => Promise.reject(new ContinuityLost('the watch of the source was interrupted')),
      onProgress: (revision) => this.#advance(revision),
    });
    signal.addEventListener('abort', () => this.#wake());
    this.#collect(signal).catch((error: unknown) => {
      this.#failure =
        error instanceof ContinuityLost
          ? error
          : new SideError(source, `watch the prefix ${quote(source.prefix)}`, error);
      this.#wake();
    });
  }

  /** Makes a waiting `take` return, and asks the source how far a quiet prefix has advanced. */
  poll(): void {
    this.#follower.requestProgress();
    this.#wake();
  }

  /** Returns the next transactions, possibly none, and the revision that they lead to. @throws ContinuityLost */
  async take(): Promise<{ readonly txns: readonly Change[][]; readonly revision: number }> {
    if (this.#txns.length === 0) {
      if (this.#failure !== undefined) throw this.#failure;
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
    const txns: Change[][] = [];
    let bytes = 0;
    for (let next = this.#txns.head; next !== undefined; next = this.#txns.head) {
      if (txns.length > 0 && bytes + next.bytes > batchBytesMax) break;
      this.#txns.shift();
      txns.push(next.changes);
      bytes += next.bytes;
    }
    this.#bytes -= bytes;
    this.#wake();
    return { txns, revision: this.#txns.head === undefined ? this.#revision : this.#txns.head.revision - 1 };
  }

  async #collect(signal: AbortSignal): Promise<void> {
    for await (const step of this.#follower) {
      if ('batch' in step) this.#enqueue(step.batch);
      while (this.#bytes > batchBytesMax && !signal.aborted)
        await new Promise<void>((resolve) => (this.#wake = resolve));
    }
    throw new ContinuityLost('the watch of the source has ended');
  }

  #enqueue({ events }: WatchBatch): void {
    let txn: SourceTxn | undefined;
    for (const { type, kv } of events) {
      const key = this.#rename(kv.key);
      const isLeased = kv.lease !== 0n;
      // A key with a lease is not mirrored, but it may replace one that was.
      if (key === undefined || (isLeased && kv.version === 1)) continue;
      if (txn?.revision !== kv.modRevision)
        this.#txns.push((txn = { revision: kv.modRevision, changes: [], bytes: 0 }));
      const change = {
        key,
        value: type === EventType.DELETE || isLeased ? undefined : kv.value,
        isNew: kv.version === 1,
      };
      txn.changes.push(copyMessage(change));
      txn.bytes += changeBytes(change);
      this.#bytes += changeBytes(change);
    }
    this.#advance(events.at(-1)?.kv.modRevision ?? 0);
  }

  #advance(revision: number): void {
    this.#revision = Math.max(this.#revision, revision);
    this.#wake();
  }
}
