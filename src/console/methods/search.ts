/** Searches keys, and optionally values, and streams the matches. */
import { isUnboundedRangeEnd, prefixEnd, utf8Bytes, utf8Text } from '../../base/bytes.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { mergeOverlappingRanges, toKeyMetadata, parseWireRange, type WireRange } from '../bytes.ts';
import { globLiteralPrefix, matchesGlob, parseGlob } from '../../base/text/glob.ts';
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

type Matcher = (kv: KeyValue) => { readonly excerpt?: string; readonly secret?: true } | undefined;

function compileMatcher(query: SearchQuery): Matcher {
  const { ignoreCase, kind } = query;
  const fold = (text: string): string => (ignoreCase ? text.toLowerCase() : text);
  const wanted = fold(query.text);
  const inKey = ((): ((key: string) => boolean) => {
    switch (kind) {
      case 'prefix':
        return (key) => key.startsWith(wanted);
      case 'glob': {
        const tokens = parseGlob(wanted);
        return (key) => matchesGlob(tokens, key);
      }
      case 'contains':
        return (key) => key.includes(wanted);
    }
  })();
  return (kv) => {
    if (inKey(fold(utf8Text(kv.key)))) return {};
    if (!query.values) return undefined;
    const value = utf8Text(kv.value);
    const at = fold(value).indexOf(wanted);
    if (at < 0) return undefined;
    const excerpt = value.slice(Math.max(0, at - contextChars), at + wanted.length + contextChars);
    return (maskSecrets('', value) as string).includes(excerpt) ? { excerpt } : { excerpt, secret: true };
  };
}

/** The part of a range in which matching keys can be. */
function narrowRange(range: WireRange, prefix: string): WireRange {
  if (prefix === '' || range.rangeEnd.length === 0) return range;
  const key = utf8Bytes(prefix);
  const end = prefixEnd(key);
  return {
    key: Buffer.compare(key, range.key) > 0 ? key : range.key,
    rangeEnd:
      isUnboundedRangeEnd(range.rangeEnd) || (!isUnboundedRangeEnd(end) && Buffer.compare(end, range.rangeEnd) < 0)
        ? end
        : range.rangeEnd,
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
  const { kind, values, ignoreCase } = query;
  const prefix = values || ignoreCase || kind === 'contains' ? '' : kind === 'glob' ? globLiteralPrefix(text) : text;
  const ranges = mergeOverlappingRanges(requireArrayField(params.ranges, 'ranges', rangesMax).map(parseWireRange))
    .map((range) => narrowRange(range, prefix))
    // Servers refuse a range that ends before it begins.
    .filter(({ key, rangeEnd }) => rangeEnd.length === 0 || rangeEnd[0] === 0 || Buffer.compare(key, rangeEnd) < 0);
  const test = compileMatcher(query);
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
        const match = test(kv);
        if (match === undefined) continue;
        found.push({ ...toKeyMetadata(kv), ...match });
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
