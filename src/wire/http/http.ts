/**
 * Non-gRPC HTTP requests, independent of protocol (HTTP/1.1 or HTTP/2) and transport. A handler gets a request whose
 * body is not read yet, and a response that it can complete later.
 */
import type { Duplex } from 'node:stream';
import type { CallPeerInfo } from '../call.ts';
import type { HeaderField } from '../server/metadata.ts';

export interface HttpRequest {
  readonly method: string;
  /** Path and query, as received. */
  readonly path: string;
  /**
   * Lower-case names; values of a repeated header are joined by `, ` (`cookie` by `; `). Without
   * pseudo-headers.
   */
  readonly headers: ReadonlyMap<string, string>;
  /** `Host` or `:authority`. */
  readonly host: string;
  readonly protocol: '1.1' | '2';
  /** Whether the request came over TLS. */
  readonly secure: boolean;
  readonly peer: CallPeerInfo;
  /** True while the responses to other requests fill this connection, as in `UnaryCall`. Only in HTTP/2. */
  readonly congested?: boolean;
  /**
   * Receives the chunks of the body; the handler may keep them. Set it before the handler returns,
   * or the body is discarded.
   */
  onData: ((chunk: Uint8Array) => void) | undefined;
  onEnd: (() => void) | undefined;
  /**
   * Called, at most once, if the client disconnects before the end of the body or of the response.
   */
  onAbort: (() => void) | undefined;
  /**
   * Set by a handler that may wait for other clients, for example for a lock. A client that half-closes such a request
   * counts as disconnected, so that it is not granted a lock that it can no longer use.
   */
  waits?: boolean;
  /** Set by a handler while it waits for the end of the body, which must then arrive in time (`bodyMs`). */
  awaitsBody?: boolean;
  /** Set by a handler: the bytes of an incomplete message that it holds. They count towards `heldBytesMax`. */
  incompleteBytes?: number;
  pause(): void;
  resume(): void;
}

export type HttpHeaders = Readonly<Record<string, string | readonly string[]>>;

export interface HttpResponse {
  /** Sends status and headers; only the first call counts. */
  head(status: number, headers: HttpHeaders): void;
  /**
   * Sends a chunk of the body; without an earlier `head`, first sends status 200. Returns false when the caller should
   * wait for `onDrain`.
   */
  write(chunk: Uint8Array | string): boolean;
  /**
   * After `head`, announces that the next writes form one line of exactly `bytes` bytes, including its line feed. They
   * are sent as one HTTP/1.1 chunk or WebSocket frame, and the response must not end before the last of them. Announce
   * all lines of a response, or none. Absent in HTTP/2, where no client can rely on frames.
   */
  readonly beginLine?: ((bytes: number) => void) | undefined;
  end(chunk?: Uint8Array | string): void;
  /**
   * Discards unsent output, and closes the connection (HTTP/1.1) or resets the stream. The
   * request's `onAbort` is called.
   */
  abort(): void;
  onDrain: (() => void) | undefined;
  readonly headSent: boolean;
  readonly ended: boolean;
  /** Bytes that wait to be handed to the socket. */
  readonly bufferedBytes: number;
}

export type HttpHandler = (request: HttpRequest, response: HttpResponse) => void;

/**
 * Handles a request to switch to another protocol (WebSocket) on HTTP/1.1. The handler owns the
 * socket; `head` holds bytes that followed the request.
 */
export type UpgradeHandler = (request: HttpRequest, socket: Duplex, head: Uint8Array) => void;

/**
 * Reads the whole body, then calls `done` once: with the bytes; or with undefined when the body exceeds `bytesMax` (the
 * rest is discarded; respond with 413) or the client disconnected (`aborted`).
 */
export function readRequestBody(
  request: HttpRequest,
  bytesMax: number,
  done: (body: Uint8Array | undefined, aborted: boolean) => void,
): void {
  let parts: Uint8Array[] = [];
  let total = 0;
  request.awaitsBody = true;
  const finish = (body: Uint8Array | undefined, aborted: boolean): void => {
    if (request.awaitsBody !== true) return;
    request.awaitsBody = false;
    request.incompleteBytes = 0;
    parts = [];
    done(body, aborted);
  };
  request.onData = (chunk) => {
    if (request.awaitsBody !== true) return;
    request.incompleteBytes = total += chunk.length;
    if (total > bytesMax) finish(undefined, false);
    else parts.push(chunk);
  };
  request.onEnd = () => finish(parts.length === 1 ? parts[0] : Buffer.concat(parts), false);
  const before = request.onAbort;
  request.onAbort = () => {
    before?.();
    finish(undefined, true);
  };
}

/** Decodes a path's percent escapes; returns it unchanged if they are not valid UTF-8. */
export function percentDecodePath(path: string): string {
  if (!path.includes('%')) return path;
  try {
    return decodeURIComponent(path);
  } catch {
    return path;
  }
}

/** Joins repeated headers as HTTP allows. */
export function buildHeaderMap(fields: readonly HeaderField[]): ReadonlyMap<string, string> {
  const out = new Map<string, string>();
  for (const { name, value } of fields) {
    const before = out.get(name);
    out.set(name, before === undefined ? value : name === 'cookie' ? `${before}; ${value}` : `${before}, ${value}`);
  }
  return out;
}

/** Connection-specific HTTP/1.1 headers, which are omitted from responses. */
const hopHeaders = new Set(['connection', 'keep-alive', 'proxy-connection', 'transfer-encoding', 'upgrade']);

export function lowercaseHeaderNames(headers: HttpHeaders): Record<string, string | string[]> {
  const out: Record<string, string | string[]> = {};
  for (const [name, value] of Object.entries(headers)) {
    const lower = name.toLowerCase();
    if (!hopHeaders.has(lower)) out[lower] = typeof value === 'string' ? value : [...value];
  }
  return out;
}
