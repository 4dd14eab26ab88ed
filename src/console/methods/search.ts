/** Searches keys, and optionally values, and streams the matches. */
import { bytesToArgument } from '../../base/text/quote.ts';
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

/** Whether `text` has the parts of the query between its stars, in their order. */
function containsParts(text: string, { text: pattern, ignoreCase }: SearchQuery): boolean {
  const fold = (some: string): string => (ignoreCase ? some.toLowerCase() : some);
  let rest = fold(text);
  return fold(pattern)
    .split('*')
    .every((part) => {
      const at = rest.indexOf(part);
      rest = rest.slice(at + part.length);
      return at >= 0;
    });
}

const hasWildcard = ({ kind, text }: SearchQuery): boolean => kind !== 'glob' && text.includes('*');

/** Except in a glob, a star stands for any text, including slashes and stars. */
function createSearchMatcher(query: SearchQuery): NameMatcher {
  if (!hasWildcard(query)) return createNameMatcher(query.kind, query);
  const { prefix, matches } = createNameMatcher(query.kind, { ...query, text: query.text.split('*')[0] ?? '' });
  // Beside a star, a question mark or a class may be meant as in a glob.
  const glob = /[?[]/.test(query.text) ? createNameMatcher('glob', query) : undefined;
  return {
    prefix: glob === undefined ? prefix : emptyBytes,
    matches: (key) => (matches(key) && containsParts(bytesToArgument(key), query)) || glob?.matches(key) === true,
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
  const matchesValue = hasWildcard(query)
    ? (value: Uint8Array): boolean => containsParts(utf8Text(value), query)
    : createValueMatcher(query);
  const excerpted = hasWildcard(query) ? { ...query, text: text.split('*').find((part) => part !== '') ?? '' } : query;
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
          found.push({ ...toKeyMetadata(kv), ...excerptValue(kv.value, excerpted) });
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
