/** Parses the header fields of a request by the rules of RFC 9113 §8. */
import { parseGrpcTimeout } from '../grpc-headers.ts';
import type { GrpcRequestHead } from '../server/server-call.ts';
import { HeaderFieldKind, type HpackEntry } from './hpack-decoder.ts';

/** A parsed request head. Immutable, since all requests with the same header block share it. */
export interface RequestHead {
  readonly method: string;
  readonly scheme: string;
  readonly path: string;
  readonly authority: string;
  /** The parsed gRPC headers; undefined if the request is not gRPC. */
  readonly call: GrpcRequestHead | undefined;
  readonly timeoutMs: number;
  /** The regular fields, in their order. */
  readonly fields: readonly HpackEntry[];
  /** The `content-length` header; −1 if it is absent. */
  readonly contentLength: number;
}

export interface ParsedRequestHeaders {
  method: string;
  scheme: string;
  path: string;
  authority: string;
  contentType: string | undefined;
  contentLength: number;
  fields: HpackEntry[];
}

/** Parses the fields of a request; undefined when they are malformed. */
export function parseRequestHeaders(entries: readonly HpackEntry[]): ParsedRequestHeaders | undefined {
  const pseudoCount = countPseudoHeaders(entries);
  if (pseudoCount < 0) return undefined;
  const method = findHeaderValue(entries, HeaderFieldKind.method, pseudoCount);
  const scheme = findHeaderValue(entries, HeaderFieldKind.scheme, pseudoCount);
  const path = findHeaderValue(entries, HeaderFieldKind.path, pseudoCount);
  const authority = findHeaderValue(entries, HeaderFieldKind.authority, pseudoCount);
  if (method === undefined || method === '') return undefined;
  // CONNECT has neither scheme nor path. It is not supported, and treated like an unknown path.
  if (method === 'CONNECT') {
    if (scheme !== undefined || path !== undefined || authority === undefined) return undefined;
  } else if (scheme === undefined || path === undefined || path === '') return undefined;
  const contentLength = readContentLength(entries);
  if (contentLength === undefined) return undefined;
  return {
    method,
    scheme: scheme ?? '',
    path: path ?? '',
    authority: authority ?? entries.findLast(isHostField)?.value ?? '',
    contentType: findHeaderValue(entries, HeaderFieldKind.contentType, entries.length),
    contentLength,
    fields: entries.slice(pseudoCount),
  };
}

const isPseudoHeader = (kind: HeaderFieldKind): boolean =>
  kind >= HeaderFieldKind.method && kind <= HeaderFieldKind.authority;
const isHostField = ({ kind }: HpackEntry): boolean => kind === HeaderFieldKind.host;

/** The number of pseudo-headers; −1 if one is repeated or follows a regular field, or if any field is invalid. */
function countPseudoHeaders(entries: readonly HpackEntry[]): number {
  let count = 0;
  let seenKinds = 0;
  for (let i = 0; i < entries.length; i++) {
    const { kind } = entries[i] as HpackEntry;
    if (kind === HeaderFieldKind.bad) return -1;
    if (!isPseudoHeader(kind)) continue;
    if (count !== i || (seenKinds & (1 << kind)) !== 0) return -1;
    seenKinds |= 1 << kind;
    count++;
  }
  return count;
}

/** The value of the first field of this kind in `[0, end)`. */
function findHeaderValue(entries: readonly HpackEntry[], kind: HeaderFieldKind, end: number): string | undefined {
  for (let i = 0; i < end; i++) {
    const entry = entries[i] as HpackEntry;
    if (entry.kind === kind) return entry.value;
  }
  return undefined;
}

/** Returns the `content-length` header: −1 if it is absent, undefined if it is repeated with different values. */
function readContentLength(entries: readonly HpackEntry[]): number | undefined {
  let contentLength = -1;
  for (let i = 0; i < entries.length; i++) {
    const entry = entries[i] as HpackEntry;
    if (entry.kind !== HeaderFieldKind.contentLength) continue;
    const length = Number(entry.value);
    if (contentLength >= 0 && contentLength !== length) return undefined;
    contentLength = length;
  }
  return contentLength;
}

/** Whether the fields are valid request trailers, which have no pseudo-headers. */
export function areValidTrailers(entries: readonly HpackEntry[]): boolean {
  for (const { kind } of entries) if (kind === HeaderFieldKind.bad || isPseudoHeader(kind)) return false;
  return true;
}

/** `grpc-timeout` in milliseconds: Infinity without one, NaN for an invalid one. */
export function readGrpcTimeoutMs(entries: readonly HpackEntry[]): number {
  for (let i = entries.length - 1; i >= 0; i--) {
    const entry = entries[i] as HpackEntry;
    if (entry.kind !== HeaderFieldKind.timeout) continue;
    const parsed = parseGrpcTimeout(entry.value);
    return typeof parsed === 'number' ? parsed : NaN;
  }
  return Infinity;
}

/** Whether two lists are equal except for the value of `grpc-timeout`. */
export function headersEqualExceptTimeout(a: readonly HpackEntry[], b: readonly HpackEntry[]): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) {
    const x = a[i] as HpackEntry;
    const y = b[i] as HpackEntry;
    if (x === y || (x.kind === HeaderFieldKind.timeout && y.kind === HeaderFieldKind.timeout)) continue;
    if (x.name !== y.name || x.value !== y.value) return false;
  }
  return true;
}
