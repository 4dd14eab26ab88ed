/** Buffers watch events for the page: a limited number at a time, each with a preview of its value. */
import type { Event } from '../api/gen/mvccpb.ts';
import { asBuffer, utf8Bytes } from '../base/bytes.ts';
import { idToHex, toJsonBytes, type WireRange } from './bytes.ts';
import type { FeedKeyChange, FeedChangeBatch } from './protocol.ts';
import { previewValue } from './values.ts';

function eventToChange({ kv, type }: Event): FeedKeyChange | undefined {
  if (kv === undefined) return undefined;
  return {
    type: type === 1 ? 'delete' : 'put',
    key: toJsonBytes(kv.key),
    revision: kv.modRevision,
    version: kv.version,
    lease: kv.lease === 0n ? '' : idToHex(kv.lease),
    size: kv.value.length,
    preview: previewValue(kv.value),
  };
}

/** Buffers up to `max` key changes, and only counts any further ones. */
export class FeedChangeBuffer {
  readonly #max: number;
  #changes: FeedKeyChange[] = [];
  #skipped = 0;

  constructor(max: number) {
    this.#max = max;
  }

  get isEmpty(): boolean {
    return this.#changes.length === 0 && this.#skipped === 0;
  }

  add(event: Event): void {
    const change = this.#changes.length < this.#max ? eventToChange(event) : undefined;
    if (change === undefined) this.#skipped++;
    else this.#changes.push(change);
  }

  take(): FeedChangeBatch {
    const taken = { changes: this.#changes, skipped: this.#skipped };
    this.#changes = [];
    this.#skipped = 0;
    return taken;
  }
}

/** Returns a filter for the events that match what the user is viewing. */
export function createFocusFilter(range: WireRange, text: string): (event: Event) => boolean {
  const wanted = asBuffer(utf8Bytes(text));
  return ({ kv }) =>
    kv !== undefined &&
    isKeyInRange(kv.key, range) &&
    (wanted.length === 0 || asBuffer(kv.key).includes(wanted) || asBuffer(kv.value).includes(wanted));
}

function isKeyInRange(key: Uint8Array, { key: start, rangeEnd: end }: WireRange): boolean {
  if (end.length === 0) return Buffer.compare(key, start) === 0;
  const hasEnd = end.length > 1 || end[0] !== 0;
  return Buffer.compare(key, start) >= 0 && (!hasEnd || Buffer.compare(key, end) < 0);
}
