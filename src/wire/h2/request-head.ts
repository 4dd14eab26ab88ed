/** Parses the header fields of a request by the rules of RFC 9113 §8. */
import { parseGrpcTimeout } from '../grpc-headers.ts';
import type { GrpcRequestHead } from '../server-call.ts';
import { HeaderFieldKind, type HpackEntry } from './hpack-decoder.ts';

/** A parsed request head. Immutable, since all requests with the same header block share it. */
export interface RequestHead {
  readonly method: string;
  readonly scheme: string;
  readonly path: string;
  readonly authority: string;
  /** Undefined if the request is not gRPC. */
  readonly call: GrpcRequestHead | undefined;
  readonly timeoutMs: number;
  /** The regular fields, in their order. */
  readonly fields: readonly HpackEntry[];
  /** −1 without this header. */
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
  let method: string | undefined;
  let scheme: string | undefined;
  let path: string | undefined;
  let authority: string | undefined;
  let host: string | undefined;
  let contentType: string | undefined;
  let contentLength = -1;
  let regular = 0;
  for (let i = 0; i < entries.length; i++) {
    const entry = entries[i] as HpackEntry;
    const { kind } = entry;
    if (kind >= HeaderFieldKind.method && kind <= HeaderFieldKind.authority) {
      // Pseudo-headers must come first, each only once.
      if (regular !== i) return undefined;
      regular = i + 1;
      switch (kind) {
        case HeaderFieldKind.method:
          if (method !== undefined) return undefined;
          method = entry.value;
          break;
        case HeaderFieldKind.scheme:
          if (scheme !== undefined) return undefined;
          scheme = entry.value;
          break;
        case HeaderFieldKind.path:
          if (path !== undefined) return undefined;
          path = entry.value;
          break;
        default:
          if (authority !== undefined) return undefined;
          authority = entry.value;
      }
      continue;
    }
    switch (kind) {
      case HeaderFieldKind.bad:
        return undefined;
      case HeaderFieldKind.contentType:
        contentType ??= entry.value;
        break;
      case HeaderFieldKind.host:
        host = entry.value;
        break;
      case HeaderFieldKind.contentLength: {
        const length = Number(entry.value);
        if (contentLength >= 0 && contentLength !== length) return undefined;
        contentLength = length;
        break;
      }
    }
  }
  if (method === undefined || method === '') return undefined;
  // CONNECT has neither scheme nor path. It is not supported, and treated like an unknown path.
  if (method === 'CONNECT') {
    if (scheme !== undefined || path !== undefined || authority === undefined) return undefined;
    scheme = '';
    path = '';
  } else if (scheme === undefined || path === undefined || path === '') return undefined;
  return {
    method,
    scheme: scheme ?? '',
    path: path ?? '',
    authority: authority ?? host ?? '',
    contentType,
    contentLength,
    fields: entries.slice(regular),
  };
}

/** Whether the fields are valid request trailers, which have no pseudo-headers. */
export function areValidTrailers(entries: readonly HpackEntry[]): boolean {
  for (const { kind } of entries)
    if (kind === HeaderFieldKind.bad || (kind >= HeaderFieldKind.method && kind <= HeaderFieldKind.authority))
      return false;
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
