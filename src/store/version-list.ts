/**
 * Versions that a cursor found, stored in columns, so that reading many of them creates no garbage.
 */

/** Maximum number of versions that are taken from the index at a time. */
export const versionBatchMax = 256;

export class VersionList {
  readonly main = new Float64Array(versionBatchMax);
  readonly sub = new Uint32Array(versionBatchMax);
  /**
   * Each row's storage location; opaque outside the backend. Valid in the event loop turn in which it was looked up,
   * and afterwards only if no compaction can remove the row.
   */
  readonly segment = new Uint32Array(versionBatchMax);
  readonly position = new Uint32Array(versionBatchMax);
  /** The size of the row's whole log record, including its header. */
  readonly size = new Uint32Array(versionBatchMax);
  count = 0;

  add(main: number, sub: number, position: number, size: number, segment = 0): void {
    const i = this.count++;
    this.main[i] = main;
    this.sub[i] = sub;
    this.position[i] = position;
    this.size[i] = size;
    this.segment[i] = segment;
  }
}

/** Number of lists that are kept for reuse. */
const pooledListsMax = 8;
const pooledLists: VersionList[] = [];

/** Returns an empty list. Pass it to `releaseVersionList` afterwards, so that it can be reused. */
export function acquireVersionList(): VersionList {
  const list = pooledLists.pop() ?? new VersionList();
  list.count = 0;
  return list;
}

export function releaseVersionList(list: VersionList): void {
  if (pooledLists.length < pooledListsMax) pooledLists.push(list);
}
