/**
 * Determines which rows were in a corrupt range of the log when its bytes no longer show it, for example because a bad
 * sector reads as zeros. The index has the position of each row, but is sorted by key, so it is scanned completely, in
 * time slices.
 */
import type { Clock } from '../../../base/clock.ts';
import { StoreCorruptError } from '../../backend.ts';
import { firstKeyIndexPosition, type IndexVersionWithKey, type KeyIndex } from '../../index/key-index.ts';
import type { LogSegmentFile } from '../log-file.ts';
import type { SegmentStore } from '../log-store.ts';

/** Maximum time that a slice blocks the event loop, ms, and the number of versions between two clock checks. */
const sliceMs = 1;
const versionsPerClockCheck = 500;
/** Maximum number of searched ranges that are cached. */
const searchedRangesMax = 1000;

export interface LostRowFinderOptions {
  readonly clock: Clock;
  readonly log: SegmentStore;
  readonly index: Pick<KeyIndex, 'versionsOf' | 'find'>;
  readonly isDisposed: () => boolean;
}

export class LostRowFinder {
  readonly #options: LostRowFinderOptions;
  /** Cached search results: the rows that lie between two adjacent entries of a file's row directory. */
  readonly #searchedRanges = new Map<string, readonly IndexVersionWithKey[]>();
  #isBusy = false;

  constructor(options: LostRowFinderOptions) {
    this.#options = options;
  }

  /**
   * Finds the unreadable rows in and near a corrupt range that are still needed. If there are none, later scans skip
   * the range.
   * @returns undefined if the answer is not known yet. The caller should retry its read soon, and call this again if
   * the read still fails
   * @throws StoreCorruptError if the file's row directory is lost as well
   */
  near({ path, offset, size = 0 }: StoreCorruptError): readonly StoreCorruptError[] | undefined {
    const { log } = this.#options;
    const file = log.files.find((f) => f.path === path);
    // The file was rewritten, so the next read uses the new one.
    if (file === undefined) return undefined;
    const directory = log.directoryOf(file);
    const behind = directory.behind(offset);
    const isLast = behind === directory.count;
    // The range after the last directory entry can still grow, so its cache key includes the row count.
    const stretch = `${path}:${behind}:${isLast ? file.rows : ''}`;
    const rows = this.#searchedRanges.get(stretch);
    if (rows === undefined) {
      this.#search(stretch, {
        from: behind === 0 ? 0 : directory.main(behind - 1),
        to: isLast ? Infinity : directory.main(behind),
      });
      return undefined;
    }
    const lost = rows.flatMap((row) => this.#checkRow(row) ?? []);
    if (lost.length > 0) return lost;
    // No row is unreadable now, but a sector can fail once and be readable afterwards. If the range holds live rows,
    // the scan that hit the failure missed them, so it must retry instead of skipping the range.
    if (rows.some((row) => this.#isWithin(row, file, offset, offset + size))) return undefined;
    log.rowless.add(file, offset, offset + size);
    return lost;
  }

  /** Whether a row that is needed overlaps the bytes [from, to) of a file, or may do so. */
  #isWithin({ key, version }: IndexVersionWithKey, file: LogSegmentFile, from: number, to: number): boolean {
    const { log, index } = this.#options;
    if (log.fileOf(version.segment) !== file || index.find(key, version) === undefined) return false;
    try {
      const offset = file.original ? version.position : log.findIn(file, version.main, version.sub)?.offset;
      return offset === undefined || (offset < to && offset + version.size > from);
    } catch (error) {
      if (error instanceof StoreCorruptError) return true;
      throw error;
    }
  }

  #search(stretch: string, mains: { readonly from: number; readonly to: number }): void {
    if (this.#isBusy) return;
    this.#isBusy = true;
    const { clock, index, isDisposed } = this.#options;
    const found: IndexVersionWithKey[] = [];
    let position: typeof firstKeyIndexPosition | undefined = firstKeyIndexPosition;
    const slice = (): void => {
      if (isDisposed()) return;
      const until = clock.mono() + sliceMs;
      do {
        position = index.versionsOf(mains, position ?? firstKeyIndexPosition, versionsPerClockCheck, found);
      } while (position !== undefined && clock.mono() < until);
      if (position !== undefined) return clock.defer(slice);
      this.#isBusy = false;
      if (this.#searchedRanges.size >= searchedRangesMax) this.#searchedRanges.clear();
      this.#searchedRanges.set(stretch, found);
    };
    clock.defer(slice);
  }

  #checkRow({ key, version }: IndexVersionWithKey): StoreCorruptError | undefined {
    const { log, index } = this.#options;
    // A compaction may have removed this version since.
    if (index.find(key, version) === undefined) return undefined;
    try {
      log.readRow(version.segment, version.position, version.size, version.main, version.sub);
      return undefined;
    } catch (error) {
      if (error instanceof StoreCorruptError) return error;
      throw error;
    }
  }
}
