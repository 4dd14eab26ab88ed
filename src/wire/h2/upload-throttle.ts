/**
 * Slows a client whose incomplete requests approach `heldBytesMax`, so that none has to be reset.
 *
 * Every new stream starts with a window, so withholding WINDOW_UPDATE is not enough, and withholding the connection's
 * window would leave all requests incomplete. Instead, SETTINGS shrinks the windows of all streams (RFC 9113 §6.9.2),
 * and the oldest requests get theirs back. It begins as late as possible: behind a proxy, the oldest request may be a
 * slow client's, or wait behind one that has no window. While it lasts, the shares of `heldBytesMax` are:
 *
 *     5/8   up to here, windows are granted in the order of the requests
 *     1/4   the small windows of all streams together, through which short requests pass
 *     1/8   the oldest request that is not idle, which always proceeds, and data that was already on its way
 */
import type { WireLimits } from '../server/limits.ts';

/** An upload that has a window, but makes no progress for this long, does not hold up later ones, ms. */
const idleMsMax = 500;
/**
 * A connection whose uploads advance by less than this is never throttled again. HAProxy stops reading all streams of a
 * client while one of them has no window, so resetting some requests is the only way to let the others finish. It is
 * more than one request, so that a single slow upload cannot hold up the others for longer.
 */
export const throttledProgressMin = { bytes: 2 * 1024 * 1024, ms: 2000 };

/** What the throttle needs from an `Http2Stream`. */
export interface ThrottledStream {
  readonly heldBytes: number;
  readonly bodyProgressMs: number;
  /** Whether more of the request is expected, and would be read. */
  readonly isReceiving: boolean;
  /** The bytes that the client may still send; may be negative. */
  readonly grantedBytes: number;
  /** Raises the client's window to `bytes`, if at least half of that is used. */
  grant(bytes: number): void;
}

export const throttledWindowBytes = ({ heldBytesMax, concurrentStreamsMax, streamWindowBytes }: WireLimits): number =>
  Math.min(streamWindowBytes, Math.ceil(heldBytesMax / 4 / concurrentStreamsMax));

/** Leaves space for the oldest request (which is larger as JSON), for data on its way, and for the small windows. */
export function shouldBeginThrottling(heldBytes: number, streamCount: number, limits: WireLimits): boolean {
  const { heldBytesMax, recvMessageBytesMax, connectionWindowBytes } = limits;
  const reserveBytes = 2 * recvMessageBytesMax + connectionWindowBytes + streamCount * throttledWindowBytes(limits);
  return heldBytes > Math.max(heldBytesMax / 2, heldBytesMax - reserveBytes);
}

export const shouldEndThrottling = (heldBytes: number, { heldBytesMax }: WireLimits): boolean =>
  heldBytes <= heldBytesMax / 4;

/** Grants windows to the streams of a throttled connection, given oldest first. */
export function grantThrottledWindows(streams: readonly ThrottledStream[], limits: WireLimits, nowMs: number): void {
  const smallBytes = throttledWindowBytes(limits);
  const uploads: ThrottledStream[] = [];
  let freeBytes = (limits.heldBytesMax * 5) / 8;
  for (const stream of streams) {
    freeBytes -= stream.heldBytes;
    if (!stream.isReceiving) continue;
    freeBytes -= Math.max(0, stream.grantedBytes - smallBytes);
    if (stream.heldBytes > 0) uploads.push(stream);
    else stream.grant(smallBytes);
  }
  for (const upload of uploads) {
    const before = Math.max(0, upload.grantedBytes);
    upload.grant(limits.streamWindowBytes);
    freeBytes -= upload.grantedBytes - before;
    if (freeBytes < limits.streamWindowBytes && nowMs - upload.bodyProgressMs < idleMsMax) return;
  }
}
