/** Converts bytes, ranges and ids between their gRPC form and the JSON form used by the page. */
import { isUtf8 } from 'node:buffer';
import type { KeyValue } from '../api/gen/mvccpb.ts';
import {
  asBuffer,
  compareBytes,
  emptyBytes,
  isUnboundedRangeEnd,
  keyAfter,
  utf8Bytes,
  utf8Text,
} from '../base/bytes.ts';
import { formatUnpaddedHexId } from '../base/text/hex-id.ts';
import type { ConsoleErrorResponse, JsonBytes, JsonKeyValue, KeyMetadata, AccessRange } from './protocol.ts';

/** The error for an invalid request. */
export class BadRequest extends Error {
  readonly reason: ConsoleErrorResponse['reason'];

  constructor(message: string, reason?: ConsoleErrorResponse['reason']) {
    super(message);
    this.reason = reason;
  }
}

export function toJsonBytes(b: Uint8Array): JsonBytes {
  return isUtf8(b) ? utf8Text(b) : { base64: asBuffer(b).toString('base64') };
}

/** @throws BadRequest */
export function parseJsonBytes(value: unknown, what: string): Uint8Array {
  if (typeof value === 'string') return utf8Bytes(value);
  if (typeof value === 'object' && value !== null && 'base64' in value && typeof value.base64 === 'string')
    return Buffer.from(value.base64, 'base64');
  throw new BadRequest(`${what} is missing`);
}

export const idToHex = formatUnpaddedHexId;

/** @throws BadRequest */
export function parseHexIdField(text: unknown, what: string): bigint {
  if (typeof text !== 'string' || !/^[0-9a-f]{1,16}$/i.test(text))
    throw new BadRequest(`${what} is not a hexadecimal ID`);
  return BigInt(`0x${text}`);
}

/** A lease ID is signed, and a client may choose a negative one. @throws BadRequest */
export const parseLeaseIdField = (text: unknown): bigint => BigInt.asIntN(64, parseHexIdField(text, 'the lease'));

/**
 * A key range in gRPC form: a single key if `rangeEnd` is empty, otherwise `[key, rangeEnd)`. A `rangeEnd` of one zero
 * byte means unbounded.
 */
export interface WireRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

const noEnd = new Uint8Array(1);

/** @throws BadRequest */
export function parseWireRange(value: unknown): WireRange {
  if (typeof value !== 'object' || value === null) throw new BadRequest('a range is missing');
  const { start, end, single } = value as Partial<AccessRange>;
  const key = parseJsonBytes(start, 'the start of a range');
  if (single === true) return { key, rangeEnd: emptyBytes };
  // gRPC does not accept an empty key. The first possible key is a zero byte.
  return {
    key: key.length === 0 ? noEnd : key,
    rangeEnd: end === undefined ? noEnd : parseJsonBytes(end, 'the end of a range'),
  };
}

export function toAccessRange({ key, rangeEnd }: WireRange): AccessRange {
  const start = toJsonBytes(key.length === 1 && key[0] === 0 ? emptyBytes : key);
  if (rangeEnd.length === 0) return { start, single: true };
  return isUnboundedRangeEnd(rangeEnd) ? { start } : { start, end: toJsonBytes(rangeEnd) };
}

/** Returns the end of a range, even for a single key. */
export const exclusiveEnd = ({ key, rangeEnd }: WireRange): Uint8Array =>
  rangeEnd.length === 0 ? keyAfter(key) : rangeEnd;

/** Whether the granted ranges together cover the wanted one. Permissions of several roles add up. */
export function rangesCover(granted: readonly WireRange[], wanted: WireRange): boolean {
  const end = exclusiveEnd(wanted);
  let reached = wanted.key;
  for (const range of [...granted].sort((a, b) => compareBytes(a.key, b.key))) {
    if (compareBytes(range.key, reached) > 0) return false;
    const to = exclusiveEnd(range);
    if (isUnboundedRangeEnd(range.rangeEnd)) return true;
    if (compareBytes(to, reached) > 0) reached = to;
    if (!isUnboundedRangeEnd(wanted.rangeEnd) && compareBytes(reached, end) >= 0) return true;
  }
  return false;
}

/**
 * Merges ranges into sorted, non-overlapping ones. A user may select both a prefix and a key under it, and several
 * roles may grant the same keys.
 */
export function mergeOverlappingRanges(given: readonly WireRange[]): readonly WireRange[] {
  const ranges: WireRange[] = [];
  for (const range of [...given].sort((a, b) => compareBytes(a.key, b.key))) {
    const before = ranges.at(-1);
    const end = before === undefined ? emptyBytes : exclusiveEnd(before);
    if (before !== undefined && isUnboundedRangeEnd(end)) break;
    if (before === undefined || compareBytes(range.key, end) >= 0) ranges.push(range);
    else if (isUnboundedRangeEnd(exclusiveEnd(range)) || compareBytes(exclusiveEnd(range), end) > 0)
      ranges.push({ key: end, rangeEnd: exclusiveEnd(range) });
  }
  return ranges;
}

export function toKeyMetadata(kv: KeyValue): KeyMetadata {
  return {
    key: toJsonBytes(kv.key),
    createRevision: kv.createRevision,
    modRevision: kv.modRevision,
    version: kv.version,
    lease: kv.lease === 0n ? '' : idToHex(kv.lease),
  };
}

export function toJsonKeyValue(kv: KeyValue): JsonKeyValue {
  return { ...toKeyMetadata(kv), value: toJsonBytes(kv.value), size: kv.value.length };
}
