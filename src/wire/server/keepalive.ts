/**
 * Keepalive for one HTTP/2 connection: limits how often the client may ping, and decides when the server pings to check
 * that the client is still there. A client must leave a minimum interval between pings, by grpc-go's rules. It may ping
 * without an open call, as on etcd's TLS port.
 */
import type { WireLimits } from './limits.ts';

/** Number of pings that may come too early before the connection is closed. */
const strikesMax = 2;

export class KeepalivePolicy {
  readonly #limits: WireLimits;
  #lastPingMs = -Infinity;
  #strikes = 0;
  /**
   * Whether we have sent headers or data since the client's last ping. If so, its next ping is allowed however soon it
   * comes, since clients ping alongside real traffic to measure bandwidth.
   */
  #reset = false;
  #lastActivityMs: number;
  #pingSentMs = Infinity;

  constructor(limits: WireLimits, nowMs: number) {
    this.#limits = limits;
    this.#lastActivityMs = nowMs;
  }

  /** Called when we send HEADERS or DATA. */
  sent(): void {
    this.#reset = true;
  }

  /** Called when any frame arrives. */
  activity(nowMs: number): void {
    this.#lastActivityMs = nowMs;
    this.#pingSentMs = Infinity;
  }

  /**
   * Returns false when the client pings too often. The connection is then closed with GOAWAY,
   * ENHANCE_YOUR_CALM and `too_many_pings`.
   */
  pingReceived(nowMs: number): boolean {
    this.activity(nowMs);
    if (this.#reset) {
      this.#reset = false;
      this.#strikes = 0;
      this.#lastPingMs = -Infinity;
      return true;
    }
    if (this.#lastPingMs + this.#limits.keepaliveMinMs > nowMs) this.#strikes++;
    this.#lastPingMs = nowMs;
    return this.#strikes <= strikesMax;
  }

  /**
   * Decides what to do at a periodic check. On `'ping'`, the caller must send a ping, and call `activity` when the ack
   * arrives.
   */
  tick(nowMs: number): 'nothing' | 'ping' | 'dead' {
    if (this.#pingSentMs !== Infinity)
      return nowMs - this.#pingSentMs >= this.#limits.keepaliveTimeoutMs ? 'dead' : 'nothing';
    if (nowMs - this.#lastActivityMs < this.#limits.keepaliveIntervalMs) return 'nothing';
    this.#pingSentMs = nowMs;
    return 'ping';
  }
}

/** Interval of the regular check, ms: short enough for the shortest timeout. */
export function keepaliveCheckIntervalMs(limits: WireLimits): number {
  const shortest = Math.min(
    limits.keepaliveIntervalMs,
    limits.keepaliveTimeoutMs,
    limits.bodyMs,
    limits.stalledMs,
    limits.headersMs,
    limits.handshakeMs,
  );
  return Math.min(1_000, Math.max(10, shortest / 4));
}
