/** Describes a key or a range in words, for hints and reports about permissions. */
import { emptyBytes, equalBytes, isUnboundedRangeEnd, prefixEnd } from '../base/bytes.ts';
import { quote } from '../base/text/quote.ts';

export interface KeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

export const isAllKeys = ({ key, rangeEnd }: KeyRange): boolean =>
  isUnboundedRangeEnd(rangeEnd) && (equalBytes(key, emptyBytes) || equalBytes(key, rangeEnd));

export function describeRange({ key, rangeEnd }: KeyRange): string {
  if (rangeEnd.length === 0) return `the key ${quote(key)}`;
  if (isAllKeys({ key, rangeEnd })) return 'all keys';
  if (isUnboundedRangeEnd(rangeEnd)) return `all keys from ${quote(key)}`;
  return equalBytes(rangeEnd, prefixEnd(key))
    ? `the prefix ${quote(key)}`
    : `the range [${quote(key)}, ${quote(rangeEnd)})`;
}
