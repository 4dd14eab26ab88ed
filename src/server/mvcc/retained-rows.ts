/**
 * Lists the rows below the compacted revision that survived the last compaction: for each key, the version that is
 * visible at that revision. The Backup service sends this list along with the changes since an earlier snapshot.
 *
 * Only the index is read, not the rows. If the compaction has finished, the index contains no other rows that old, so
 * its file is scanned directly. Otherwise the index is walked key by key, which takes several times as long.
 */
import { emptyBytes } from '../../base/bytes.ts';
import type { Clock } from '../../base/clock.ts';
import { writeVarint } from '../../base/varint.ts';
import { TimeSlice, yieldToEventLoop } from '../../base/slicing/time-slices.ts';
import type { Backend, OldRevisionScan } from '../../store/backend.ts';
import { parseRevisionKey } from '../../store/bbolt/revision-key.ts';
import { acquireVersionList, releaseVersionList, type VersionList, versionBatchMax } from '../../store/version-list.ts';
import { finishedCompactKey } from './compaction.ts';

/** Size in bytes at which a chunk of the list is emitted. */
const listBytes = 64 * 1024;
/** Maximum encoded size of one version. */
const versionBytesMax = 16;

/** Stores for which scanning the index file has failed, so that the index must be walked key by key. */
const walkedStores = new WeakSet<Backend>();

export interface CompactedStore {
  readonly backend: Backend;
  /** The compacted revision; −1 before any compaction. */
  readonly compactRev: number;
}

/**
 * The caller must restart the listing: a compaction ran meanwhile, the store was replaced, or scanning the index file
 * failed, so that the retry must walk the index key by key.
 */
export class RetainedRowsChangedError extends Error {
  readonly code = 'kept-rows-changed';

  constructor() {
    super('the store was compacted or replaced while it was read; try again');
  }
}

/**
 * Returns the rows up to revision `last`, as pairs of varints (main and sub revision), in time slices.
 * @param store  re-read for each slice
 * @throws RetainedRowsChangedError
 */
export async function* listRowsKeptByCompaction(
  store: CompactedStore,
  last: number,
  clock: Clock,
): AsyncGenerator<Uint8Array, void> {
  const { backend, compactRev } = store;
  const below = Math.min(compactRev, last + 1);
  if (below <= 1) return;
  const finished = parseRevisionKey(backend.get('meta', finishedCompactKey) ?? emptyBytes)?.main;
  const rows = finished === compactRev && !walkedStores.has(backend) ? await backend.oldRows?.(compactRev) : undefined;
  try {
    if (store.compactRev !== compactRev || store.backend !== backend) throw new RetainedRowsChangedError();
    yield* rows === undefined ? listByIndexWalk(store, below, clock) : listFromIndexFile(backend, rows, below);
  } finally {
    rows?.release();
  }
}

/** Lists the rows by scanning the index file. Later compactions do not affect the result. */
async function* listFromIndexFile(
  backend: Backend,
  rows: OldRevisionScan,
  below: number,
): AsyncGenerator<Uint8Array, void> {
  const full: Uint8Array[] = [];
  let bytes = Buffer.allocUnsafe(listBytes);
  let used = 0;
  const take = (main: number, sub: number): void => {
    if (main >= below) return;
    used = writeVarint(bytes, writeVarint(bytes, used, main), sub);
    if (used + versionBytesMax <= listBytes) return;
    full.push(bytes.subarray(0, used));
    bytes = Buffer.allocUnsafe(listBytes);
    used = 0;
  };
  for (let step = await rows.next(take); step !== 'end'; step = await rows.next(take)) {
    if (step === 'failed') walkedStores.add(backend);
    if (step !== 'more') throw new RetainedRowsChangedError();
    yield* full.splice(0);
  }
  if (used > 0) yield bytes.subarray(0, used);
}

async function* listByIndexWalk(store: CompactedStore, below: number, clock: Clock): AsyncGenerator<Uint8Array, void> {
  const { backend, compactRev } = store;
  const cursor = backend.cursor({ key: emptyBytes, end: emptyBytes }, compactRev, { pauses: true });
  const list = acquireVersionList();
  try {
    for (let isMore = true; isMore;) {
      const budget = new TimeSlice(clock);
      const bytes = Buffer.allocUnsafe(listBytes);
      let used = 0;
      while (isMore && used + versionBatchMax * versionBytesMax <= listBytes && !budget.isOver()) {
        list.count = 0;
        cursor.fill(list, versionBatchMax);
        isMore = list.count === versionBatchMax || cursor.isPaused === true;
        used = write(list, below, bytes, used);
      }
      if (used > 0) yield bytes.subarray(0, used);
      await yieldToEventLoop(clock);
      if (isMore && (store.compactRev !== compactRev || store.backend !== backend))
        throw new RetainedRowsChangedError();
    }
  } finally {
    releaseVersionList(list);
  }
}

function write({ main, sub, count }: VersionList, below: number, into: Buffer, from: number): number {
  let at = from;
  for (let i = 0; i < count; i++)
    if ((main[i] as number) < below) at = writeVarint(into, writeVarint(into, at, main[i] as number), sub[i] as number);
  return at;
}
