/**
 * Lists the key space as folders. A page costs one read for each folder in it, however many keys
 * the folder has: the next read begins after the last key that the folder could have.
 */
import { hasPrefix, isUnboundedRangeEnd, keyAfter, prefixEnd, utf8Bytes } from '../../base/bytes.ts';
import { BadRequest, parseJsonBytes, toJsonBytes, parseWireRange } from '../bytes.ts';
import { readRangeWithStaleFallback } from '../reads.ts';
import type { ConsoleResponse, PrefixListEntry } from '../protocol.ts';
import {
  mapWithConcurrency,
  requireArrayField,
  requireUintField,
  type ConsoleRequest,
  requireStringField,
} from './request.ts';

/** Entries of a page: by default, and at most. */
const pageDefault = 200;
const pageMax = 5_000;
/**
 * The first read of a page asks for few keys. While reads find keys only, and no folders, they grow
 * up to the second number.
 */
const readMin = 16;
const readMax = 1_000;
/** Ranges that one question counts, and how many of them at once. */
const countsMax = 500;
const countsAtOnce = 4;

export async function handleListPrefix({
  access,
  ask,
  signal,
}: ConsoleRequest<'folder'>): Promise<ConsoleResponse<'folder'>> {
  const within = parseWireRange(ask.within);
  const prefix = parseJsonBytes(ask.prefix, 'the prefix');
  const separator = Buffer.from(utf8Bytes(requireStringField(ask.separator, 'the separator')));
  if (separator.length === 0) throw new BadRequest('the separator is empty');
  const limit = Math.min(pageMax, ask.limit === undefined ? pageDefault : requireUintField(ask.limit, 'the limit'));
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
    // Later reads may lack what was written before the place at which they began.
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
    // The next read begins after the last folder or key.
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
  ask,
  signal,
}: ConsoleRequest<'counts'>): Promise<ConsoleResponse<'counts'>> {
  const ranges = requireArrayField(ask.ranges, 'ranges', countsMax).map(parseWireRange);
  return {
    counts: await mapWithConcurrency(ranges, countsAtOnce, async (range) => {
      const { count, header } = await readRangeWithStaleFallback(access, { ...range, countOnly: true }, signal);
      return { keys: count, revision: header?.revision ?? 0 };
    }),
  };
}
