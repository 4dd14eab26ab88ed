/**
 * Lists the key space as a tree of prefixes. A page costs one read per prefix, regardless of its number of keys: the
 * next read starts at the prefix's range end.
 */
import { hasPrefix, isUnboundedRangeEnd, keyAfter, prefixEnd, utf8Bytes } from '../../base/bytes.ts';
import { BadRequest, parseJsonBytes, toJsonBytes, parseWireRange } from '../bytes.ts';
import { readRangeWithStaleFallback } from '../reads.ts';
import type { ConsoleResponse, PrefixListEntry } from '../protocol.ts';
import { requireArrayField, requireUintField, type ConsoleRequest, requireStringField } from './request.ts';
import { mapWithConcurrency } from '../../bulk/map-concurrently.ts';

/** Entries per page: default and maximum. */
const pageDefault = 200;
const pageMax = 5_000;
/**
 * The first read of a page requests `readMin` keys. While reads find only keys and no prefixes, the limit grows up to
 * `readMax`.
 */
const readMin = 16;
const readMax = 1_000;
/** Maximum number of ranges that one request counts, and how many are counted concurrently. */
const countsMax = 500;
const countsAtOnce = 4;

export async function handleListPrefix({
  access,
  params,
  signal,
}: ConsoleRequest<'folder'>): Promise<ConsoleResponse<'folder'>> {
  const within = parseWireRange(params.within);
  const prefix = parseJsonBytes(params.prefix, 'the prefix');
  const separator = Buffer.from(utf8Bytes(requireStringField(params.separator, 'the separator')));
  if (separator.length === 0) throw new BadRequest('the separator is empty');
  const limit = Math.min(
    pageMax,
    params.limit === undefined ? pageDefault : requireUintField(params.limit, 'the limit'),
  );
  const entries: PrefixListEntry[] = [];
  let { key } = within;
  let read = readMin;
  let revision = 0;
  for (;;) {
    const size = Math.min(read, limit - entries.length);
    const { kvs, more, header } = await readRangeWithStaleFallback(
      access,
      { key, rangeEnd: within.rangeEnd, limit: size, keysOnly: true },
      signal,
    );
    // Report the revision of the first read for the whole listing. Later reads start at later keys, so they miss newer
    // writes to the keys that are already listed.
    if (revision === 0) revision = header?.revision ?? 0;
    let open: Uint8Array | undefined;
    for (const kv of kvs) {
      if (open !== undefined && hasPrefix(kv.key, open)) continue;
      const at = Buffer.from(kv.key.buffer, kv.key.byteOffset, kv.key.length).indexOf(separator, prefix.length);
      open = at < 0 ? undefined : kv.key.slice(0, at + separator.length);
      entries.push(
        open === undefined
          ? { key: toJsonBytes(kv.key), modRevision: kv.modRevision }
          : { key: toJsonBytes(open), folder: true },
      );
    }
    const last = kvs.at(-1);
    if (last === undefined || (!more && open === undefined)) return { entries, revision };
    // The next read starts after the last prefix or key.
    key = open === undefined ? keyAfter(last.key) : prefixEnd(open);
    if (isUnboundedRangeEnd(key)) return { entries, revision };
    if (
      within.rangeEnd.length > 0 &&
      !isUnboundedRangeEnd(within.rangeEnd) &&
      Buffer.compare(key, within.rangeEnd) >= 0
    )
      return { entries, revision };
    if (entries.length >= limit) return { entries, revision, next: toJsonBytes(key) };
    read = open === undefined ? Math.min(readMax, read * 4) : readMin;
  }
}

export async function handleCountKeys({
  access,
  params,
  signal,
}: ConsoleRequest<'counts'>): Promise<ConsoleResponse<'counts'>> {
  const ranges = requireArrayField(params.ranges, 'ranges', countsMax).map(parseWireRange);
  return {
    counts: await mapWithConcurrency(ranges, countsAtOnce, async (range) => {
      const { count, header } = await readRangeWithStaleFallback(access, { ...range, countOnly: true }, signal);
      return { keys: count, revision: header?.revision ?? 0 };
    }),
  };
}
