/**
 * Remembers where the oldest items of a long queue are, since a member sorts the whole range of a read by revision.
 * Later writes have higher revisions, so the first item is in that range until it has no more.
 */
import type { ResponseHeader } from '../../api/gen/etcdserverpb.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { compareBytes, keyAfter } from '../../base/bytes.ts';

/** A queue with more keys than this is long. */
const shortKeysMax = 2000;
const listedKeys = 1000;
/** A restore lowers the revision, or raises it by far more than this. */
const revisionStepMax = 1_000_000;

/** Bounds for the read of a queue. It still begins at the queue's first key. */
interface FrontRange {
  readonly rangeEnd: Uint8Array;
  readonly maxModRevision: number;
}

type Header = Partial<Pick<ResponseHeader, 'clusterId' | 'revision'>>;

export class QueueFront {
  range: FrontRange | undefined;
  #isLong = false;
  #header: Header = {};

  /** How many keys the next read lists. The first one lists no more than it needs, since it may be the only one. */
  get limit(): number {
    return this.#isLong && this.range === undefined ? listedKeys : 1;
  }

  /** Learns from a read of the whole queue. @param items  the oldest, in their order */
  remember(items: readonly KeyValue[], count: number, header: Header = {}): void {
    this.#isLong = count > shortKeysMax;
    this.#header = header;
    const newest = items.at(-1);
    if (!this.#isLong || newest === undefined || items.length < 2) return;
    const last = items.reduce((a, b) => (compareBytes(a.key, b.key) < 0 ? b : a));
    this.range = { rangeEnd: keyAfter(last.key), maxModRevision: newest.modRevision };
  }

  /** Whether a read of `range` has found the first item. If not, the range is forgotten. */
  confirm(hasItem: boolean, header: Header = {}): boolean {
    const step = (header.revision ?? 0) - (this.#header.revision ?? 0);
    const isValid = hasItem && header.clusterId === this.#header.clusterId && step >= 0 && step <= revisionStepMax;
    this.#header = header;
    if (!isValid) this.range = undefined;
    return isValid;
  }
}
