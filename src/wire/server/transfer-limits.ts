/** Decides when a client sends or reads too slowly. These rules hold for gRPC, HTTP/2 and HTTP/1.1 alike. */
import type { Socket } from 'node:net';
import { progressBytes, type WireLimits } from './limits.ts';

/** The body of a request, while it arrives. */
export interface IncomingBody {
  bodyBytes: number;
  /** When the body last advanced by `progressBytes`, monotonic ms. */
  bodyProgressMs: number;
  /** Whether the request is waiting for the end of its body. False for a stream of requests, which may stay open. */
  readonly awaitsBody: boolean;
}

export function recordBodyProgress(body: IncomingBody, bytes: number, nowMs: number): void {
  if ((body.bodyBytes % progressBytes) + bytes >= progressBytes) body.bodyProgressMs = nowMs;
  body.bodyBytes += bytes;
}

export function isBodyOverdue(body: IncomingBody, limits: WireLimits, nowMs: number): boolean {
  return nowMs - body.bodyProgressMs > limits.bodyMs && body.awaitsBody;
}

/** Node has no public way to see the progress within one large write. */
interface SocketInternals extends Socket {
  readonly _parent?: SocketInternals | null;
  readonly _handle?: { readonly writeQueueSize?: number } | null;
}

/** Returns a check to call at intervals: whether the socket has accepted no data for too long although output waits. */
export function createStalledReaderCheck(socket: SocketInternals, limits: WireLimits): (nowMs: number) => boolean {
  let last = { taken: -1, unsent: 0, ms: 0 };
  return (nowMs) => {
    if (socket.writableLength === 0) return false;
    const taken = socket.bytesWritten - socket.writableLength;
    const unsent = (socket._parent ?? socket)._handle?.writeQueueSize ?? 0;
    if (taken !== last.taken || unsent !== last.unsent) last = { taken, unsent, ms: nowMs };
    return nowMs - last.ms > limits.stalledMs;
  };
}
