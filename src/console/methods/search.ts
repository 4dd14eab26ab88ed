/** Searches keys, and optionally values, and streams the matches. */
import { isUnboundedRangeEnd, emptyBytes, prefixEnd, utf8Text } from '../../base/bytes.ts';
import { mergeOverlappingRanges, toKeyMetadata, parseWireRange, type WireRange } from '../bytes.ts';
import { createNameMatcher, createValueMatcher, type NameMatcher } from '../../bulk/key-search.ts';
import { yieldToEventLoop } from '../../base/slicing/time-slices.ts';
import type { KeyMetadata, SearchQuery } from '../protocol.ts';
import { readRangePages } from '../reads.ts';
import { maskSecrets } from '../secrets.ts';
import { requireArrayField, type ConsoleRequest, requireStringField } from './request.ts';

/** Maximum number of matches in one search. A longer list would be too long to read. */
const matchesMax = 1_000;
/** Maximum number of ranges in one search. A user's roles may grant that many. */
const rangesMax = 1_000;
/** Number of context characters sent before and after a match in a value. */
const contextChars = 40;

/** The text around the first match in a value. */
function excerptValue(bytes: Uint8Array, { text, ignoreCase }: SearchQuery): { excerpt: string; secret?: true } {
  const value = utf8Text(bytes);
  const at = ignoreCase ? value.toLowerCase().indexOf(text.toLowerCase()) : value.indexOf(text);
  const excerpt = value.slice(Math.max(0, at - contextChars), at + text.length + contextChars);
  return (maskSecrets('', value) as string).includes(excerpt) ? { excerpt } : { excerpt, secret: true };
}

/** The part of a range whose keys have the prefix `key`. */
function narrowRange(range: WireRange, key: Uint8Array): WireRange {
  if (key.length === 0 || range.rangeEnd.length === 0) return range;
  const end = prefixEnd(key);
  return {
    key: Buffer.compare(key, range.key) > 0 ? key : range.key,
    rangeEnd:
      isUnboundedRangeEnd(range.rangeEnd) || (!isUnboundedRangeEnd(end) && Buffer.compare(end, range.rangeEnd) < 0)
        ? end
        : range.rangeEnd,
  };
}

/** A star is a wildcard in every kind of search: `app*` is a prefix, as in the commands. It also still finds itself. */
function createSearchMatcher(query: SearchQuery): NameMatcher {
  const { kind, text } = query;
  const literal = createNameMatcher(kind, query);
  if (kind === 'glob' || !text.includes('*')) return literal;
  const wild =
    text.indexOf('*') === text.length - 1
      ? createNameMatcher('prefix', { ...query, text: text.slice(0, -1) })
      : createNameMatcher('glob', query);
  return {
    prefix: kind === 'prefix' ? wild.prefix : emptyBytes,
    matches: (key) => wild.matches(key) || literal.matches(key),
  };
}

export async function handleSearch({
  access,
  params,
  signal,
  clock,
  send,
}: ConsoleRequest<'search'>): Promise<undefined> {
  const text = requireStringField(params.text, 'the text to look for');
  const query: SearchQuery = {
    ...params,
    text,
    kind: params.kind === 'prefix' || params.kind === 'glob' ? params.kind : 'contains',
  };
  const { values } = query;
  const name = createSearchMatcher(query);
  const matchesValue = createValueMatcher(query);
  const ranges = mergeOverlappingRanges(requireArrayField(params.ranges, 'ranges', rangesMax).map(parseWireRange))
    .map((range) => narrowRange(range, values ? emptyBytes : name.prefix))
    // Servers refuse a range that ends before it begins.
    .filter(({ key, rangeEnd }) => rangeEnd.length === 0 || rangeEnd[0] === 0 || Buffer.compare(key, rangeEnd) < 0);
  let scanned = 0;
  let before = 0;
  let shown = 0;
  for (const range of ranges) {
    let known = 0;
    for await (const { kvs, total } of readRangePages(access, range, { keysOnly: !values, signal })) {
      known = total;
      const found: (KeyMetadata & { readonly excerpt?: string })[] = [];
      for (const kv of kvs) {
        scanned++;
        if (name.matches(kv.key)) found.push(toKeyMetadata(kv));
        else if (values && matchesValue(kv.value))
          found.push({ ...toKeyMetadata(kv), ...excerptValue(kv.value, query) });
        if (shown + found.length >= matchesMax) {
          await send({ found, scanned, total: before + total, end: 'full' });
          return undefined;
        }
      }
      shown += found.length;
      await send({ found, scanned, total: before + total });
      // Yield between pages: the console may run inside a member that must keep serving other clients.
      await yieldToEventLoop(clock);
    }
    before += known;
  }
  await send({ scanned, total: before, end: 'all' });
  return undefined;
}
