/**
 * Lists the names one level below a prefix, like the entries of a directory, without reading the keys below them.
 *
 * One request per name would be too slow for completion. So each unread part of the range is divided along the last name
 * that was seen, and the parts are read together. After `t17/`, they are the rest of `t17`, of `t1`, of `t`, and all others.
 */
import type { RangeResponse } from '../api/gen/etcdserverpb.ts';
import { compareBytes, isUnboundedRangeEnd, keyAfter, prefixEnd } from '../base/bytes.ts';

export const levelReadsMax = 40;
const rangesPerReadMax = 64;
const keysPerReadMax = 256;
/** More names than this are of no use to a person. */
const namesMax = 1000;
const slash = '/'.charCodeAt(0);

export interface LevelRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly limit: number;
}

/** Reads the first keys of each range in one request. Undefined ends the listing. */
export type LevelReader = (
  ranges: readonly LevelRange[],
) => Promise<readonly Pick<RangeResponse, 'kvs' | 'more'>[] | undefined>;

/** An unread range, whose keys share their first `depth` bytes with a name that was found. */
interface Gap extends Omit<LevelRange, 'limit'> {
  readonly depth: number;
}

/**
 * Returns the keys with a prefix in byte order, each cut after the next slash. The list may be incomplete, but its names
 * then have the same common prefix as the complete one. If that is not certain, it is empty.
 * @param isLate  whether an incomplete list is now better than waiting
 */
export async function listKeyLevel(
  prefix: Uint8Array,
  read: LevelReader,
  isLate: () => boolean,
): Promise<Uint8Array[]> {
  const all = new Uint8Array(1);
  const gaps: Gap[] = [
    prefix.length === 0
      ? { key: all, rangeEnd: all, depth: 0 }
      : { key: prefix, rangeEnd: prefixEnd(prefix), depth: prefix.length },
  ];
  const names: Uint8Array[] = [];
  let commonBytes = Infinity;
  const isCommonPrefixKnown = (): boolean => gaps.every(({ depth }) => depth >= commonBytes);
  for (let reads = 0; reads < levelReadsMax && gaps.length > 0; reads++) {
    if ((names.length >= namesMax || isLate()) && isCommonPrefixKnown()) break;
    // The widest gaps come first, since they decide the common prefix.
    const batch = gaps.sort((a, b) => a.depth - b.depth).slice(0, rangesPerReadMax);
    const limit = Math.floor(keysPerReadMax / batch.length);
    const pages = await read(batch.map(({ key, rangeEnd }) => ({ key, rangeEnd, limit })));
    if (pages === undefined) break;
    gaps.splice(0, batch.length);
    const partsMax = Math.max(2, Math.floor(rangesPerReadMax / pages.filter(({ more }) => more).length));
    for (const [i, gap] of batch.entries()) {
      let last: Uint8Array | undefined;
      for (const { key } of pages[i]?.kvs ?? []) {
        const name = key.subarray(0, key.indexOf(slash, prefix.length) + 1 || key.length);
        if (last === undefined || compareBytes(last, name) !== 0) names.push((last = name));
        commonBytes = Math.min(commonBytes, countCommonBytes(name, names[0] ?? name));
      }
      if (last !== undefined && pages[i]?.more === true)
        gaps.push(...divideRest(gap, last, last.length > prefix.length && last.at(-1) === slash, partsMax));
    }
  }
  return isCommonPrefixKnown() ? names.sort(compareBytes) : [];
}

function countCommonBytes(a: Uint8Array, b: Uint8Array): number {
  const at = a.findIndex((byte, i) => byte !== b[i]);
  return at < 0 ? a.length : at;
}

/** Divides the part of a gap that follows a name, and the keys below that name if it `hasChildren`. */
function* divideRest(gap: Gap, name: Uint8Array, hasChildren: boolean, partsMax: number): Generator<Gap, void> {
  let key = hasChildren ? prefixEnd(name) : keyAfter(name);
  for (let depth = Math.min(name.length, gap.depth + partsMax - 1); depth >= gap.depth; depth--) {
    const rangeEnd = depth === gap.depth ? gap.rangeEnd : prefixEnd(name.subarray(0, depth));
    const isLast = isUnboundedRangeEnd(rangeEnd);
    if (isLast || compareBytes(key, rangeEnd) < 0) yield { key, rangeEnd, depth };
    if (isLast) return;
    key = rangeEnd;
  }
}
