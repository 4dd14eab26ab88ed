/** The key ranges that a user's permissions cover. */
import { compareBytes, isUnboundedRangeEnd, keyAfter } from '../base/bytes.ts';
import { Permission_Type as PermissionType, type Permission } from './gen/authpb.ts';
import type { KeyRange } from './key-range-text.ts';

/** Whether a range's end lies before a key. */
const endsBefore = (end: Uint8Array, key: Uint8Array): boolean =>
  !isUnboundedRangeEnd(end) && compareBytes(end, key) < 0;

/** Whether `a` is an earlier end of a range than `b`. */
const isEarlierEnd = (a: Uint8Array, b: Uint8Array): boolean =>
  isUnboundedRangeEnd(b) ? !isUnboundedRangeEnd(a) : endsBefore(a, b);

const hasKeys = ({ key, rangeEnd }: KeyRange): boolean =>
  isUnboundedRangeEnd(rangeEnd) || compareBytes(key, rangeEnd) < 0;

/** Sorted and disjoint, each with an end. */
export function mergeGrants(grants: readonly Permission[], access: 'read' | 'write'): KeyRange[] {
  const ranges = grants
    .filter(({ permType }) => permType !== (access === 'read' ? PermissionType.WRITE : PermissionType.READ))
    .map(({ key, rangeEnd }) => ({ key, rangeEnd: rangeEnd.length === 0 ? keyAfter(key) : rangeEnd }))
    .filter(hasKeys)
    .sort((a, b) => compareBytes(a.key, b.key));
  const merged: typeof ranges = [];
  for (const range of ranges) {
    const last = merged.at(-1);
    if (last === undefined || endsBefore(last.rangeEnd, range.key)) merged.push(range);
    else if (isEarlierEnd(last.rangeEnd, range.rangeEnd)) last.rangeEnd = range.rangeEnd;
  }
  return merged;
}

/** Whether one of the ranges contains all of `inner`. */
export const coversRange = (ranges: readonly KeyRange[], inner: KeyRange): boolean =>
  ranges.some(({ key, rangeEnd }) => compareBytes(key, inner.key) <= 0 && !isEarlierEnd(rangeEnd, inner.rangeEnd));

/** The parts of the ranges that lie within `bounds`. */
export const clipRanges = (ranges: readonly KeyRange[], bounds: KeyRange): KeyRange[] =>
  ranges
    .map(({ key, rangeEnd }) => ({
      key: compareBytes(key, bounds.key) < 0 ? bounds.key : key,
      rangeEnd: isEarlierEnd(bounds.rangeEnd, rangeEnd) ? bounds.rangeEnd : rangeEnd,
    }))
    .filter(hasKeys);
