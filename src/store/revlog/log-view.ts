/**
 * A consistent point-in-time view of the store. Rows are read from a snapshot of the log. The other buckets are read
 * from the index, with any later changes undone.
 */
import { invariant } from '../../base/invariant.ts';
import type { ConfState } from '../../raft/types.ts';
import type { Backend, BackendView, BucketName, RowScan, RowScanOptions } from '../backend.ts';
import { bucketNameToNumber } from '../bucket-numbers.ts';
import type { LogScan, LogSnapshot } from './recovery/log-scan.ts';
import { encodeConfStateJson, encodeMetaIndex } from './meta.ts';

export type ViewScanOptions = RowScanOptions & { readonly from?: number };

export interface BucketEntrySource extends Pick<
  Backend,
  'consistentIndex' | 'consistentTerm' | 'confState' | 'entries'
> {
  /**
   * Returns about `bytesMax` of a bucket's entries, starting at the key `from`. Not for the `meta` bucket. `next` is
   * the key at which to continue; undefined at the end of the bucket.
   */
  entriesFrom(
    bucket: BucketName,
    from: Uint8Array,
    bytesMax: number,
  ): { entries: [Uint8Array, Uint8Array][]; next: Uint8Array | undefined };
}

/** Adds the `meta` bucket entries that are stored in commit records: `confState`, `consistent_index` and `term`. */
export function withCommitMetaKeys(
  list: [Uint8Array, Uint8Array][],
  state: {
    readonly consistentIndex: number;
    readonly consistentTerm: number;
    readonly confState: ConfState | undefined;
  },
): [Uint8Array, Uint8Array][] {
  const own: [Uint8Array, Uint8Array][] = [];
  if (state.confState !== undefined)
    own.push([Buffer.from('confState', 'latin1'), encodeConfStateJson(state.confState)]);
  if (state.consistentIndex > 0)
    own.push([Buffer.from('consistent_index', 'latin1'), encodeMetaIndex(state.consistentIndex)]);
  if (state.consistentTerm > 0) own.push([Buffer.from('term', 'latin1'), encodeMetaIndex(state.consistentTerm)]);
  return [...list, ...own].sort((a, b) => Buffer.compare(a[0], b[0]));
}

export class LogBackendView implements BackendView {
  readonly #backend: BucketEntrySource;
  readonly #scan: (options: ViewScanOptions | undefined) => LogScan;
  readonly #snapshot: LogSnapshot;
  readonly #onRelease: () => void;
  /** Previous values of the entries that have changed since the view was created. */
  readonly #former = new Map<number, Map<string, { key: Uint8Array; value: Uint8Array | undefined }>>();
  readonly consistentIndex: number;
  readonly consistentTerm: number;
  readonly confState: ConfState | undefined;
  readonly rowCount: number;
  #released = false;

  constructor(
    backend: BucketEntrySource,
    scan: (options: ViewScanOptions | undefined) => LogScan,
    snapshot: LogSnapshot,
    rowCount: number,
    onRelease: () => void,
  ) {
    this.#backend = backend;
    this.#scan = scan;
    this.#snapshot = snapshot;
    this.#onRelease = onRelease;
    this.consistentIndex = backend.consistentIndex;
    this.consistentTerm = backend.consistentTerm;
    this.confState = backend.confState;
    this.rowCount = rowCount;
  }

  rows(options?: ViewScanOptions): RowScan {
    invariant(!this.#released, 'the view is held');
    this.#snapshot.wasRead = true;
    return this.#scan(options);
  }

  entries(bucket: BucketName): [Uint8Array, Uint8Array][] {
    invariant(!this.#released, 'the view is held');
    let list = this.#backend.entries(bucket);
    const former = this.#former.get(bucketNameToNumber(bucket));
    const own = new Set(bucket === 'meta' ? ['consistent_index', 'term', 'confState'] : []);
    if (own.size > 0) list = list.filter(([k]) => !own.has(Buffer.from(k).latin1Slice()));
    if (former !== undefined) {
      list = list.filter(([k]) => !former.has(Buffer.from(k).latin1Slice()));
      for (const { key, value } of former.values()) if (value !== undefined) list.push([key, value]);
      list.sort((a, b) => Buffer.compare(a[0], b[0]));
    }
    return own.size > 0 ? withCommitMetaKeys(list, this) : list;
  }

  entriesFrom(
    bucket: BucketName,
    from: Uint8Array,
    bytesMax: number,
  ): { entries: [Uint8Array, Uint8Array][]; next: Uint8Array | undefined } {
    invariant(!this.#released, 'the view is held');
    this.#snapshot.wasRead = true;
    if (bucket === 'meta') return { entries: this.entries(bucket), next: undefined };
    const { entries, next } = this.#backend.entriesFrom(bucket, from, bytesMax);
    const former = this.#former.get(bucketNameToNumber(bucket));
    if (former === undefined) return { entries, next };
    const list = entries.filter(([k]) => !former.has(Buffer.from(k).latin1Slice()));
    for (const { key, value } of former.values())
      if (
        value !== undefined &&
        Buffer.compare(key, from) >= 0 &&
        (next === undefined || Buffer.compare(key, next) < 0)
      )
        list.push([key, value]);
    return { entries: list.sort((a, b) => Buffer.compare(a[0], b[0])), next };
  }

  /** Saves a bucket entry's current value for this view. Call this before the entry changes for the first time. */
  keepEntry(bucket: number, key: Uint8Array, value: Uint8Array | undefined): void {
    let former = this.#former.get(bucket);
    if (former === undefined) this.#former.set(bucket, (former = new Map()));
    const name = Buffer.from(key).latin1Slice();
    if (!former.has(name)) former.set(name, { key, value });
  }

  release(): void {
    if (this.#released) return;
    this.#released = true;
    this.#onRelease();
    if (!this.#snapshot.expired) this.#snapshot.release();
  }
}
